"""Opens descriptors of processes, and of files that exist only in memory.

`os` has both, unless Python was built for older systems, as those of conda-forge and uv are. Only then is `libc`
imported, because `ctypes` would slow the start of every command.
"""

import contextlib
import os
import signal
from collections.abc import Iterator

_MFD_CLOEXEC = 1


def pidfd_open(pid: int) -> int:
    """Return a descriptor that becomes readable when the process has ended."""
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)  # noqa: TID251
    from kubette.kernel import libc

    return libc.syscall("pidfd_open", pid, 0)


def send_signal(process_fd: int, number: int) -> None:
    """Signal the process of a pidfd, or of an open directory in /proc."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(process_fd, number)
    else:
        from kubette.kernel import libc

        libc.syscall("pidfd_send_signal", process_fd, number, None, 0)


def copy_from(process_fd: int, number: int) -> int:
    """Duplicate a descriptor of another process. That takes the right to trace it."""
    from kubette.kernel import libc

    return libc.syscall("pidfd_getfd", process_fd, number, 0)


def memory_file(name: str) -> int:
    """Create a file in memory, which an exec closes. Its path is `/proc/self/fd/N`."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, os.MFD_CLOEXEC)  # noqa: TID251
    from kubette.kernel import libc

    return libc.call("memfd_create", name.encode(), _MFD_CLOEXEC)


@contextlib.contextmanager
def as_file(content: bytes) -> Iterator[str]:
    """Yield a path with this content, for a library that reads only files. Nothing touches a disk."""
    with open(memory_file("content"), "wb") as file:
        file.write(content)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"
