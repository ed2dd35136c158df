"""Progress as kind shows it: one line for each phase, with its time."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TextIO

from kubette.stdx.printable import prefixed, printable

_TERMINAL_PERIOD_S = 0.1
_LOG_PERIOD_S = 2.0


class Progress:
    """Prints to `out`; on a terminal the running phase is shown too."""

    def __init__(self, out: TextIO | None = None) -> None:
        self._out = out or sys.stderr
        self._is_terminal = self._out.isatty()
        self._title = ""
        self._shown_at = 0.0

    def say(self, *lines: str) -> None:
        """Print each argument as one line, unless it is `Printable` already."""
        print(printable(*lines), file=self._out, flush=True)

    def warn(self, text: str) -> None:
        self.say(prefixed("warning: ", text))

    def advance(self, amount: str) -> None:
        """Show how far the running phase has come. A terminal's line is rewritten, and a log gets a line at times."""
        now = time.monotonic()
        if now - self._shown_at < (_TERMINAL_PERIOD_S if self._is_terminal else _LOG_PERIOD_S):
            return
        self._shown_at = now
        line = f" • {self._title} … {printable(amount)}"
        print(f"\r\x1b[K{line}" if self._is_terminal else f"{line}\n", end="", file=self._out, flush=True)

    @contextmanager
    def phase(self, title: str) -> Iterator[None]:
        """Show the block as ` ✓ title  1.2s`, or as ` ✗ …` if it raises."""
        title = printable(title)
        if self._is_terminal:
            print(f" • {title} …", end="", file=self._out, flush=True)
        started = time.monotonic()
        self._title = title
        self._shown_at = started
        mark = "✗"
        try:
            yield
            mark = "✓"
        finally:
            clear = "\r\x1b[K" if self._is_terminal else ""
            print(f"{clear} {mark} {title}  {time.monotonic() - started:.1f}s", file=self._out, flush=True)
