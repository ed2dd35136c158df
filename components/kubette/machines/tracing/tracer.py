"""The tracer of one machine, or of one program from `spawn`. It serves the requests of `stdx/tracer_client.py`.

What it traces follows from what is needed at the moment:

| need | threads | stops |
|---|---|---|
| a disk fault | all | at every system call |
| a clock that has moved | all, unless a debugger runs | at forks, new programs and a Go program's first calls |
| a switch of user | those of one process | at its next system call |

A thread that is no longer needed is released at its next stop. Nothing here may wait for a traced process, not even for
a client, because that process may be waiting for us.
"""

import collections
import contextlib
import errno
import json
import os
import re
import select
import signal
import socket
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from kubette.kernel import descriptors, ptrace
from kubette.machines.disk import lost_writes
from kubette.machines.go_clock.following import Following
from kubette.machines.tracing import disk_calls, tracees
from kubette.machines.tracing.bad_disk import BadDisk, Verdict
from kubette.machines.tracing.event_loop import EventLoop
from kubette.machines.tracing.unsynced.losing_disk import LosingDisk
from kubette.machines.tracing.user_switch import UserSwitch
from kubette.stdx import peers, system_errors, tracer_client
from kubette.stdx.clock_setting import Setting

TICK_S = 0.1  # A fast or drifting clock reaches the programs in steps of this length.
SEARCH_EVERY_S = 1.0
SWEEP_EVERY_S = 10.0  # It reads all of /proc, and every system call of the machine waits meanwhile.
SECOND_WAKE_AFTER_S = 0.02
QUEUE_EVERY_S = 1.0  # The call for which the others wait may never end.
RELEASE_S = 0.1  # A new debugger waits this long for the other threads to be released.
DEBUGGERS = ("dlv", "gdb", "gdbserver", "lldb-server", "ltrace", "strace")


