"""Reads the mount table of a process. Its paths are decoded as `os.listdir` decodes names."""

import os

from kubette.kernel import mount_entries


def text(process: str = "/proc/self") -> str:
    """Return the table of the process that has this directory. Raises OSError, also if the process has ended."""
    with open(f"{process}/mountinfo", "rb", buffering=0) as table:
        return os.fsdecode(table.readall())


def read(process: str = "/proc/self") -> list[mount_entries.Entry]:
    """Return a process's mounts in the order in which they were made. Raises OSError."""
    return list(mount_entries.parse(text(process)))


def text_if_alive(process: str) -> str:
    """Return the table of a process that may end at any time. It is empty if the process has ended."""
    try:
        return text(process)
    except OSError:
        return ""
