"""Renames a file or directory without replacing the target, which `os.rename` would do."""

import ctypes
import errno
import os
from pathlib import Path

_AT_FDCWD = -100
_RENAME_NOREPLACE = 1
_UNSUPPORTED = (errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP, errno.EPERM)


def without_replacing(source: Path, target: Path) -> None:
    """Raise FileExistsError if the target exists."""
    for rename in (_with_flag, _with_link):
        try:
            rename(source, target)
            return
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
    # A file that appears between these two steps is replaced. Reserving the name would close that gap, but a kill
    # would then leave an empty file that looks like the result. A directory can only replace an empty directory.
    if os.path.lexists(target):
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(target))
    source.rename(target)


def _with_flag(source: Path, target: Path) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    if not hasattr(libc, "renameat2"):
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))
    if libc.renameat2(_AT_FDCWD, bytes(source), _AT_FDCWD, bytes(target), _RENAME_NOREPLACE) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), str(target))


def _with_link(source: Path, target: Path) -> None:
    os.link(source, target)
    source.unlink()
