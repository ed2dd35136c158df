"""A program whose descendants leave its process group, its session, its environment and their parents."""

from pathlib import Path

import psutil

from harness.processes.eventually import eventually

_CHILD = """sh -c 'trap "" TERM HUP; echo $$ >> "$0"; exec sleep 600' "$0" </dev/null >/dev/null 2>&1"""
_WAYS = ("{} &", "timeout 600 {} &", "setsid {} &", "(env -i setsid {} &)")


def command(pids: Path, then: str = "exec sleep 600") -> list[str]:
    """Return the program. It goes on with `then` when all its descendants have written their IDs to `pids`."""
    waiting = f'until [ $(wc -l < "$0") = {len(_WAYS)} ]; do sleep 0.02; done; mv "$0" "$1"'
    lines = [': > "$0"', *(way.format(_CHILD) for way in _WAYS), waiting, then]
    return ["sh", "-c", "\n".join(lines), f"{pids}.part", str(pids)]


def descendants(pids: Path) -> list[int]:
    """Wait for the descendants of the program's next start."""
    eventually(pids.exists)
    found = [int(word) for word in pids.read_text().split()]
    pids.unlink()
    return found


def living(pids: list[int]) -> list[int]:
    return list(filter(psutil.pid_exists, pids))
