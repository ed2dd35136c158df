"""Mounts the memory of volumes, and detaches the mounts in a pod's directory."""

import ctypes
import errno
import os
from pathlib import Path

from kubette.stdx import tree_removal

MS_NOSUID = 0x2
MS_NODEV = 0x4
MNT_DETACH = 0x2


def is_mount_point(path: Path) -> bool:
    return os.path.ismount(path)


def mount_tmpfs(path: Path, options: str) -> bool:
    """Mount a tmpfs; False where this user may not (an unprivileged test run). Raises OSError for anything else."""
    libc = ctypes.CDLL(None, use_errno=True)
    # Secrets should not reach the disk by way of swap. Kernels before 6.4 and user namespaces refuse the option.
    for tried in (f"{options},noswap", options):
        if libc.mount(b"tmpfs", os.fsencode(path), b"tmpfs", 0, tried.encode()) == 0:
            return True
    code = ctypes.get_errno()
    if code in (errno.EPERM, errno.EACCES):
        return False
    raise OSError(code, os.strerror(code), str(path))


def unmount(path: Path) -> bool:
    """Detach a mount, and return whether there was one. What still uses it keeps it until it is done."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.umount2(os.fsencode(path), MNT_DETACH) != 0:
        code = ctypes.get_errno()
        if code not in (errno.EINVAL, errno.ENOENT):
            raise OSError(code, os.strerror(code), str(path))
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
