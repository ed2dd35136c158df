"""Makes and removes directories on a machine's disk, from outside the machine.

Root on the machine can create symlinks that point to the host's files, so no symlink in a path is followed.
"""

import contextlib
import errno
import os
from collections.abc import Sequence
from pathlib import Path

from kubette.machines import layout, spec
from kubette.stdx import tree_removal

MODE = 0o777  # A pod may run as any user.


def on_host(cluster_dir: layout.Layout, cluster: spec.Cluster, machine: spec.Machine, base: str) -> tuple[Path, str]:
    """Return the host's directory that holds a machine's directory `base`, and the path of `base` in it.

    Raises OSError if the machine may not write there.
    """
    mounts = (cluster_dir.shared_mount, *cluster.mounts, *machine.mounts)
    around = [one for one in mounts if Path(base).is_relative_to(one.machine_path)]
    if not around:
        return cluster_dir.machine_root(machine.name), base
    mount = max(reversed(around), key=lambda one: len(one.machine_path))  # The one that is mounted last hides others.
    if mount.read_only:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS), base)
    return Path(mount.host_path), base.removeprefix(mount.machine_path.rstrip("/"))


def make(root: Path, base: str, parts: Sequence[str]) -> None:
    """Create a directory below the machine's root that every user may write to. Raises OSError."""
    *above, last = list(filter(None, base.split("/"))) + list(parts)
    fd = _descend(root, above, is_made=True)
    try:
        with contextlib.suppress(FileExistsError):
            os.mkdir(last, dir_fd=fd)
        inner = _open(last, fd)
        try:
            os.fchmod(inner, MODE)  # mkdir's mode is subject to the umask
        finally:
            os.close(inner)
    finally:
        os.close(fd)


def remove(root: Path, base: str, parts: Sequence[str]) -> None:
    """Remove a directory with its contents, if it exists. Raises OSError."""
    *above, last = list(filter(None, base.split("/"))) + list(parts)
    try:
        fd = _descend(root, above, is_made=False)
    except FileNotFoundError:
        return
    try:
        os.close(_open(last, fd))  # A link is refused here.
        # Below the descriptor, the removal follows no link, not even one that is put there meanwhile.
        tree_removal.remove(Path(f"/proc/self/fd/{fd}", last))
    except FileNotFoundError:
        return
    except OSError as error:
        raise OSError(error.errno, error.strerror, "/".join(["", *above, last])) from None
    finally:
        os.close(fd)


def _descend(root: Path, names: Sequence[str], *, is_made: bool) -> int:
    fd = os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    for name in names:
        try:
            if is_made:
                with contextlib.suppress(FileExistsError):
                    os.mkdir(name, 0o755, dir_fd=fd)
            inner = _open(name, fd)
        finally:
            os.close(fd)
        fd = inner
    return fd


def _open(name: str, dir_fd: int) -> int:
    return os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=dir_fd)
