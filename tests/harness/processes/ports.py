"""Ports that stay free until the test's server binds them.

The kernel gives the ports that `bind` to 0 finds to outgoing connections too: between a probe and the server's start,
another test's client may sit on one. So they are taken from below that range (`net.ipv4.ip_local_port_range`), in
turn. Each process claims a stretch of its own, because other test runs may share the network. They would find a port
free whose server has not started yet, or is restarting.
"""

import functools
import itertools
import os
import socket

_FIRST, _STRETCHES, _EACH = 14000, 16, 1000
_worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
# If all stretches are claimed, the processes that share one at least begin at different places.
_turns = itertools.count(os.getpid())


@functools.cache
def _stretch() -> int:
    """Claim a stretch by binding an abstract socket. Its name is unique in this network, and ends with the process."""
    with socket.socket(socket.AF_UNIX) as claim:
        for offset in range(_STRETCHES):
            stretch = (_worker + offset) % _STRETCHES
            try:
                claim.bind(f"\0kubette-test-ports-{stretch}")
            except OSError:
                continue
            claim.detach()
            return stretch
    return _worker % _STRETCHES


def free_port() -> int:
    """One of 127.0.0.1; not given to anybody else for the next thousand calls."""
    for _ in range(_EACH):
        port = _FIRST + _stretch() * _EACH + next(_turns) % _EACH
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            return port
    raise OSError("no free port")


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]
