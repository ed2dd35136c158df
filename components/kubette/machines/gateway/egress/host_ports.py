"""Forwards ports of the switch's address to the host's loopback, for `kubette up --host-ports`."""

import contextlib
import socket

from kubette.machines import spec
from kubette.machines.gateway.egress import sockets
from kubette.stdx import tasks
from kubette.stdx.ready import readable


async def serve(port: int, host: sockets.Host, address: str = spec.SWITCH_ADDRESS) -> None:
    """Forward one port's TCP and UDP until cancelled."""
    called = (address, port)
    target = ("127.0.0.1", port)

    async def forward(inside: socket.socket) -> None:
        with await host.connect(socket.SOCK_STREAM, target) as outside:
            await sockets.splice(inside, outside)

    with sockets.bound(socket.SOCK_STREAM, called) as listener, sockets.bound(socket.SOCK_DGRAM, called) as datagrams:
        async with tasks.Scope() as scope:
            scope.start(sockets.accept_each(listener, forward))
            flows = sockets.Flows(host, scope)
            while True:
                await readable(datagrams)
                with contextlib.suppress(BlockingIOError):
                    data, client = datagrams.recvfrom(sockets.CHUNK_BYTES)
                    await flows.send(data, client, called, target)
