"""A pod's sysctls: which ones its namespaces isolate, and how the launcher writes them."""

import contextlib
import os
from collections.abc import Iterator

from kubette.kernel import syscalls
from kubette.stdx import id_maps

_PING_GROUPS = "sys/net/ipv4/ping_group_range"
_OF_IPC = (
    "kernel.msgmax",
    "kernel.msgmnb",
    "kernel.msgmni",
    "kernel.sem",
    "kernel.shmall",
    "kernel.shmmax",
    "kernel.shmmni",
    "kernel.shm_rmid_forced",
)


def refusal(name: str, namespaces: dict[str, str | None]) -> str:
    """Return runc's reason why the sysctl would reach beyond the pod, or an empty string."""
    dotted = name.replace("/", ".")
    if dotted in _OF_IPC or dotted.startswith("fs.mqueue."):
        return "" if namespaces["ipc"] else f'sysctl "{name}" is not allowed in the hosts ipc namespace'
    if dotted.startswith("net."):
        return "" if namespaces["net"] else f'sysctl "{name}" not allowed in host network namespace'
    if dotted == "kernel.domainname" and namespaces["uts"]:
        return ""
    return f'sysctl "{name}" is not in a separate kernel namespace'


def write(name: str, value: str, proc: int | None = None) -> None:
    """Set a sysctl of the calling process's namespaces, through `proc` if it is given. Raises OSError."""
    path = "sys/" + name.replace(".", "/")
    if path == _PING_GROUPS and not id_maps.is_whole():
        value = _existing_groups(value)
    with _open_proc(path) if proc is None else contextlib.nullcontext(proc) as view:
        fd = os.open(path, os.O_WRONLY, dir_fd=view)
        try:
            os.write(fd, value.encode())
        finally:
            os.close(fd)


def writable_proc() -> contextlib.AbstractContextManager[int]:
    """Open a view of /proc for `write`, on behalf of a process that will have no right to open one."""
    return _open_proc("sys")


def _existing_groups(value: str) -> str:
    """Cut a range of groups down to those that exist here. The kernel refuses a range whose end is not mapped."""
    ends = value.split()
    if len(ends) != 2 or not all(end.isdecimal() for end in ends):
        return value
    lowest, highest = map(int, ends)
    if lowest > highest:
        return value
    return "{} {}".format(*id_maps.narrowed(lowest, highest, id_maps.read("gid_map")))


@contextlib.contextmanager
def _open_proc(path: str) -> Iterator[int]:
    """Open a view of /proc in which `path` can be written."""
    if os.statvfs(f"/proc/{path}").f_flag & os.ST_RDONLY:
        # A machine protects the host's settings by a read-only mount on /proc/sys. This view lacks it.
        proc = syscalls.clone_tree("/proc", recursive=False)
    else:
        proc = os.open("/proc", os.O_PATH)
    try:
        yield proc
    finally:
        os.close(proc)
