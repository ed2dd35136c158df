"""Makes those parts of /proc and /sys read-only through which root would change the whole kernel."""

import os
from collections.abc import Iterable

from kubette.kernel import syscalls

_OF_NETWORK = ("net",)
_OF_IPC = (
    "fs/mqueue", "kernel/msgmax", "kernel/msgmnb", "kernel/msgmni", "kernel/sem", "kernel/shm_rmid_forced",
    "kernel/shmall", "kernel/shmmax", "kernel/shmmni",
)  # fmt: skip
_OF_OTHER_NAMESPACES = ("kernel/domainname", "kernel/hostname", "kernel/ns_last_pid")
_HARDWARE = ("acpi", "bus", "fs", "irq", "mtrr", "scsi")


def protect_on_machine() -> None:
    """Protect the /proc of a machine. Its /sys is read-only from the start."""
    _protect("/proc/sys", but=_OF_NETWORK)
    for name in _HARDWARE:
        _protect(f"/proc/{name}")
    if os.path.exists("/proc/sysrq-trigger"):
        syscalls.bind("/dev/null", "/proc/sysrq-trigger")
    _hide_hosts_log("")


def protect_in_container(root: str) -> None:
    """Protect the /proc and /sys of a privileged container. The settings of its own namespaces stay writable."""
    # A volume may show the machine's /proc here, which is protected already.
    if _is_writable(f"{root}/proc/sys"):
        _protect(f"{root}/proc/sys", but=(*_OF_NETWORK, *_OF_IPC, *_OF_OTHER_NAMESPACES))
        for name in (*_HARDWARE, "sysrq-trigger"):
            _protect(f"{root}/proc/{name}")
        _hide_hosts_log(root)
    _protect(f"{root}/sys", but=["devices/virtual/net"])


def _hide_hosts_log(root: str) -> None:
    """Cover /proc/kmsg. Its reader, such as rsyslog, would take the records away from the host's."""
    if os.path.exists(f"{root}/proc/kmsg"):
        syscalls.bind("/dev/null", f"{root}/proc/kmsg")


def _is_writable(path: str) -> bool:
    return os.path.exists(path) and not os.statvfs(path).f_flag & os.ST_RDONLY


def _protect(path: str, but: Iterable[str] = ()) -> None:
    if not _is_writable(path):
        return
    # Only a mount of its own can have its own flags.
    if not os.path.ismount(path):
        syscalls.bind(path, path)
    for name in but:
        if os.path.exists(exception := f"{path}/{name}"):
            syscalls.bind(exception, exception)
    syscalls.remount_readonly(path)
