"""Runs a command of an ordinary user in a network of its own: `python user_network.py COMMAND…`.

Only a user namespace gives the right to make a network, and a worker of pytest-xdist has threads and cannot enter one.
So this script starts the worker. The user keeps its number there, and so do its subordinate IDs.

Two things differ from the host. Files of other users, such as root, appear to be nobody's. And because that disables
the set-user-ID bit of `newuidmap`, every process inherits the two capabilities which that program needs. They reach
only the user's own subordinate IDs.
"""

import os
import subprocess
import sys
from pathlib import Path

from pyroute2 import IPRoute

from kubette.kernel import syscalls
from kubette.machines.isolation import namespaces

_CAP_SETGID = 6
_CAP_SETUID = 7
_PR_CAP_AMBIENT = 47
_PR_CAP_AMBIENT_RAISE = 2


def _enter() -> None:
    uid = os.geteuid()
    gid = os.getegid()
    ranges = namespaces.subordinate_ranges(uid)
    if ranges is None:
        namespaces.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNET)
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{uid} {uid} 1")
        Path("/proc/self/gid_map").write_text(f"{gid} {gid} 1")
    else:
        # Only a process outside the namespace may map several IDs. This one waits until its input is closed.
        users = _mapping("newuidmap", uid, *ranges[0])
        groups = _mapping("newgidmap", gid, *ranges[1])
        with subprocess.Popen(["sh", "-c", f"read go; {users} && {groups}"], stdin=subprocess.PIPE) as mapper:
            namespaces.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNET)
        assert mapper.returncode == 0, "the subordinate IDs could not be mapped"
        _keep_over_exec(_CAP_SETUID, _CAP_SETGID)
    with IPRoute() as network:
        network.link("set", index=1, state="up")


def _mapping(program: str, own: int, start: int, count: int) -> str:
    return f"{program} {os.getpid()} {own} {own} 1 {start} {start} {count}"


def _keep_over_exec(*capabilities: int) -> None:
    """Make capabilities ambient, for which they must first be inheritable (capabilities(7))."""
    status = Path("/proc/self/status").read_text()
    held = int(status.partition("CapPrm:")[2].split()[0], 16)
    syscalls.set_capabilities(held, held, inheritable=sum(1 << capability for capability in capabilities))
    for capability in capabilities:
        syscalls.prctl(_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, capability)


if __name__ == "__main__":
    _enter()
    os.execvp(sys.argv[1], sys.argv[1:])
