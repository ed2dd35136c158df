"""Replaces a command's own process with the program that it was asked to run."""

import os
import signal
from collections.abc import Sequence
from typing import NoReturn


def execute(command: Sequence[str]) -> NoReturn:
    """Search the PATH and execute the command. Raises OSError."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the program would inherit that.
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], list(command))
