"""The supervisor's part in a machine's kernel log: it keeps the records, serves them and follows the host's log."""

import contextlib
import os
import stat
import time
from pathlib import Path

from kubette.kernel import syscalls
from kubette.machines.kernel_log import fuse_file, host_kills, ring
from kubette.machines.supervision.event_loop import EventLoop
from kubette.stdx import kmsg
from kubette.stdx.clock import SYSTEM_CLOCK

_NOTICE = 5
_INIT_PID = 1


def mount(fuse_fd: int, target: Path) -> None:
    """Mount the log on a file. Nothing may look at that file until the machine is up. Raises OSError."""
    options = f"fd={fuse_fd},rootmode={stat.S_IFREG:o},user_id=0,group_id=0,allow_other"
    syscalls.mount("kmsg", target, "fuse", syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC, options)


class KernelLog:
    """The log of one boot. It must exist before that boot. Raises OSError if this user cannot use FUSE.

    `cgroup` is the machine's, if it has one.
    """

    def __init__(self, loop: EventLoop, cgroup: Path | None) -> None:
        self.fuse_fd = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        self._loop = loop
        self._ring = ring.Ring()
        self._file = fuse_file.FuseFile(self.fuse_fd, self._ring, SYSTEM_CLOCK.wall(), self._written)
        self._clock_offset_ns = 0
        self._watched: set[int] = set()
        self._kills = host_kills.KillFilter("/" + "/".join(cgroup.parts[-2:]) if cgroup else "")
        self._host_fd = _open_hosts_log() if cgroup else None

    def open(self, init_pid: int) -> None:
        """Begin to serve, now that the machine is up."""
        self._clock_offset_ns = _clock_offset_ns(init_pid) - _clock_offset_ns("self")
        with contextlib.suppress(OSError):
            self._ring.append(kmsg.KERNEL, _NOTICE, 0, Path("/proc/version").read_bytes().rstrip())
        self._ring.append(kmsg.KERNEL, _NOTICE, 0, b"kubette: this log leaves out the messages of the host's kernel")
        for fd, attend in ((self.fuse_fd, self._serve), (self._host_fd, self._read_hosts_log)):
            if fd is not None:
                self._watched.add(fd)
                self._loop.on_readable(fd, attend)

    def close(self) -> None:
        for fd in (self.fuse_fd, self._host_fd):
            if fd is not None:
                self._forget(fd)
                os.close(fd)

    def _forget(self, fd: int) -> None:
        if fd in self._watched:
            self._watched.remove(fd)
            self._loop.forget(fd)

    def _serve(self) -> None:
        try:
            self._file.serve_one()
        except OSError:  # The mount has failed, or the machine has unmounted the file.
            self._forget(self.fuse_fd)

    def _written(self, data: bytes, pid: int) -> None:
        facility, level, text = ring.parse_write(data)
        if facility == kmsg.KERNEL and pid != _INIT_PID:
            facility = kmsg.USER
        # PID 1 reports kills in the kernel's name. The host's own records of them are more complete.
        if facility != kmsg.KERNEL or self._host_fd is None:
            self._append(facility, level, text)

    def _read_hosts_log(self) -> None:
        assert self._host_fd is not None
        try:
            data = os.read(self._host_fd, kmsg.RECORD_BYTES_MAX)
        except (BlockingIOError, BrokenPipeError):  # The second means that the host has overwritten unread records.
            return
        except OSError:
            data = b""
        if not data:  # A container may have another file in the device's place.
            self._forget(self._host_fd)
        elif record := kmsg.decode(data):
            for own in self._kills.pick(record):
                self._append(own.facility, own.level, own.text)

    def _append(self, facility: int, level: int, text: bytes) -> None:
        time_us = (time.clock_gettime_ns(time.CLOCK_MONOTONIC) + self._clock_offset_ns) // 1000
        self._ring.append(facility, level, time_us, text)
        self._file.wake_readers()


def _open_hosts_log() -> int | None:
    """Open the host's log at its end, if this user may read it."""
    try:
        device = os.stat(kmsg.PATH).st_rdev
        if device != os.makedev(1, 11):
            return None
        fd = os.open(kmsg.PATH, os.O_RDONLY | os.O_NONBLOCK)
    except OSError:
        return None
    os.lseek(fd, 0, os.SEEK_END)
    return fd


def _clock_offset_ns(pid: int | str) -> int:
    """Return how far a process's monotonic clock is ahead of the kernel's."""
    try:
        _, seconds, nanoseconds, *_ = Path(f"/proc/{pid}/timens_offsets").read_text().split()
    except (OSError, ValueError):  # The kernel has no time namespaces, or the process has ended.
        return 0
    return int(seconds) * 10**9 + int(nanoseconds)
