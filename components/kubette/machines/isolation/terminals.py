"""Connects this process's terminal with one that a program on a machine controls."""

import fcntl
import os
import select
import signal
import sys
import termios
import tty

_COPY_BYTES = 1 << 16
_LAST_OUTPUT_S = 0.1


def relay(master: int, until: int | None = None) -> None:
    """Copy both ways until the other terminal is closed or the descriptor `until` is readable. Then close `master`."""
    _copy_size(master)
    signal.signal(signal.SIGWINCH, lambda *_: _copy_size(master))
    saved = termios.tcgetattr(0)
    tty.setraw(0, termios.TCSADRAIN)  # what was typed ahead is kept, as ssh does
    try:
        _pump(master, until)
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, saved)
    os.close(master)


def _copy_size(master: int) -> None:
    try:
        fcntl.ioctl(master, termios.TIOCSWINSZ, fcntl.ioctl(1, termios.TIOCGWINSZ, b"\0" * 8))
    except OSError:
        return


def _pump(master: int, until: int | None) -> None:
    sources = [0, master] if until is None else [0, master, until]
    while True:
        readable, _, _ = select.select(sources, [], [])
        if until in readable and not select.select([master], [], [], _LAST_OUTPUT_S)[0]:
            return
        if master in readable:
            try:
                data = os.read(master, _COPY_BYTES)
            except OSError:  # EIO: the last process with the terminal open has gone
                return
            if not data:
                return
            sys.stdout.flush()
            os.write(1, data)
        if 0 in readable:
            data = os.read(0, _COPY_BYTES)
            if data:
                os.write(master, data)
            else:
                sources.remove(0)
