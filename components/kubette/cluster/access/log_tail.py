"""Reads the end of a log on the host."""

from pathlib import Path

TAIL_LINES = 20


def tail(path: Path, lines: int = TAIL_LINES) -> list[str]:
    """Return the last lines of a log, as far as it exists."""
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - (64 << 10)))
            return file.read().decode(errors="replace").splitlines()[-lines:]
    except OSError:
        return []
