"""Unmounts what is below the kubelet's directory before a reset (upstream: cmd/phases/reset/unmount_linux.go)."""

import re
from collections.abc import Sequence
from pathlib import Path

from kubette.kernel import syscalls
from kubette.kubeadm.configuration.schemas import UNMOUNT_FLAGS


def below(directory: str, mounts: str) -> list[str]:
    """Return the mount points of a `/proc/mounts` below the directory, the innermost first."""
    found = [_unescaped(line.split(" ")[1]) for line in mounts.splitlines()]
    return [path for path in reversed(found) if path.startswith(f"{directory.rstrip('/')}/")]


def _unescaped(field: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), field)


def unmount_below(directory: str, flags: Sequence[str]) -> None:
    """Remove the mounts, lazily by default. Raises OSError, because what is still mounted must not be deleted."""
    how = sum(UNMOUNT_FLAGS[flag] for flag in set(flags)) or UNMOUNT_FLAGS["MNT_DETACH"]
    for path in below(directory, Path("/proc/mounts").read_text()):
        try:
            with syscalls.errors_about(path):
                syscalls.umount(path, how)
        except OSError:
            # A mount may have gone together with another one of its peer group.
            if path in below(directory, Path("/proc/mounts").read_text()):
                raise
