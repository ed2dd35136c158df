"""Asks the user before something is lost."""

import sys


def agreed(question: str) -> bool:
    """The end of the input is a no."""
    print(f"{question} [y/N]: ", end="", flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")
