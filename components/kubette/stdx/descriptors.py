"""Descriptors of processes, and of files that are in memory alone.

`os` has both, unless Python was built for Linux systems older than they are, as those of conda-forge and of uv are:
then the kernel is asked directly.
"""

import os
import signal

_SYS_PIDFD_OPEN = 434  # the same on every architecture
_SYS_PIDFD_SEND_SIGNAL = 424
_MFD_CLOEXEC = 1


def pidfd_open(pid: int) -> int:
    """A descriptor of the process `pid`: readable when it has ended."""
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)  # noqa: TID251
    return _call("syscall", _SYS_PIDFD_OPEN, pid, 0)


def send_signal(process_fd: int, number: int) -> None:
    """Signal the process of a pidfd, or of an open directory in /proc."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(process_fd, number)
    else:
        _call("syscall", _SYS_PIDFD_SEND_SIGNAL, process_fd, number, None, 0)


def memory_file(name: str) -> int:
    """A new file without a place, closed when a program is executed. `/proc/self/fd/N` is its path."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, os.MFD_CLOEXEC)  # noqa: TID251
    return _call("memfd_create", name.encode(), _MFD_CLOEXEC)


def _call(function: str, *arguments: int | bytes | None) -> int:
    import ctypes

    answer: int = getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments)
    if answer < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return answer
