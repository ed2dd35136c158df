"""Prints what kubette's own commands say. The linter refuses `print` there, which would let anyone's text through."""

import os
import sys

from kubette.stdx.printable import printable


def print_out(*lines: str) -> None:
    """Print each argument as one line, unless it is `Printable` already."""
    print(printable(*lines), flush=True)


def print_err(*lines: str) -> None:
    """Like `print_out`, but to standard error."""
    print(printable(*lines), file=sys.stderr, flush=True)


def print_exact(text: str, end: str = "\n") -> None:
    """Print what a program reads, such as JSON or a script."""
    print(text, end=end, flush=True)


def print_path(path: str | os.PathLike[str]) -> None:
    """Print a path that is a command's whole result. As with `ls`, only a terminal gets escapes."""
    text = os.fspath(path)
    print_exact(printable(text) if sys.stdout.isatty() else text)
