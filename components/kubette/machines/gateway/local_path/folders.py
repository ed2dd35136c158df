"""Makes and removes directories on a machine's disk, from outside the machine.

The machine's root may put links anywhere, also to what is the host's: no part of a path is followed if it is one.
"""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path

from kubette.stdx import tree_removal

MODE = 0o777  # whatever user a pod runs as


def make(root: Path, base: str, parts: Sequence[str]) -> None:
    """Create a directory below the machine's root that every user may write to. Raises OSError."""
    *above, last = (*base.strip("/").split("/"), *parts)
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
    *above, last = (*base.strip("/").split("/"), *parts)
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
