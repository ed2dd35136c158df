"""Renames a file or directory without replacing the target, which `os.rename` would do."""

import errno
import os
from pathlib import Path

from kubette.kernel import syscalls

_UNSUPPORTED = (errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP, errno.EPERM)


def without_replacing(source: Path, target: Path) -> None:
    """Rename `source`, or raise FileExistsError if the target exists."""
    for rename in (syscalls.rename_without_replacing, _with_link):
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


def _with_link(source: Path, target: Path) -> None:
    os.link(source, target)
    source.unlink()
