"""Sends HTTP requests to a machine's own loopback, which works even while the machine is partitioned."""

import contextlib
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Mapping, Sequence

import aiohttp

from kubette.component_base.http import http_client
from kubette.stdx.ip_family import IPV4, IPV6
from kubette.tools.ui.machine_sockets import MachineSockets

TIMEOUT_S = 3.0
FAILURES = (aiohttp.ClientError, OSError, TimeoutError, ValueError)


class MachinePorts:
    """Reaches ports on the machines. `pids` returns the PID 1 of those that have power."""

    def __init__(self, sockets: MachineSockets, pids: Callable[[], Mapping[str, int]]) -> None:
        self._sockets = sockets
        self._pids = pids

    @contextlib.asynccontextmanager
    async def session(self, machine: str, tls: ssl.SSLContext | None = None) -> AsyncIterator[aiohttp.ClientSession]:
        """Open an HTTP session in a machine's network. A failed request raises one of FAILURES."""

        def make(address_info: Sequence[object]) -> socket.socket:
            if machine not in self._pids():
                raise OSError("the machine does not run")
            return self._sockets.make(self._pids()[machine], IPV6 if address_info[0] == IPV6.number else IPV4)

        async with http_client.session(TIMEOUT_S, tls, make, raise_for_status=True) as session:
            yield session
