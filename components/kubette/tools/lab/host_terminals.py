"""The host's terminals in which a learner has opened an exam's tasks, so that its timer can write to them later.

The timer must not hold a terminal open, or ssh would wait for it at the logout. But a closed terminal's path goes to
the next one. So each path is stored with the identity of its shell, and is used only while that shell lives.
"""

import contextlib
import os
import termios
from collections.abc import Mapping

from kubette.tools.chaos.targets import started_at


def own() -> dict[str, str]:
    """Return the identity of this process's shell by the path of its terminal, if it has one."""
    for fd in (1, 2):
        with contextlib.suppress(OSError):  # The output goes elsewhere.
            os.tcgetpgrp(fd)  # This fails unless the terminal is that of our session.
            return {os.ttyname(fd): _identity(os.getsid(0))}
    return {}


def tell(terminals: Mapping[str, str], text: str) -> None:
    for path, shell in terminals.items():
        with contextlib.suppress(OSError, termios.error):  # It has been closed, or nobody reads it.
            pid = int(shell.partition("@")[0])
            if _identity(pid) == shell:
                _write(path, text)


def _identity(pid: int) -> str:
    return f"{pid}@{started_at(pid)}"


def _write(path: str, text: str) -> None:
    with open(os.open(path, os.O_WRONLY | os.O_NOCTTY | os.O_NONBLOCK), "wb", buffering=0) as terminal:
        _, output_flags, *_ = termios.tcgetattr(terminal)
        # In raw mode, the terminal shows a login on a machine, which gets the message there.
        if output_flags & termios.OPOST:
            terminal.write(f"\r\n\r\nMessage from kubette: {text}\r\n".encode())