class Tracer:
    """Responds at `listener`. `family` returns the processes that belong to a root.

    `root` may be 0 for a process that is about to start. The first one that asks to be traced is then the root.
    Only a machine has `loss_paths`, without which it cannot lose unsynced data.
    """

    def __init__(
        self,
        listener: socket.socket,
        read_setting: Callable[[], Setting],
        family: Callable[[int], Iterable[int]],
        root: int = 0,
        loss_paths: lost_writes.Paths | None = None,
    ) -> None:
        self.root = root
        self._listener = listener
        self._read_setting = read_setting
        self._family = family
        self._loss_paths = loss_paths
        self._loop = EventLoop(self._on_tracee, spared=lambda: self.root)
        self._tracees = tracees.Tracees(self._loop.expect_tracees)
        self._clients: set[socket.socket] = set()
        self._clocks = Following()
        self._debuggers: set[int] = set()  # Each descriptor becomes readable when its debugger has ended.
        self._disk: BadDisk | LosingDisk | None = None
        self._disk_owner: socket.socket | None = None  # The fault ends when this client hangs up.
        self._verdicts: dict[int, Verdict] = {}  # of the calls that are under way
        self._held: dict[int, Callable[[], None]] = {}  # the stopped threads that wait, each with its release
        self._queue: dict[int, int] = {}  # the threads whose calls must wait for another call, each with its status
        self._switches: dict[int, UserSwitch] = {}
        self._repeating: set[str] = set()

    def serve(self) -> None:
        """Serve until the listener is shut down or the root ends. The caller's thread must end afterwards."""
        self._loop.on_readable(self._listener.fileno(), self._accept)
        try:
            self._catch_up()
            self._loop.run()
        finally:
            for client in self._clients:
                client.close()
            for fd in self._debuggers:
                os.close(fd)

    def _accept(self) -> None:
        hung_up = select.poll()
        hung_up.register(self._listener, select.POLLHUP)
        if hung_up.poll(0):
            self._loop.stop()
            return
        client = self._listener.accept()[0]
        client.setblocking(False)
        self._clients.add(client)
        self._loop.on_readable(client.fileno(), lambda: self._receive(client))

    def _receive(self, client: socket.socket) -> None:
        try:
            message, fds, _, _ = socket.recv_fds(client, tracer_client.MESSAGE_BYTES_MAX, 1, socket.MSG_CMSG_CLOEXEC)
        except BlockingIOError:
            return
        except ConnectionError:
            message = b""
        if not message:
            self._hang_up(client)
            return
        try:
            verb, _, argument = message.decode().partition(" ")
            self._act(client, verb, json.loads(argument or "{}"), fds)
        except OSError as error:
            _respond(client, error=system_errors.cause(error))
        except (ValueError, TypeError, LookupError):
            _respond(client, error="the tracer does not understand the request")
        finally:
            for fd in fds:
                os.close(fd)

    def _act(self, client: socket.socket, verb: str, argument: Any, fds: list[int]) -> None:
        match verb:
            case tracer_client.MOVED:
                self._follow_clock(client, float(argument))
            case tracer_client.TRACE_ME:
                self._admit(peers.credentials(client).pid)
                _respond(client)
            case tracer_client.STAND_ASIDE:
                self._make_way_for_debugger(os.dup(client.fileno()))
                self._loop.call_later(RELEASE_S, lambda: _respond(client))
            case tracer_client.SWITCH_USER:
                self._switch_user(client, _pid_of(fds[0]), **argument)
            case tracer_client.BREAK_DISK:
                self._break_disk(client, **argument)
                _respond(client)
            case tracer_client.CHECK_DISK:
                _respond(client, refusals=self._seize_family()[:1] if self._disk else [])
            case tracer_client.HEAL_DISK if self._disk and client is self._disk_owner:
                hits = self._disk.hits if isinstance(self._disk, BadDisk) else collections.Counter()
                self._heal_disk()
                _respond(client, hits=dict(hits.most_common(tracer_client.PROGRAMS_MAX)))
            case _:
                raise ValueError(verb)

    def _hang_up(self, client: socket.socket) -> None:
        if client is self._disk_owner:
            self._heal_disk()
        self._loop.forget(client.fileno())
        self._clients.remove(client)
        client.close()

    def _follow_clock(self, client: socket.socket, step_s: float) -> None:
        self._catch_up()
        self._clocks.move(step_s)

        def finish() -> None:
            if step_s:
                self._clocks.wake()
            _respond(client, following=self._clocks.followers(), reasons=self._clocks.reasons())

        if step_s:
            # A thread that has computed its timeout, but is not yet waiting, misses this first signal.
            self._clocks.wake()
        self._loop.call_later(SECOND_WAKE_AFTER_S if step_s else 0.0, finish)

    def _admit(self, pid: int) -> None:
        """Trace a process that descends from none of the others."""
        if not self.root:
            self.root = pid
            self._catch_up()
        elif self._needs_family():
            self._tracees.seize(pid)
            self._tracees.interrupt([pid])

    def _switch_user(self, client: socket.socket, pid: int, uid: int, gid: int, awaits_exec: bool) -> None:
        threads = set(ptrace.threads(pid))
        if not threads:
            raise OSError(errno.ESRCH, "the process has ended")

        def finished(has_switched: bool) -> None:
            if not awaits_exec:
                _respond(client, has_switched=has_switched)

        for thread in threads:
            self._tracees.seize(thread)
        if self._loop.fast_lane:
            self._loop.fast_lane.tasks.clear()
        self._switches[pid] = UserSwitch(threads, int(uid), int(gid), awaits_exec, finished)
        if awaits_exec:
            _respond(client)
        else:
            self._tracees.interrupt(threads)

    def _break_disk(self, client: socket.socket, mode: str, folder: str, delay_s: float) -> None:
        if self._disk:
            raise OSError(errno.EBUSY, "the machine's disk already has a fault")
        disk: BadDisk | LosingDisk
        if mode == lost_writes.MODE and self._loss_paths:
            disk = LosingDisk(self.root, folder, self._loss_paths)
        else:
            disk = BadDisk(self.root, mode, folder, float(delay_s))
        # The marker comes first. A process that enters the machine then either sees it, or is found by the search.
        os.close(os.open(self._disk_marker(), os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC, 0o600))
        self._disk = disk
        self._disk_owner = client
        self._loop.fast_lane = ptrace.FastLane(disk_calls.ARCHITECTURES[os.uname().machine], disk.numbers)
        self._tracees.interrupt(self._tracees.threads)
        if refusals := self._seize_family():
            self._heal_disk()
            raise OSError(errno.EPERM, refusals[0])
        if isinstance(disk, LosingDisk):
            disk.note_mappings(self._family(self.root))
        self._keep_searching()

    def _heal_disk(self) -> None:
        if isinstance(self._disk, LosingDisk):
            self._disk.close()
        self._disk = None
        self._disk_owner = None
        self._loop.fast_lane = None
        with contextlib.suppress(OSError):  # The machine has lost power.
            self._disk_marker().unlink()
        for release in list(self._held.values()):
            release()
        self._serve_queue()
        self._catch_up()

    def _disk_marker(self) -> Path:
        return Path(f"/proc/{self.root}/root{tracer_client.DISK_MARKER}")

    def _needs_family(self) -> bool:
        return self._disk is not None or (self._clocks.has_moved and not self._debuggers)

    def _catch_up(self) -> None:
        """Read the clock's setting, trace whatever is needed now, and find the Go programs that we have not met."""
        self._clocks.setting = self._read_setting()
        if not self.root:
            return
        if self._needs_family():
            self._seize_family()
        if self._clocks.has_moved:
            self._clocks.search(self._family(self.root))
        self._clocks.move()
        if not self._needs_family():
            self._tracees.interrupt(self._tracees.threads)
        self._keep_searching()
        self._repeat("tick", TICK_S, lambda: self._clocks.is_gliding, self._clocks.move)

    def _seize_family(self) -> list[str]:
        before = set(self._tracees.threads)
        refusals = self._tracees.seize_all(lambda: self._family(self.root))
        if self._disk:
            self._tracees.interrupt(self._tracees.threads - before)
        return refusals

    def _keep_searching(self) -> None:
        """Look at intervals for what tracing cannot show: a process from `nsenter`, or any while we do not trace."""
        self._repeat("sweep", SWEEP_EVERY_S, lambda: self._disk is not None, self._catch_up)
        self._repeat("search", SEARCH_EVERY_S, self._misses_new_programs, self._catch_up)

    def _misses_new_programs(self) -> bool:
        return self._clocks.has_moved and (not self._needs_family() or self.root not in self._tracees.threads)

    def _repeat(self, name: str, interval_s: float, is_needed: Callable[[], bool], work: Callable[[], None]) -> None:
        """Call `work` at intervals while it is needed, unless that is arranged already."""

        def once() -> None:
            self._repeating.remove(name)
            work()
            self._repeat(name, interval_s, is_needed, work)

        if name not in self._repeating and is_needed():
            self._repeating.add(name)
            self._loop.call_later(interval_s, once)

    def _on_tracee(self, task: int, status: int) -> None:
        had_verdict = task in self._verdicts
        self._attend(task, status)
        if had_verdict:
            self._serve_queue()

    def _serve_queue(self) -> None:
        for task in list(self._queue):
            self._attend(task, self._queue.pop(task))

    def _attend(self, task: int, status: int) -> None:
        if not os.WIFSTOPPED(status):
            self._ended(task, status)
            return
        self._tracees.threads.add(task)  # A new child is known only from its first stop.
        try:
            if ptrace.is_at_call(status):
                self._at_call(task, status)
            elif ptrace.is_at_exec(status):
                self._at_exec(task, status)
            elif ptrace.is_continued(status):
                # A thread that was stopped just before its wait has missed both signals of a step.
                self._loop.call_later(SECOND_WAKE_AFTER_S, self._clocks.wake)
            if task not in self._held and task not in self._queue:
                self._resume(task, status)
        except ProcessLookupError:  # It was killed meanwhile, which is its next event.
            pass

    def _ended(self, task: int, status: int) -> None:
        self._forget(task)
        self._tracees.threads.discard(task)
        if switch := self._switches.pop(task, None):
            switch.finished(False)
        if task == self.root:
            # PID 1 ends after all other processes. Its parent learns of that only when we end, so the machine cannot
            # boot while its files are being changed here.
            if isinstance(self._disk, LosingDisk):
                self._disk.shut_down(has_lost_power=os.waitstatus_to_exitcode(status) == -signal.SIGKILL)
                self._disk = None
            self._loop.stop()

    def _forget(self, task: int) -> None:
        verdict = self._verdicts.pop(task, None)
        if verdict and verdict.afterwards:  # A call can have its effect although the task is killed in it.
            verdict.afterwards()
        self._queue.pop(task, None)
        self._held.pop(task, None)
        self._clocks.forget(task)

    def _at_exec(self, pid: int, status: int) -> None:
        # A thread that executes a program takes the number of its process, and nothing reports the end of its own.
        if (former := ptrace.former_thread(pid)) != pid:
            self._tracees.threads.discard(former)
        self._forget(pid)
        if switch := self._switches.get(pid):
            switch.awaits_exec = False
            switch.threads = {pid}
        if not self._clocks.has_moved:
            return
        if tracees.program_name(pid) in DEBUGGERS:
            self._hold(pid, status, RELEASE_S)
            self._make_way_for_debugger(descriptors.pidfd_open(pid))
        else:
            self._clocks.executed(pid)

    def _make_way_for_debugger(self, ended: int) -> None:
        """Release the threads until the descriptor `ended` becomes readable."""

        def see_off() -> None:
            self._loop.forget(ended)
            self._debuggers.remove(ended)
            os.close(ended)
            self._catch_up()

        self._debuggers.add(ended)
        self._loop.on_readable(ended, see_off)
        self._catch_up()

    def _at_call(self, task: int, status: int) -> None:
        entry = ptrace.entry(task)
        self._clocks.made_call(task)
        switch = self._switches.get(task)
        if switch and not switch.awaits_exec:
            if (has_switched := switch.advance(task, entry)) is not None:
                del self._switches[task]
                switch.finished(has_switched)
        elif entry is None:
            if verdict := self._verdicts.pop(task, None):
                with contextlib.suppress(OSError, OverflowError):  # The buffer is bad, so the call has failed.
                    verdict.finish(task)
        elif self._disk and (verdict := self._disk.judge(task, entry)):
            verdict.begin(task)
            if verdict.must_wait:
                self._queue[task] = status
                self._repeat("queue", QUEUE_EVERY_S, lambda: bool(self._queue), self._serve_queue)
            elif verdict.delay_s:
                self._hold(task, status, verdict.delay_s)
            else:
                self._verdicts[task] = verdict

    def _hold(self, task: int, status: int, delay_s: float) -> None:
        def release() -> None:
            if self._held.get(task) is release:
                del self._held[task]
                with contextlib.suppress(ProcessLookupError):
                    self._resume(task, status)

        self._held[task] = release
        self._loop.call_later(delay_s, release)

    def _resume(self, task: int, status: int) -> None:
        switch = self._switches.get(task)
        is_switching = switch is not None and not switch.awaits_exec
        needs_next_stop = task in self._verdicts or self._clocks.is_starting(task) or is_switching
        needs_calls = needs_next_stop or self._disk is not None
        if self._loop.fast_lane and not needs_next_stop:
            self._loop.fast_lane.tasks[task] = False
        if needs_calls or self._needs_family() or any(task in each.threads for each in self._switches.values()):
            is_traced = ptrace.pass_on(task, status, stops_at_calls=needs_calls)
        else:
            ptrace.release(task, status)
            is_traced = False
        if not is_traced:
            self._tracees.threads.discard(task)


def _respond(client: socket.socket, **response: object) -> None:
    with contextlib.suppress(OSError):  # The client has given up.
        client.send(json.dumps(response).encode(), socket.MSG_NOSIGNAL)


def _pid_of(process_fd: int) -> int:
    """Return our number for the process of a pidfd. Its sender is in another PID namespace."""
    return int(re.findall(r"^Pid:\s*(\S+)", Path(f"/proc/self/fdinfo/{process_fd}").read_text(), re.MULTILINE)[0])
