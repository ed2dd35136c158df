"""Makes a process wait in its first write to a pipe or a terminal.

It is not enough to stop reading, because the kernel buffers a short output and lets the writer exit. Each function must
be called before the process starts, and returns the function that lets it go on.
"""

import contextlib
import fcntl
import os
import termios
from collections.abc import Callable


def block_pipe(read_end: int, write_end: int) -> Callable[[], None]:
    """Fill an empty pipe. Nobody else may read it until it is unblocked."""
    capacity = fcntl.fcntl(write_end, fcntl.F_GETPIPE_SZ)
    filled = os.write(write_end, bytes(capacity))

    def unblock() -> None:
        os.read(read_end, filled)

    return unblock


def block_terminal(slave: int) -> Callable[[], None]:
    """Suspend a terminal's output, much as Ctrl-S does."""
    kept = os.dup(slave)  # The master side cannot resume it.
    termios.tcflow(kept, termios.TCOOFF)

    def unblock() -> None:
        with contextlib.suppress(termios.error):  # The process may have hung the terminal up.
            termios.tcflow(kept, termios.TCOON)
        os.close(kept)

    return unblock
