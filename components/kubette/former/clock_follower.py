"""Keeps the Go programs of one machine, or of one program from `spawn`, on the cluster's time.

A process can have only one tracer. So the follower stands aside while a *guest* traces: a disk fault, the agent that
fakes users, or a user's debugger. It then looks for new programs at intervals, and they begin in the host's time.
"""

import contextlib
import json
import os
import select
import socket
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from kubette.former import clock_followers, tracing
from kubette.former.exec_tracer import ExecTracer
from kubette.kernel import descriptors
from kubette.stdx import peers
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.clock_setting import UNSET, Setting

if TYPE_CHECKING:
    from kubette.machines.go_clock.program import Program

TICK_S = 0.1  # A fast or drifting clock reaches the programs in steps of this length.
SEARCH_EVERY_S = 0.5
SECOND_WAKE_AFTER_S = 0.02
NS_PER_S = 10**9
# The kubelet expects the host's time from containerd. `go` would delete its whole build cache as too old.
LEFT_ALONE = ("containerd", "containerd-shim", "runc", "go")
DEBUGGERS = ("dlv", "gdb", "gdbserver", "lldb-server", "ltrace", "strace")


class Follower:
    """Responds at `listener`. `family` returns the processes that belong to a root.

    `root` may be 0 for a process that is about to start. The first one that asks to be traced is then the root.
    """

    def __init__(
        self,
        listener: socket.socket,
        read_setting: Callable[[], Setting],
        family: Callable[[int], Iterable[int]],
        root: int = 0,
    ) -> None:
        self.root = root
        self._listener = listener
        self._read_setting = read_setting
        self._family = family
        self._setting = UNSET
        self._tracer: ExecTracer | None = None
        self._searched_at = 0.0
        self._lock = threading.Lock()  # The tracer's thread uses the programs and the guests too.
        self._programs: dict[int, Program] = {}
        self._guests: set[int] = set()  # Each descriptor becomes readable when its guest has left.
        self._wake_read, self._wake_write = os.pipe()  # It makes the loop notice a new guest.

    def serve(self) -> None:
        """Serve until the listener is shut down."""
        try:
            self._catch_up()
            while self._maybe_attend():
                pass
        finally:
            self._stop_tracing()
            with self._lock:
                for fd in (*self._guests, self._wake_read, self._wake_write):
                    os.close(fd)

    def executed(self, pid: int) -> Callable[[], bool] | None:
        """Called by the tracer while a new program is stopped before its first instruction."""
        with self._lock:
            self._programs.pop(pid, None)
        if _name(pid) in DEBUGGERS:
            self._make_way_for_debugger(pid)
            return None
        program = _go_program(pid)
        return (lambda: self._maybe_adopt(program)) if program else None

    def _make_way_for_debugger(self, pid: int) -> None:
        with self._lock, contextlib.suppress(OSError):
            self._guests.add(descriptors.pidfd_open(pid))
            os.write(self._wake_write, b"!")
        if self._tracer:
            self._tracer.end()

    def _maybe_adopt(self, program: "Program") -> bool:
        with self._lock, contextlib.suppress(OSError):
            if program.maybe_give_clock(self._wall_offset_ns()):
                self._forget_ended()
                self._programs[program.pid] = program
        return program.has_our_clock

    def _forget_ended(self) -> None:
        self._programs = {pid: each for pid, each in self._programs.items() if os.path.exists(f"/proc/{pid}")}

    def _maybe_attend(self) -> bool:
        """Wait for the next event and act on it. Return False when there will be no more."""
        waiting = select.poll()
        with self._lock:
            for fd in (self._listener.fileno(), self._wake_read, *self._guests):
                waiting.register(fd, select.POLLIN)
        needs_ticks = self._setting.speed != 1 or self._setting.drift or self._lacks_tracer()
        for fd, events in waiting.poll(TICK_S * 1000 if needs_ticks else None):
            if fd == self._wake_read:
                os.read(fd, 1)
            elif fd != self._listener.fileno():
                self._see_off(fd)
            elif events & select.POLLHUP:
                return False
            else:
                with contextlib.suppress(OSError, ValueError):  # The client has given up, or it is none of ours.
                    self._respond()
        if self._lacks_tracer() and SYSTEM_CLOCK.monotonic() - self._searched_at > SEARCH_EVERY_S:
            self._catch_up()
        self._move_clocks()
        return True

    def _see_off(self, guest: int) -> None:
        with self._lock:
            self._guests.remove(guest)
        os.close(guest)
        self._catch_up()

    def _respond(self) -> None:
        with self._listener.accept()[0] as client:
            client.settimeout(clock_followers.TIMEOUT_S)
            verb, _, argument = client.recv(clock_followers.MESSAGE_BYTES_MAX).decode().partition(" ")
            if verb == clock_followers.MOVED:
                self._follow(step_s=float(argument))
            elif verb == clock_followers.TRACE_ME:
                self._admit(peers.credentials(client).pid)
            elif verb == clock_followers.STAND_ASIDE:
                with self._lock:
                    self._guests.add(os.dup(client.fileno()))
                self._stop_tracing()
            with self._lock:
                following = list(self._programs)
            client.sendall(json.dumps(following).encode())

    def _follow(self, step_s: float) -> None:
        self._catch_up()
        self._move_clocks(round(step_s * NS_PER_S))
        if step_s and self._programs:
            self._wake_programs()
            # A thread that had computed its timeout, but was not yet waiting, has missed the first signal.
            time.sleep(SECOND_WAKE_AFTER_S)
            self._wake_programs()

    def _admit(self, pid: int) -> None:
        if not self.root:
            self.root = pid
            self._catch_up()
        elif self._tracer and self._tracer.is_tracing:
            self._tracer.admit(pid)

    def _is_moved(self) -> bool:
        """Return whether the clock has moved. A healed skew leaves a setting that changes nothing."""
        return self._setting._replace(since=UNSET.since) != UNSET

    def _lacks_tracer(self) -> bool:
        return self._is_moved() and not (self._tracer and self._tracer.is_tracing)

    def _catch_up(self) -> None:
        """Read the setting, trace if that is due, and then find the Go programs that started while nobody traced."""
        self._setting = self._read_setting()
        if not self._is_moved() or not self.root:
            self._stop_tracing()
            return
        if self._lacks_tracer() and not self._guests:
            self._tracer = ExecTracer(self.root, lambda: self._family(self.root), self)
        for pid in self._family(self.root):
            if program := _go_program(pid):
                self._maybe_adopt(program)
        self._searched_at = SYSTEM_CLOCK.monotonic()

    def _stop_tracing(self) -> None:
        if self._tracer:
            self._tracer.end()
            self._tracer = None

    def _wall_offset_ns(self) -> int:
        host = SYSTEM_CLOCK.host_wall()
        return round((self._setting.lead_at(host) + self._setting.skew_at(host)) * NS_PER_S)

    def _move_clocks(self, step_ns: int = 0) -> None:
        with self._lock:
            for program in list(self._programs.values()):
                try:
                    program.move_clock(self._wall_offset_ns(), step_ns)
                except OSError:
                    del self._programs[program.pid]

    def _wake_programs(self) -> None:
        with self._lock:
            for program in self._programs.values():
                program.wake()


def _name(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
    except OSError:
        return ""


def _go_program(pid: int) -> "Program | None":
    return None if _name(pid) in LEFT_ALONE else tracing.find_go_program(pid)
