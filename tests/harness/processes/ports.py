"""Ports that stay free until the test's server binds them.

The kernel gives the ports that `bind` to 0 finds to outgoing connections too: between a probe and the server's start,
another test's client may sit on one. So they are taken from below that range (`net.ipv4.ip_local_port_range`), each
worker of a test run from a stretch of its own, in turn.
"""

import itertools
import os
import socket

_FIRST, _WORKERS, _EACH = 14000, 16, 1000
_worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")) % _WORKERS
# Two runs side by side begin at different places.
_turns = itertools.count(os.getpid())


def free_port() -> int:
    """One of 127.0.0.1; not given to anybody else for the next thousand calls."""
    for _ in range(_EACH):
        port = _FIRST + _worker * _EACH + next(_turns) % _EACH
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
