"""Mounts overlays whose changes go to a machine's own disk."""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path

from kubette.kernel import mount_table, syscalls
from kubette.machines.isolation import namespaces
from kubette.oci import layers

WORK = "var/lib/kubette/overlay-work"


def mount_writable(root: Path, directory: str, upper: Path, lowers: Sequence[Path]) -> None:
    """Show `lowers` at a directory of the machine, and keep all changes in `upper`. Raises OSError."""
    work = Path(layers.inside(str(root), WORK), directory.replace("/", "-"))
    work.mkdir(parents=True, exist_ok=True)
    # Some kernels turn these features on by default. They tie the upper layer to the inodes of the lower ones, but a
    # fork copies the upper layer, and an upgrade of the host replaces the lower files.
    features = "index=off,metacopy=off," + ("redirect_dir=off" if namespaces.is_hosts_root() else "userxattr")
    options = f"lowerdir={_quoted(lowers)},upperdir={_quoted([upper])},workdir={_quoted([work])},{features}"
    namespaces.mount("overlay", root / directory, "overlay", 0, options)
    with contextlib.suppress(OSError):
        (work / "work").chmod(0o700)  # The kernel gives it no permissions, so its owner could not copy the cluster.


def mount_read_only(target: Path, lowers: Sequence[Path]) -> None:
    """Show two or more directories at `target`. The first of them is on top."""
    namespaces.mount("overlay", target, "overlay", syscalls.MS_RDONLY, f"lowerdir={_quoted(lowers)}")


def is_on_overlay(path: Path) -> bool:
    """Return whether a directory lies on an overlay, as most do if the host is a container."""
    device = path.stat().st_dev
    number = f"{os.major(device)}:{os.minor(device)}"
    return any(mount.device == number and mount.kind == "overlay" for mount in mount_table.read())


def _quoted(paths: Sequence[Path]) -> str:
    """Join paths for an overlay option, and escape the colons and commas that it would take for separators."""
    return ":".join(str(path).replace("\\", "\\\\").replace(":", "\\:").replace(",", "\\,") for path in paths)
