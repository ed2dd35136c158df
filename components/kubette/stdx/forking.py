"""Forks a process that a user may interrupt at any moment."""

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
