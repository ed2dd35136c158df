"""Forks processes. No other module may, so this is where to learn what a child inherits.

- Signals: It has the parent's handlers, mask and wake-up descriptor, so its signals would wake the parent's loop.
  `reset_signals` undoes that. A child that then goes on in Python must ignore SIGPIPE again, as `reset` does.
- Descriptors: It has all of them, even those that an exec would close. They keep the parent's locks held and its pipes
  open, until `close_all_but` or `reset`.
- The event loop: It shares the parent's epoll instance, and must never return into that loop. `start` ensures this.
  A child that runs a loop of its own calls `forget_event_loop` first.
- Threads: It has only the one that forked. The locks of the others stay locked, so the parent should have no others.
- Garbage: It never collects the parent's, because a finalizer could wait forever for one of those threads.
- Randomness: `os.urandom` has no state, and Python seeds `random` again, but not a `random.Random` of ours. OpenSSL
  needs help across PID namespaces, which `machines/supervision/fresh_randomness.py` gives through
  `require_before_forks`.

The exec helper imports this module, so it must import no large library.
"""

import contextlib
import gc
import itertools
import os
import signal
import sys
from collections.abc import Callable

from kubette.stdx import interpreter_signals

SIGNALS = sorted(signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP})
SIGNALLED = 128  # A shell adds the number of the signal that ended a process to this.
_INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def fork() -> int:
    """Fork, and let a Ctrl-C wait. Python would report and forget one that arrives during its fork hooks."""
    pid = None
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _INTERRUPTS)
    try:
        try:
            pid = os.fork()  # noqa: TID251
            if pid == 0:
                gc.freeze()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    except KeyboardInterrupt:
        if pid == 0:  # The child must not run its parent's clean-up.
            os._exit(SIGNALLED + signal.SIGINT)
        raise
    return pid


def start(work: Callable[[], int | None], failure_code: int = 1) -> int:
    """Call `work` in a child, and return the child's process ID.

    The child exits with the result, or silently with `failure_code` after any exception. It runs none of the parent's
    clean-up and flushes no buffers, because their content is the parent's too.
    """
    if pid := fork():
        return pid
    code = failure_code
    try:
        code = work() or 0
    finally:
        os._exit(code)


def wait(pid: int) -> int:
    """Reap a child, and return its exit code as a shell does."""
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    return code if code >= 0 else SIGNALLED - code


def require_in_children(step: Callable[[], None], purpose: str) -> None:
    """Call `step` first in every later descendant, even one that a library forks. End the descendant if it fails."""

    def hook() -> None:
        try:
            step()
        except BaseException as error:  # Python would only print it, and let the child go on.
            try:
                os.write(2, f"error: cannot {purpose} after a fork: {error}\n".encode())
            finally:
                os._exit(1)

    os.register_at_fork(after_in_child=hook)  # noqa: TID251


def require_before_forks(step: Callable[[], None], purpose: str) -> None:
    """Call `step` before every later fork of this process or a descendant. If it fails, the child ends at once."""
    failures: list[BaseException] = []

    def in_parent() -> None:
        failures.clear()
        try:
            step()
        except BaseException as error:  # A hook cannot stop the fork.
            failures.append(error)

    def in_child() -> None:
        if failures:
            raise failures[0]

    os.register_at_fork(before=in_parent)  # noqa: TID251
    require_in_children(in_child, purpose)


def reset(keep: set[int]) -> None:
    """Prepare a child that goes on in Python: reset its signals, and close all but its standard streams and `keep`."""
    reset_signals()
    interpreter_signals.ignore()
    close_all_but({0, 1, 2, *keep})


def reset_signals() -> None:
    """Give every signal its default action and unblock it. An exec would leave it ignored or blocked."""
    reset_handlers()
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def reset_handlers() -> None:
    """Give every signal its default action, but leave the mask as it is."""
    signal.set_wakeup_fd(-1)
    for number in SIGNALS:
        with contextlib.suppress(OSError, ValueError):  # The C library reserves some.
            signal.signal(number, signal.SIG_DFL)


def forget_event_loop() -> None:
    """Let a child start an event loop, although it was forked from inside its parent's."""
    if asyncio := sys.modules.get("asyncio"):
        asyncio._set_running_loop(None)  # noqa: SLF001
        asyncio.set_event_loop(None)


def set_streams(*descriptors: int) -> None:
    """Make these descriptors the standard input, output and error."""
    for stream, fd in enumerate(descriptors):
        os.dup2(fd, stream)


def close_others(keep: int, first: int = 3) -> None:
    """Close the descriptors of a container's process from `first` on, except `keep`.

    Unlike `close_all_but`, this does not ask for the limit of open files. The container's own limits and seccomp
    filter may already hold.
    """
    os.closerange(first, keep)
    os.closerange(max(first, keep + 1), 1 << 16)


def close_all_but(keep: set[int]) -> None:
    """Close the descriptors that a child has inherited.

    The parent's garbage may still own some of them. It must never be collected here, because it would then close
    whichever files have taken those numbers.
    """
    gc.freeze()
    edges = [-1, *sorted(keep), os.sysconf("SC_OPEN_MAX")]
    for low, high in itertools.pairwise(edges):
        if low + 1 < high:  # closerange(0, 0) closes everything (the kernel is asked for 0 to -1)
            os.closerange(low + 1, high)
