"""A network of its own for each worker of a parallel run, so that the fixed ports of clusters do not meet."""

import contextlib
import ctypes
import os
from collections.abc import Iterator

import pytest

CLONE_NEWNET = 0x40000000
NETWORK = "/proc/thread-self/ns/net"
_sealed: set[str] = set()


def own_network() -> None:
    """From here on this thread, and what it starts, has a loopback of its own.

    Without the right to that nothing changes.
    """
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) == 0:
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
            assert ctypes.CDLL(None).setns(before.fileno(), CLONE_NEWNET) == 0


def is_sealed() -> bool:
    return os.readlink(NETWORK) in _sealed


def outside() -> tuple[str, ...]:
    """What to put before a command that needs the network of the machine (an installation)."""
    return ("nsenter", f"--net=/proc/{os.getppid()}/ns/net", "--") if "PYTEST_XDIST_WORKER" in os.environ else ()
