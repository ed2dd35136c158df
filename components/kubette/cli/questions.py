"""Asks the user before something is lost."""

import sys

from kubette.stdx.printable import printable
from kubette.stdx.terminal import print_exact


def agreed(question: str) -> bool:
    """Ask a question, and return whether the user agreed. The end of the input means no."""
    print_exact(printable(f"{question} [y/N]: "), end="")
    return sys.stdin.readline().strip().lower() in ("y", "yes")
