"""Reads and sets the flags of an inode that `lsattr` shows."""

import contextlib
import fcntl
import os
import struct
from collections.abc import Iterator

SYNCHRONOUS = 0x8  # chattr +S
IMMUTABLE = 0x10  # chattr +i
APPEND_ONLY = 0x20  # chattr +a
SYNCHRONOUS_DIRECTORY = 0x10000  # chattr +D
FS_IOC_SETFLAGS = 0x40086602
_FS_IOC_GETFLAGS = 0x80086601


def of_descriptor(fd: int) -> int:
    try:
        return int(struct.unpack("I", fcntl.ioctl(fd, _FS_IOC_GETFLAGS, bytes(4)))[0])
    except OSError:  # Not every file system has them.
        return 0


def of_path(path: str) -> int:
    """Return the flags of a regular file or a directory. Opening anything else could have an effect."""
    try:
        with _opened(path) as fd:
            return of_descriptor(fd)
    except OSError:
        return 0


def set_at(path: str, flags: int) -> None:
    """Set the flags of a regular file or a directory. Raises OSError."""
    with _opened(path) as fd:
        fcntl.ioctl(fd, FS_IOC_SETFLAGS, struct.pack("I", flags))


@contextlib.contextmanager
def _opened(path: str) -> Iterator[int]:
    fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC)
    try:
        yield fd
    finally:
        os.close(fd)
