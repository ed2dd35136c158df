"""An event loop that waits for descriptors, timers and tracees, and runs all callbacks in one thread.

The kernel ties a tracee to the thread that has seized it. Only that thread may resume it, and from Linux 7.1 on only
that thread may write to its code. But no system call waits for tracees and descriptors at once, and SIGCHLD is not ours
to handle in a process that calls `spawn`. So the loop waits for tracees, and one of them is its *bell*: an idle child.
A second thread waits for the descriptors and timers, and then sends the bell a signal.
"""

import contextlib
import heapq
import itertools
import os
import queue
import select
import shutil
import signal
import threading
from collections.abc import Callable

from kubette.kernel import descriptors, ptrace
from kubette.stdx.clock import SYSTEM_CLOCK

Callback = Callable[[], None]
_FOREVER = -1.0


class _Bell:
    """A traced `cat`, which reads a pipe of ours and so ends with this process."""

    def __init__(self) -> None:
        program = shutil.which("cat", path=os.defpath) or "cat"
        reading, self._writing = os.pipe()
        streams = [(os.POSIX_SPAWN_DUP2, reading, 0), (os.POSIX_SPAWN_DUP2, reading, 1), (os.POSIX_SPAWN_CLOSE, 2)]
        with contextlib.ExitStack() as on_failure, open(reading, "rb"):
            on_failure.callback(os.close, self._writing)
            self.pid = os.posix_spawnp(program, ["cat"], os.environ, file_actions=streams, setpgroup=0, setsigmask=())
            self._process = descriptors.pidfd_open(self.pid)
            on_failure.pop_all()
        try:
            ptrace.watch_programs(self.pid)
        except OSError:
            self.close()
            raise

    def ring(self, which: signal.Signals = signal.SIGURG) -> None:
        with contextlib.suppress(OSError):  # The loop learns of its end, and makes another.
            descriptors.send_signal(self._process, which)

    def close(self) -> None:
        self.ring(signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            while os.WIFSTOPPED(os.waitpid(self.pid, 0)[1]):
                pass
        os.close(self._process)
        os.close(self._writing)


class EventLoop:
    """Calls `on_tracee` with each thread that has stopped or ended, and with its status from `waitpid`.

    The end of the process `spared` is reported but not reaped, because another thread may be waiting for it.
    """

    def __init__(self, on_tracee: Callable[[int, int], None], spared: Callable[[], int]) -> None:
        self.fast_lane: ptrace.FastLane | None = None
        self._on_tracee = on_tracee
        self._spared = spared
        self._files = select.epoll()
        self._readers: dict[int, Callback] = {}
        self._timers: list[tuple[float, int, Callback]] = []
        self._timer_numbers = itertools.count()
        self._is_stopped = False
        self._bell: _Bell | None = None
        self._ringer = threading.Thread(target=self._ring_when_due, name="kubette-tracer-bell", daemon=True)
        self._timeouts: queue.SimpleQueue[float | None] = queue.SimpleQueue()
        self._has_rung = False
        self._changed, self._announce_change = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        self.on_readable(self._changed, self._hear_change)

    def on_readable(self, fd: int, callback: Callback) -> None:
        self._readers[fd] = callback
        self._files.register(fd, select.EPOLLIN)

    def forget(self, fd: int) -> None:
        del self._readers[fd]
        self._files.unregister(fd)

    def call_later(self, delay_s: float, callback: Callback) -> None:
        heapq.heappush(self._timers, (SYSTEM_CLOCK.monotonic() + delay_s, next(self._timer_numbers), callback))
        self._end_wait()

    def expect_tracees(self) -> None:
        """Call this before seizing a thread. Raises OSError if the host forbids tracing."""
        self._bell = self._bell or _Bell()

    def stop(self) -> None:
        self._is_stopped = True

    def run(self) -> None:
        """Run until `stop`. The kernel releases the tracees when the calling thread ends."""
        self._ringer.start()
        try:
            while not self._is_stopped:
                if self._bell:
                    self._attend_tracees_until_rung()
                else:
                    self._files.poll(self._timeout_s())
                self._attend_files_and_timers()
        finally:
            self._close()

    def _timeout_s(self) -> float:
        return max(0.0, self._timers[0][0] - SYSTEM_CLOCK.monotonic()) if self._timers else _FOREVER

    def _attend_tracees_until_rung(self) -> None:
        self._has_rung = False
        self._timeouts.put(self._timeout_s())
        while not self._has_rung and not self._is_stopped:
            take_events = self.fast_lane.take_events if self.fast_lane else ptrace.take_events
            for task, status in take_events(self._spared()):
                assert self._bell is not None
                if task != self._bell.pid:
                    self._on_tracee(task, status)
                elif os.WIFSTOPPED(status):
                    with contextlib.suppress(ProcessLookupError):
                        ptrace.pass_on(task, status, stops_at_calls=False)
                else:
                    killed = self._bell
                    self._bell = _Bell()
                    killed.close()

    def _attend_files_and_timers(self) -> None:
        for fd, _ in self._files.poll(0):
            if callback := self._readers.get(fd):  # An earlier callback may have closed it.
                callback()
        now = SYSTEM_CLOCK.monotonic()
        while self._timers and self._timers[0][0] <= now:
            heapq.heappop(self._timers)[2]()

    def _ring_when_due(self) -> None:
        """Run in the second thread."""
        while (timeout_s := self._timeouts.get()) is not None:
            self._files.poll(timeout_s)
            # The flag comes first: the loop looks at it after every event, including the end of a bell.
            self._has_rung = True
            assert self._bell is not None
            self._bell.ring()

    def _end_wait(self) -> None:
        with contextlib.suppress(BlockingIOError):  # A full pipe ends the wait as well.
            os.write(self._announce_change, b"!")

    def _hear_change(self) -> None:
        os.read(self._changed, select.PIPE_BUF)

    def _close(self) -> None:
        self._timeouts.put(None)
        self._end_wait()
        self._ringer.join()
        if self._bell:
            self._bell.close()
        self._files.close()
        os.close(self._changed)
        os.close(self._announce_change)
