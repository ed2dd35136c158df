"""Asks the user before something is lost."""

import sys


def agreed(question: str) -> bool:
    """Ask a question, and return whether the user agreed. The end of the input means no."""
    print(f"{question} [y/N]: ", end="", flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")
