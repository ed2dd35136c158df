"""A network of its own for each worker of a parallel run, so that the fixed ports of clusters do not meet."""

import contextlib
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import execnet
import pytest

from kubette.kernel import syscalls

NETWORK = "/proc/thread-self/ns/net"
# An ordinary user cannot leave a user namespace. So this worker of such a user stays in the computer's own network.
CONNECTED_WORKER = "gw0"
_sealed: set[str] = set()


def prepare_workers(workers: Sequence[execnet.XSpec]) -> None:
    """Let an ordinary user's workers start in networks of their own. Those of root call `own_network` themselves."""
    if os.geteuid() == 0:
        return
    launcher = [sys.executable, "-P", str(Path(__file__).with_name("user_network.py"))]
    # A host that forbids user namespaces runs no clusters either, so its workers can share one network.
    if subprocess.run([*launcher, "true"], capture_output=True, check=False).returncode != 0:
        return
    for worker in workers:
        if worker.id != CONNECTED_WORKER:
            worker.python = shlex.join([*launcher, sys.executable])


def own_network() -> None:
    """From here on this thread, and what it starts, has a loopback of its own.

    Without the right to that nothing changes.
    """
    try:
        syscalls.unshare(syscalls.CLONE_NEWNET)
    except OSError:
        return
    from pyroute2 import IPRoute

    with IPRoute() as network:
        network.link("set", index=1, state="up")


@contextlib.contextmanager
def sealed() -> Iterator[None]:
    """For the block this thread, and what it starts, is in a new network that has only a loopback.

    Without the right to that the test is skipped.
    """
    with open(NETWORK) as before:
        own_network()
        if os.path.samestat(os.fstat(before.fileno()), os.stat(NETWORK)):
            pytest.skip("needs the right to make a network namespace")
        name = os.readlink(NETWORK)
        _sealed.add(name)
        try:
            yield
        finally:
            _sealed.remove(name)
            syscalls.setns(before.fileno(), syscalls.CLONE_NEWNET)


def is_sealed() -> bool:
    return os.readlink(NETWORK) in _sealed


def outside() -> tuple[str, ...]:
    """What to put before a command that needs the network of the machine (an installation)."""
    if os.geteuid() != 0 or "PYTEST_XDIST_WORKER" not in os.environ:
        return ()
    return ("nsenter", f"--net=/proc/{os.getppid()}/ns/net", "--")
