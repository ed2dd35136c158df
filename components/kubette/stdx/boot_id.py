"""Reads the ID that distinguishes one boot of a machine from the next, and shows it in /proc.

The kernel has one boot ID for all namespaces. So a machine keeps its own in /run, and that file is mounted over the
kernel's in the /proc of the machine and of each container.
"""

import contextlib
import os
from pathlib import Path

OF_MACHINE = "/run/kubette-boot-id"
OF_HOST = "/run/kubette-host-boot-id"  # on a machine
OF_KERNEL = "/proc/sys/kernel/random/boot_id"
_UNCOVERED_PROC = "/proc/tty/ldisc"  # The kernel leaves this directory empty.


def read(paths: tuple[str, ...] = (OF_MACHINE, OF_KERNEL)) -> str:
    """Return the UUID in the first of the files that can be read, or an empty string."""
    for path in paths:
        try:
            return Path(path).read_text().strip()
        except OSError:
            continue
    return ""


def of_host() -> str:
    """Return the host's boot ID, even on a machine."""
    return read((OF_HOST, OF_KERNEL))


def show_in_proc(root: str, allows_nesting: bool) -> None:
    """Mount the machine's boot ID in the new /proc below `root`. Outside a machine, this does nothing.

    A nested user namespace may mount a /proc only while there is one of which nothing is covered. `allows_nesting`
    mounts such a second one, so it must be false where other parts of /proc are covered for protection.
    """
    from kubette.kernel import syscalls

    if not os.path.exists(OF_MACHINE):
        return
    if allows_nesting:
        with contextlib.suppress(OSError):  # The host itself allows no further /proc.
            flags = syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC
            syscalls.mount("proc", root + _UNCOVERED_PROC, "proc", flags)
    syscalls.bind(OF_MACHINE, root + OF_KERNEL, readonly=True)
