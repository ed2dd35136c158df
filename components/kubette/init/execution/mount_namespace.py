"""Remembers the mount namespace of a unit's main process, for as long as its number means that namespace.

The kernel gives the number of an ended namespace to the next new one. A unit that went by the number alone would take
another container's processes for its own, and kill them.
"""

import contextlib
import os
from pathlib import Path


class MountNamespace:
    """The mount namespace of a process. It must be closed."""

    def __init__(self, pid: int) -> None:
        self._path = f"/proc/{pid}/ns/mnt"
        self._fd: int | None = None
        with contextlib.suppress(OSError):  # The process may have ended already.
            # Whoever holds a namespace last must wait for its unmounts. So init holds it only if other processes can
            # outlive this one.
            if not _is_init(pid):
                self._fd = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC)
        self._first_number = self._read_number()

    def number(self) -> int:
        """Return the number of the namespace, or 0 if another namespace may have that number by now."""
        return self._first_number if self._read_number() == self._first_number else 0

    def close(self) -> None:
        if self._fd is not None:
            os.close(self._fd)

    def _read_number(self) -> int:
        try:
            return os.stat(self._path if self._fd is None else self._fd).st_ino
        except OSError:
            return 0


def _is_init(pid: int) -> bool:
    """Return whether the process sees itself as PID 1. Raises OSError if it is gone."""
    lines = Path(f"/proc/{pid}/status").read_bytes().splitlines()
    return any(line.startswith(b"NSpid:") and line.endswith(b"\t1") for line in lines)
