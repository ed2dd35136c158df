"""How the userspace mode passes on the end of a TCP connection."""

import asyncio
import socket

import pytest

from harness import stream_ends
from harness.ports import free_port
from kubette.component_base.run import run_loop
from kubette.kube_proxy import userspace
from kubette.kube_proxy.change_tracker import Endpoint
from kubette.stdx.tasks import Scope


@pytest.mark.parametrize("breaker", [0, 1], ids=["client", "endpoint"])
def test_a_reset_reaches_the_other_end_as_a_reset(breaker: int) -> None:
    port = free_port()

    def talk(endpoint: socket.socket) -> None:
        with socket.create_connection(("127.0.0.1", port), 60) as client, endpoint.accept()[0] as server:
            server.settimeout(60)
            client.sendall(b"?")
            assert server.recv(1) == b"?"
            ends = [client, server]
            stream_ends.reset(ends.pop(breaker))
            with pytest.raises(ConnectionResetError):
                ends[0].recv(1)

    async def story(endpoint: socket.socket) -> None:
        target = userspace._Target(userspace._PodNetwork())
        target.wanted = userspace._Wanted((Endpoint(*endpoint.getsockname()),))
        async with Scope() as scope:
            listener = userspace._TcpListener(target, scope)
            await listener.start("127.0.0.1", port)
            await asyncio.to_thread(talk, endpoint)
            listener.close()

    with socket.create_server(("127.0.0.1", 0)) as endpoint:
        run_loop(story(endpoint))
