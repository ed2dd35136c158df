"""Calls a function in a forked child, so that the caller stays out of the namespaces that the function enters."""

import os
import signal
from collections.abc import Callable

from kubette.cluster.errors import CommandError
from kubette.machines import namespaces
from kubette.stdx import forking


def call(work: Callable[[], object], describe: Callable[[Exception], str] = str) -> None:
    """The caller must have a single thread. A failure of `work` becomes a CommandError with the text of `describe`.

    The child has a session of its own. However the caller ends, `work` gets one KeyboardInterrupt and can clean up.
    """
    complaints, complain = os.pipe()
    parent = os.getpid()
    wait, go = os.pipe()  # The child begins only when a Ctrl-C would make the caller end it.
    child = forking.fork()
    if child == 0:
        code = 1
        try:
            os.close(complaints)
            os.close(go)
            if not os.read(wait, 1):
                return
            os.setsid()
            signal.signal(signal.SIGTERM, _interrupt_once)
            follow(parent)
            work()
            code = 0
        except Exception as error:
            os.write(complain, describe(error).encode(errors="replace"))
        finally:
            os._exit(code)
    os.close(complain)
    try:
        os.write(go, b"!")
        with open(complaints, errors="replace") as told:
            complaint = told.read()
    except BaseException:
        os.kill(child, signal.SIGTERM)
        raise
    finally:
        os.close(wait)
        os.close(go)
        status = os.waitpid(child, 0)[1]
    if status:
        raise CommandError(complaint or "the process that did the work was killed")


def follow(parent: int) -> None:
    """End with the caller. The kernel forgets this when the child's credentials change."""
    namespaces.die_with_parent(signal.SIGTERM)
    if os.getppid() != parent:
        raise KeyboardInterrupt


def _interrupt_once(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise KeyboardInterrupt
