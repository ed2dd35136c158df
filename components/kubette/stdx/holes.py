"""Finds the data between the holes of a sparse file.

The functions move the descriptor's offset, so read with `os.pread`. A file system that knows no holes reports the whole
file as data.
"""

import errno
import os
from collections.abc import Iterator


def next_data(fd: int, at: int, size: int) -> int:
    """Return the first offset from `at` on that is not in a hole, or `size` if there is none below it."""
    return _seek(fd, at, os.SEEK_DATA, size)


def extents(fd: int, start: int, end: int) -> Iterator[range]:
    """Yield the parts of a file between two offsets that are not holes."""
    while (start := next_data(fd, start, end)) < end:
        hole = _seek(fd, start, os.SEEK_HOLE, end)
        yield range(start, hole)
        start = hole


def _seek(fd: int, at: int, whence: int, end: int) -> int:
    if at >= end:
        return end
    try:
        return min(os.lseek(fd, at, whence), end)
    except OSError as error:
        if error.errno != errno.ENXIO:  # ENXIO means that the rest is a hole, or that the file has shrunk.
            raise
        return end
