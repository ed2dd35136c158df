"""Tells whether a process is the PID 1 of its namespace, whose end ends all other processes there."""

from pathlib import Path


def is_init(pid: int) -> bool:
    """Return whether the process sees itself as PID 1. Raises OSError if it is gone."""
    lines = Path(f"/proc/{pid}/status").read_bytes().splitlines()
    return any(line.startswith(b"NSpid:") and line.endswith(b"\t1") for line in lines)
