"""Forks a process that a user may interrupt at any moment, and closes what the child inherits."""

import gc
import itertools
import os
import signal

_INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def fork() -> int:
    """Like `os.fork`, but a Ctrl-C waits. Python would report and forget one that arrives during its fork hooks."""
    pid = None
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _INTERRUPTS)
    try:
        try:
            pid = os.fork()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    except KeyboardInterrupt:
        if pid == 0:  # The child must not run its parent's clean-up.
            os._exit(128 + signal.SIGINT)
        raise
    return pid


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
