"""Calls a function in a forked child, so that the caller stays out of the namespaces that the function enters."""

import os
import signal
from collections.abc import Callable

from kubette.cluster.errors import CommandError
from kubette.machines.isolation import namespaces
from kubette.stdx import forking
from kubette.stdx.printable import multiline, printable


def call(work: Callable[[], object], describe: Callable[[Exception], str] = str) -> str:
    """Call `work` in a child. Its failure becomes a CommandError with the text of `describe`.

    The caller must have a single thread.
    The child has a session of its own. However the caller ends, `work` gets one KeyboardInterrupt and can clean up.
    If `work` returns a text, this returns it too.
    """
    reading, writing = os.pipe()
    parent = os.getpid()
    wait, go = os.pipe()  # The child begins only when a Ctrl-C would make the caller end it.

    def run() -> int:
        try:
            os.close(reading)
            os.close(go)
            if not os.read(wait, 1):
                return 1
            os.setsid()
            signal.signal(signal.SIGTERM, _interrupt_once)
            follow(parent)
            if isinstance(result := work(), str):
                os.write(writing, result.encode(errors="replace"))
            return 0
        except Exception as error:
            os.write(writing, printable(describe(error)).encode())
            return 1

    child = forking.start(run)
    os.close(writing)
    try:
        os.write(go, b"!")
        with open(reading, errors="replace") as told:
            text = told.read()
    except BaseException:
        os.kill(child, signal.SIGTERM)
        raise
    finally:
        os.close(wait)
        os.close(go)
        status = os.waitpid(child, 0)[1]
    if status:
        raise CommandError(multiline(text) or "the process that did the work was killed")
    return text


def follow(parent: int) -> None:
    """End with the caller. The kernel forgets this when the child's credentials change."""
    namespaces.die_with_parent(signal.SIGTERM)
    if os.getppid() != parent:
        raise KeyboardInterrupt


def _interrupt_once(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise KeyboardInterrupt
