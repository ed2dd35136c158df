"""Reads the files that a program parses, up to a limit. A wrong path may lead to a disk image, or to /dev/zero."""

import errno
import os
from typing import BinaryIO

from kubette.stdx import saved_text


def read(path: str | os.PathLike[str], bytes_max: int = saved_text.BYTES_MAX) -> bytes:
    """Return a file's content. Raises OSError, with EFBIG if it is beyond the limit."""
    with open(path, "rb") as file:
        return read_from(file, os.fspath(path), bytes_max)


def read_or_nothing(path: str) -> bytes:
    """Return a file's content, or nothing if it cannot be read. That suits a check whose caller reports the error."""
    try:
        return read(path)
    except OSError:
        return b""


def read_from(file: BinaryIO, name: str, bytes_max: int = saved_text.BYTES_MAX) -> bytes:
    """Do the same as `read` for an open file or pipe."""
    content = b""
    # A single read would allocate the whole limit for each small file.
    while chunk := file.read(max(len(content), 1 << 16)):
        content += chunk
        if len(content) > bytes_max:
            raise OSError(errno.EFBIG, f"the file is {saved_text.too_large(bytes_max)}", name)
    return content
