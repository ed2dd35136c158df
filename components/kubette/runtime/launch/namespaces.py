"""Enters the `namespaces` of a launch specification. Each is `None` for the machine's, `new`, or a path."""

import os

from kubette.kernel import syscalls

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
            syscalls.enter_namespace(where, kind)


def open_own() -> dict[str, str | None]:
    """Return the paths by which this process can `join` its present namespaces again. They are closed at an exec."""
    return {name: f"/proc/self/fd/{os.open(f'/proc/self/ns/{name}', os.O_RDONLY)}" for name in _KINDS}


def create(namespaces: dict[str, str | None]) -> None:
    fresh = sum(kind for name, kind in _KINDS.items() if namespaces[name] == "new")
    if fresh:
        syscalls.unshare(fresh)
