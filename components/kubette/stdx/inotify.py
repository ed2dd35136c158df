"""Lets a task wait until the kernel reports a changed file (inotify).

One `Watcher` watches any number of paths; `wait` returns when something happened since the last `wait`. It does not say
what happened. The caller reads the files again (level-triggered), so that a lost or doubled event does no harm.
"""

import asyncio
import contextlib
import errno
import os

from kubette.kernel import syscalls
from kubette.stdx import system_errors

IN_MODIFY = 0x2
IN_ATTRIB = 0x4
IN_CLOSE_WRITE = 0x8
IN_MOVED_FROM = 0x40
IN_MOVED_TO = 0x80
IN_CREATE = 0x100
IN_DELETE = 0x200
IN_DELETE_SELF = 0x400
IN_MOVE_SELF = 0x800
CHANGES_OF_DIRECTORY = IN_CLOSE_WRITE | IN_MOVED_FROM | IN_MOVED_TO | IN_CREATE | IN_DELETE | IN_ATTRIB | IN_DELETE_SELF
CHANGES_OF_FILE = IN_MODIFY | IN_ATTRIB | IN_DELETE_SELF | IN_MOVE_SELF
INSTANCES_SYSCTL = "fs.inotify.max_user_instances"
WATCHES_SYSCTL = "fs.inotify.max_user_watches"
_READ_BYTES = 65536
# The kernel's words for these two errors point at ulimit and at the disk, which are rarely the cause.
_SYSCTLS = {errno.EMFILE: INSTANCES_SYSCTL, errno.ENOSPC: WATCHES_SYSCTL}


def describe(error: OSError) -> str:
    """Return why an inotify call has failed. For a limit that is used up, this names its sysctl."""
    cause = system_errors.by_number(error)
    if sysctl := _SYSCTLS.get(error.errno or 0):
        return f"{cause}; raise the sysctl {sysctl} on the host"
    return cause


def refusal() -> str | None:
    """Try to watch a directory, and return why that is impossible now."""
    try:
        descriptor = syscalls.inotify_init()
        try:
            syscalls.inotify_add_watch(descriptor, "/", IN_DELETE_SELF)
        finally:
            os.close(descriptor)
    except OSError as error:
        return describe(error)
    return None


class Watcher:
    """Watches paths for changes. Use it as a context manager inside a running loop.

    Raises OSError if inotify is exhausted or forbidden.
    """

    def __init__(self) -> None:
        self._fd = -1
        self._changed = asyncio.Event()

    def __enter__(self) -> "Watcher":
        try:
            self._fd = syscalls.inotify_init(os.O_NONBLOCK)
        except OSError as error:
            raise OSError(error.errno, "inotify_init1") from error
        asyncio.get_running_loop().add_reader(self._fd, self._readable)
        return self

    def __exit__(self, *_: object) -> None:
        asyncio.get_running_loop().remove_reader(self._fd)
        os.close(self._fd)

    def add(self, path: str, mask: int) -> int:
        """Watch a path; returns the watch's number. Raises OSError."""
        return syscalls.inotify_add_watch(self._fd, path, mask)

    def remove(self, number: int) -> None:
        syscalls.inotify_remove_watch(self._fd, number)

    def _readable(self) -> None:
        with contextlib.suppress(BlockingIOError):
            os.read(self._fd, _READ_BYTES)
            self._changed.set()

    async def wait(self, timeout_s: float | None = None) -> bool:
        """Wait until something has changed. Return False on a timeout."""
        try:
            async with asyncio.timeout(timeout_s):
                await self._changed.wait()
        except TimeoutError:
            return False
        self._changed.clear()
        return True
