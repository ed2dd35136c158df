"""How the userspace mode passes on the end of a TCP connection, and the datagrams of a UDP flow."""

import asyncio
import socket

import pytest

from harness.faults import stream_ends
from harness.processes.eventually import eventually_async
from harness.processes.ports import free_port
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


def test_datagrams_that_arrive_together_share_one_flow() -> None:
    """A resolver sends its queries for A and AAAA like this."""
    address = ("127.0.0.1", free_port())

    async def story(client: socket.socket, endpoint: socket.socket) -> None:
        target = userspace._Target(userspace._PodNetwork())
        target.wanted = userspace._Wanted((Endpoint(*endpoint.getsockname()),))
        listener = userspace._UdpListener(target)
        await listener.start(*address)
        client.sendto(b"A", address)
        client.sendto(b"AAAA", address)
        _, source = await asyncio.to_thread(endpoint.recvfrom, 9)
        assert await asyncio.to_thread(endpoint.recvfrom, 9) == (b"AAAA", source)
        endpoint.sendto(b"response", source)
        assert await asyncio.to_thread(client.recvfrom, 9) == (b"response", address)
        listener.close()
        # A deleted Service frees its port.
        with socket.socket(type=socket.SOCK_DGRAM) as successor:
            await eventually_async(lambda: successor.bind(address), lambda _: True, timeout_s=10)

    with socket.socket(type=socket.SOCK_DGRAM) as client, socket.socket(type=socket.SOCK_DGRAM) as endpoint:
        endpoint.bind(("127.0.0.1", 0))
        endpoint.settimeout(60)
        client.settimeout(60)
        run_loop(story(client, endpoint))
