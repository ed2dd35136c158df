"""Copies the machine's kernel log into the journal, as journald does, and reports out-of-memory kills to that log.

`machines/kernel_log/` explains the log. It drops our reports where it has the host's own records of the kills.
"""

import asyncio
import contextlib
import os
import re

from kubette.init import priorities
from kubette.init.output import syslog
from kubette.init.output.journal import Journal
from kubette.stdx import control_groups, kmsg

_RECORDS_AT_ONCE = 100  # A program that floods the log must not keep init from its other work.


class KernelLog:
    """Follows the log from `follow` on. On a machine without a log, the kills go straight into the journal."""

    def __init__(self, journal: Journal, cgroups: control_groups.Tree) -> None:
        self._journal = journal
        self._cgroups = cgroups
        self._fd: int | None = None

    def follow(self) -> None:
        # Only the machine's own log is a regular file. A device would be the host's.
        if not os.path.isfile(kmsg.PATH):
            self._copy(kmsg.KERNEL, priorities.NOTICE, kmsg.MISSING)
            return
        with contextlib.suppress(OSError):
            self._fd = os.open(kmsg.PATH, os.O_RDWR | os.O_NONBLOCK)
            asyncio.get_running_loop().add_reader(self._fd, self._read, self._fd)

    def report_if_out_of_memory(self, pid: int, program: str, unit: str) -> None:
        """Report a process that SIGKILL has ended, if its cgroup has run out of memory. `unit` names its cgroup v2.

        The kernel counts a cgroup's kills, and does not say whom they hit. So we may blame a process that a user has
        killed after its child ran out of memory. The sizes are 0, because a dead process has no memory left to measure.
        """
        # With cgroup v1, a dead process shows only its unit's cgroup v2, so the one with the limit is found by name.
        name = re.sub(r"^cri-(?!containerd-)", "cri-containerd-", unit)
        if not any(map(self._cgroups.has_killed_for_memory, self._cgroups.named(name))):
            return
        text = f"Memory cgroup out of memory: Killed process {pid} ({program}) total-vm:0kB, anon-rss:0kB, file-rss:0kB"
        if self._fd is None:
            self._copy(kmsg.KERNEL, priorities.ERR, text)
            return
        with contextlib.suppress(OSError):  # The machine is going off.
            os.write(self._fd, f"<{priorities.ERR}>{text}\n".encode())

    def _read(self, fd: int) -> None:
        for _ in range(_RECORDS_AT_ONCE):
            try:
                record = kmsg.decode(os.read(fd, kmsg.RECORD_BYTES_MAX))
            except BlockingIOError:
                return
            except (BrokenPipeError, InterruptedError):  # The first means that the log has dropped unread records.
                continue
            except OSError:  # The log has been unmounted by force.
                asyncio.get_running_loop().remove_reader(fd)
                return
            if record is not None:
                self._copy(record.facility, record.level, record.text.decode(errors="replace"))

    def _copy(self, facility: int, level: int, text: str) -> None:
        program = "kernel"
        if facility != kmsg.KERNEL:
            program, text = syslog.split_program(text)
        fields = (("_TRANSPORT", "kernel"), ("SYSLOG_FACILITY", str(facility)))
        self._journal.write("", program or "unknown", 0, level, text, fields)
