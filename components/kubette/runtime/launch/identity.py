"""A container's process becomes its user, with its groups and capabilities: the last step before its program."""

import contextlib
import os
from typing import TYPE_CHECKING

from kubette.kernel import syscalls
from kubette.runtime.launch import capabilities
from kubette.runtime.user_namespaces import membership
from kubette.stdx import id_maps

if TYPE_CHECKING:
    from kubette.runtime.launch import specs

PAUSE_ID = 65535


def become(process: "specs.Process") -> None:
    """Take on the process's user. An unmapped ID becomes the nearest mapped one, as in images. Raises OSError."""
    wanted = int(process["user"]), process["gid"] or 0
    uid = id_maps.nearest(wanted[0])
    gid = id_maps.nearest(wanted[1], "gid_map")
    kept = capabilities.mask(process["capabilities"])
    _bound(kept)
    if uid:
        membership.give_streams(uid)
    with contextlib.suppress(PermissionError):  # a user namespace of one id forbids it
        os.setgroups([id_maps.nearest(group, "gid_map") for group in process["groups"]])
    os.setgid(gid)
    syscalls.prctl(syscalls.PR_SET_KEEPCAPS, 1)  # Otherwise setuid would clear the permitted capabilities.
    os.setuid(uid)
    syscalls.prctl(syscalls.PR_SET_KEEPCAPS, 0)
    if wanted[0] and wanted != (uid, gid):
        _appear_as(*wanted)
        _bound(kept)  # a new user namespace begins with every capability
    # Any user keeps the capabilities until the exec, as under runc. With no_new_privs the kernel grants
    # a program only those of its file capabilities that the process had before.
    present = _permitted() & kept
    syscalls.set_capabilities(present, present, 0)
    if process["no_new_privs"]:
        syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)


def create_files_as(uid: int, gid: int) -> None:
    """Make new files belong to another user, while this process keeps its capabilities."""
    permitted = _permitted()
    syscalls.set_file_system_ids(uid, gid)
    syscalls.set_capabilities(permitted, permitted, 0)


def pause_user() -> int:
    """Return the user of upstream's pause image if that ID is mapped, and otherwise root."""
    return PAUSE_ID if id_maps.is_mapped(PAUSE_ID) and id_maps.is_mapped(PAUSE_ID, "gid_map") else 0


def become_pause(user: int) -> None:
    """Change to the user, and make sure that the next program has no capabilities."""
    _bound(0)
    if user:
        os.setgroups([user])
        os.setgid(user)
        os.setuid(user)


def drop_as_exec_would() -> None:
    """Drop the capabilities that an exec would, for a warm start. Root keeps its bounding set, and others nothing."""
    kept = 0 if os.getuid() else _permitted() & _capability_set(b"CapBnd:")
    syscalls.set_capabilities(kept, kept, 0)


def _bound(kept: int) -> None:
    for number in range(len(capabilities.NAMES)):
        if not kept >> number & 1:
            with contextlib.suppress(OSError):  # a capability this kernel does not have
                syscalls.prctl(syscalls.PR_CAPBSET_DROP, number)


def _appear_as(uid: int, gid: int) -> None:
    """Enter a user namespace in which this process's user has another number."""
    maps = {"setgroups": "deny", "uid_map": f"{uid} {os.getuid()} 1", "gid_map": f"{gid} {os.getgid()} 1"}
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 1)  # after a change of user its files in /proc are root's
    syscalls.unshare(syscalls.CLONE_NEWUSER)
    for name, text in maps.items():
        with open(f"/proc/self/{name}", "w") as file:
            file.write(text)


def _permitted() -> int:
    return _capability_set(b"CapPrm:")


def _capability_set(label: bytes) -> int:
    with open("/proc/thread-self/status", "rb") as status:
        return next((int(line.split()[1], 16) for line in status if line.startswith(label)), 0)
