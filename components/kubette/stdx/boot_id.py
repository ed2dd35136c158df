"""Reads the ID that distinguishes one boot of a machine from the next.

The kernel's boot ID is the host's and stays the same when a machine reboots, so a machine has its own in /run.
"""

from pathlib import Path

OF_MACHINE = "/run/kubette-boot-id"
OF_KERNEL = "/proc/sys/kernel/random/boot_id"


def read(paths: tuple[str, ...] = (OF_MACHINE, OF_KERNEL)) -> str:
    """Return the UUID in the first of the files that can be read, or an empty string."""
    for path in paths:
        try:
            return Path(path).read_text().strip()
        except OSError:
            continue
    return ""
