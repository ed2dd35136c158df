"""Enters the `namespaces` of a launch specification. Each is `None` for the machine's, `new`, or a path."""

import os

from kubette.runtime import syscalls

_KINDS = {
    "net": syscalls.CLONE_NEWNET,
    "ipc": syscalls.CLONE_NEWIPC,
    "uts": syscalls.CLONE_NEWUTS,
    "pid": syscalls.CLONE_NEWPID,
}


def join(namespaces: dict[str, str | None]) -> None:
    """Join those that are given by a path."""
    for name, kind in _KINDS.items():
        where = namespaces[name]
        if where is not None and where != "new":
            fd = os.open(where, os.O_RDONLY | os.O_CLOEXEC)
            syscalls.setns(fd, kind)
            os.close(fd)


def create(namespaces: dict[str, str | None]) -> None:
    fresh = sum(kind for name, kind in _KINDS.items() if namespaces[name] == "new")
    if fresh:
        syscalls.unshare(fresh)
