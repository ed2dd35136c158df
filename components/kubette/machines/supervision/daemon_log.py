"""The log file of a daemon that must also start on a full disk."""

import contextlib
import os
from pathlib import Path

from kubette.machines.supervision import machine


def redirect(path: Path) -> None:
    """Send this process's output to the file, or nowhere if the file cannot be opened."""
    # Lines that the parent could not write are still in the buffers, and flushing them to its log would fail again.
    null = os.open(os.devnull, os.O_WRONLY)
    os.dup2(null, 1)
    os.dup2(null, 2)
    machine.redirect_output(null)
    with contextlib.suppress(OSError):
        machine.redirect_output(machine.open_log(path))
