"""Log lines in CoreDNS's form, such as `[INFO] plugin/reload: ...`. Guides tell people to look for these."""

import contextlib
import sys


def info(text: str) -> None:
    write(f"[INFO] {text}")


def warning(text: str) -> None:
    write(f"[WARNING] {text}")


def error(text: str) -> None:
    write(f"[ERROR] {text}")


def write(line: str) -> None:
    with contextlib.suppress(OSError):  # The server goes on when nobody reads its output.
        sys.stdout.write(f"{line}\n")
        sys.stdout.flush()
