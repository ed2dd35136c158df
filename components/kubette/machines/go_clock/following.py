"""Keeps the Go programs of one tracer on the cluster's time, and knows why a program does not follow."""

import itertools
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from kubette.stdx import system_errors, tracer_client
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import UNSET

if TYPE_CHECKING:
    from kubette.machines.go_clock.program import Program

NS_PER_S = 10**9
CALLS_WATCHED_MAX = 2000  # A dynamic loader makes some dozens for each library.
_FOR_KUBELET = "the kubelet expects the host's time from it"
LEFT_ALONE = {
    "containerd": _FOR_KUBELET,
    "containerd-shim": _FOR_KUBELET,
    "runc": _FOR_KUBELET,
    "go": "it would delete its build cache as too old",
}
NO_POINTER = "its Go runtime does not read the time through the kernel's vDSO"


class Following:
    """Keeps Go programs on the cluster's time. Every method must be called by the thread that traces them."""

    def __init__(self) -> None:
        self.setting = UNSET
        self._programs: dict[int, Program] = {}  # those that have our clock function
        self._starting: dict[int, tuple[Program, int]] = {}  # with the number of calls that we will still watch
        self._reasons: dict[int, str] = {}

    @property
    def has_moved(self) -> bool:
        """Return whether the clock has moved. A healed skew leaves a setting that changes nothing."""
        return self.setting._replace(since=UNSET.since) != UNSET

    @property
    def is_gliding(self) -> bool:
        """Whether the offset changes all the time."""
        return self.setting.speed != 1 or bool(self.setting.drift)

    def followers(self) -> list[int]:
        return [pid for pid in (*self._programs, *self._starting) if pid not in self._reasons]

    def reasons(self) -> dict[int, str]:
        """Say for each Go program that does not follow why it does not."""
        return dict(itertools.islice(self._reasons.items(), tracer_client.PROGRAMS_MAX))

    def executed(self, pid: int) -> None:
        """Register a new program, which is stopped before its first instruction."""
        if program := self._examine(pid):
            self._starting[pid] = (program, CALLS_WATCHED_MAX)

    def is_starting(self, pid: int) -> bool:
        """Return whether we must see the system calls of this process. Go finds the vDSO before one of its first."""
        return pid in self._starting

    def made_call(self, pid: int) -> None:
        if pid not in self._starting:
            return
        program, calls_left = self._starting.pop(pid)
        if not self._maybe_settle(program) and calls_left:
            self._starting[pid] = (program, calls_left - 1)

    def forget(self, pid: int) -> None:
        """Record that a process has ended, or runs another program."""
        self._programs.pop(pid, None)
        self._starting.pop(pid, None)
        self._reasons.pop(pid, None)

    def search(self, pids: Iterable[int]) -> None:
        """Find the Go programs that have started while nobody traced."""
        self.move()  # This drops the programs that have been replaced.
        self._reasons = {pid: reason for pid, reason in self._reasons.items() if pid in self._programs}
        for pid in pids:
            if pid in self._programs or pid in self._starting:
                continue
            if (program := self._examine(pid)) and not self._maybe_settle(program):
                self._reasons[pid] = NO_POINTER

    def move(self, step_s: float = 0.0) -> None:
        """Give the programs the present offset, and advance their timers by a step."""
        for pid, program in list(self._programs.items()):
            try:
                program.move_clock(self._wall_offset_ns(), round(step_s * NS_PER_S))
            except ProcessLookupError:
                self.forget(pid)
            except OSError as error:  # The program remembers the step, and gets it with the next write that works.
                self._reasons[pid] = system_errors.cause(error)
            else:
                self._reasons.pop(pid, None)

    def wake(self) -> None:
        for program in self._programs.values():
            program.wake()

    def _examine(self, pid: int) -> "Program | None":
        from kubette.machines.go_clock import program  # Only a clock that has moved needs the reader of ELF files.

        try:
            name = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
            if name not in LEFT_ALONE:
                return program.examine(pid)
            self._reasons[pid] = LEFT_ALONE[name]
        except (FileNotFoundError, ProcessLookupError):  # It has ended.
            pass
        except PermissionError:
            self._reasons[pid] = "kubette may not read its memory"
        except OSError as error:
            self._reasons[pid] = system_errors.cause(error)
        return None

    def _maybe_settle(self, program: "Program") -> bool:
        """Give a program our clock, or note why that fails. Return False if its runtime is not ready for it."""
        try:
            if not program.maybe_give_clock(self._wall_offset_ns()):
                return False
            self._programs[program.pid] = program
        except ProcessLookupError:  # It has ended.
            pass
        except OSError as error:
            self._reasons[program.pid] = system_errors.cause(error)
        return True

    def _wall_offset_ns(self) -> int:
        host = SYSTEM_CLOCK.host_wall()
        return round((self.setting.lead_at(host) + self.setting.skew_at(host)) * NS_PER_S)
