"""Wakes every process that listens at a named pipe.

When a writer comes and goes, the kernel tells every reader that the pipe was hung up. So there is no daemon and no
polling, and no inotify instance, of which a user has fewer than the clusters have processes.
"""

import asyncio
import contextlib
import errno
import os
from collections.abc import Callable, Iterator
from pathlib import Path


def make(path: Path) -> None:
    """Create a bell that everybody can hear, because containers run as any user."""
    with contextlib.suppress(FileExistsError):
        os.mkfifo(path)
    path.chmod(0o644)


def maybe_ring(path: Path) -> bool:
    """Return whether anybody listens. The listeners are runnable when this returns."""
    try:
        os.close(os.open(path, os.O_WRONLY | os.O_NONBLOCK))
    except OSError as error:
        if error.errno not in (errno.ENXIO, errno.ENOENT):
            raise
        return False
    return True


@contextlib.contextmanager
def heard(loop: asyncio.AbstractEventLoop, path: str, on_ring: Callable[[], None]) -> Iterator[None]:
    """Call `on_ring` now, and whenever the bell rings during the block. A bell that does not exist stays silent."""
    reader: int | None = None

    def listen() -> None:
        nonlocal reader
        # A hang-up lasts until the pipe is opened anew. That comes before the call, so that no ring is missed, and
        # before the old descriptor is closed, so that the bell always has its listener.
        earlier = reader
        reader = None
        with contextlib.suppress(OSError):
            reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
            loop.add_reader(reader, listen)
            os.read(reader, 1 << 16)  # Unread data would keep the bell ringing for ever.
        close(earlier)
        on_ring()

    def close(fd: int | None) -> None:
        if fd is not None:
            loop.remove_reader(fd)
            os.close(fd)

    listen()
    try:
        yield
    finally:
        close(reader)
