"""Files that are whole or absent: atomic replacement and directory fsync."""

import errno
import os
from pathlib import Path

StrPath = str | os.PathLike[str]


def is_unwritable_disk(error: BaseException) -> bool:
    """Return whether an error says that a disk is full or read-only. That is no bug, and needs no traceback."""
    return isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EROFS)


def fsync_directory(path: Path) -> None:
    """Make a rename or creation inside `path` durable."""
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def sync_file_system(path: Path) -> None:
    """Wait until everything on the file system of `path` is on the disk. For a tree, that is quicker than fsync."""
    from kubette.kernel import syscalls  # Most importers of this module never need ctypes.

    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        with syscalls.errors_about(path):
            syscalls.syncfs(fd)
    finally:
        os.close(fd)


def write_atomic(path: Path, content: bytes | str, mode: int = 0o644, durable: bool = False) -> None:
    """Replace `path` by `content`: a reader sees the old file or the new one, never a part.

    With `durable`, a power cut after the return keeps the new one.
    """
    data = content.encode() if isinstance(content, str) else content
    temporary = path.with_name(f".{path.name}.{os.getpid()}.tmp")
    fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    try:
        with os.fdopen(fd, "wb") as file:
            file.write(data)
            file.flush()
            os.fchmod(file.fileno(), mode)
            if durable:
                os.fsync(file.fileno())
        os.replace(temporary, path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise
    if durable:
        fsync_directory(path.parent)
