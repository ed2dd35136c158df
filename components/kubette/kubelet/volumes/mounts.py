"""Mounts the memory and the directories of volumes, and detaches the mounts in a pod's directory."""

import contextlib
import errno
import os
from pathlib import Path

from kubette.kernel import syscalls
from kubette.stdx import tree_removal


def is_mount_point(path: Path) -> bool:
    """Return whether something is mounted here. Unlike `os.path.ismount`, it sees a bind mount from the same disk."""
    try:
        return _mount_id(path) != _mount_id(path.parent.resolve())
    except FileNotFoundError:
        return False


def _mount_id(path: Path) -> str:
    fd = os.open(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        lines = Path(f"/proc/self/fdinfo/{fd}").read_text().splitlines()
    finally:
        os.close(fd)
    return next(line for line in lines if line.startswith("mnt_id:"))


def maybe_bind(source: str, target: Path) -> bool:
    """Bind `source` without the mounts below it, and return whether the kernel allows that. Raises OSError.

    An unprivileged kubelet may not mount at all. In a user namespace, the kernel also refuses with EINVAL to uncover
    what the host's mounts below `source` hide.
    """
    try:
        with syscalls.errors_about(target):
            syscalls.bind(source, str(target), recursive=False)
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EINVAL):
            raise
        return False
    return True


def mount_tmpfs(path: Path, options: str) -> bool:
    """Mount a tmpfs. Return False if that is not permitted, as in an unprivileged test. Other errors raise OSError."""
    # Secrets should not reach the disk by way of swap. Kernels before 6.4 and user namespaces refuse the option.
    with contextlib.suppress(OSError):
        syscalls.mount("tmpfs", path, "tmpfs", data=f"{options},noswap")
        return True
    with contextlib.suppress(PermissionError), syscalls.errors_about(path):
        syscalls.mount("tmpfs", path, "tmpfs", data=options)
        return True
    return False


def resize_tmpfs(path: Path, options: str) -> None:
    """Change the size of a tmpfs. Raises OSError."""
    # Some kernels refuse a remount that leaves out `noswap`, and others one that adds it.
    with contextlib.suppress(OSError):
        syscalls.mount("tmpfs", path, "tmpfs", flags=syscalls.MS_REMOUNT, data=options)
        return
    with syscalls.errors_about(path):
        syscalls.mount("tmpfs", path, "tmpfs", flags=syscalls.MS_REMOUNT, data=f"{options},noswap")


def unmount(path: Path) -> bool:
    """Detach a mount, and return whether there was one. What still uses it keeps it until it is done."""
    try:
        with syscalls.errors_about(path):
            # A bind mount is a peer of its source. Detaching the mounts below it must not detach the source's.
            syscalls.mount("", path, flags=syscalls.MS_REC | syscalls.MS_SLAVE)
            syscalls.umount(path)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOENT):
            raise
        return False
    return True


def remove_tree(directory: Path) -> None:
    """Remove a directory, and detach what is mounted in it without deleting anything there. Raises OSError.

    Besides the kubelet's own mounts, there may be those of a container with bidirectional propagation.
    """
    while True:
        try:
            tree_removal.remove(directory)
            return
        except OSError as error:
            if error.errno != errno.EBUSY or not unmount(Path(error.filename)):
                raise
