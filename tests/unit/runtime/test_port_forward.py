"""What a port-forward does at its ends."""

import asyncio
import socket
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.runtime.streams import port_forward, spdy, wire


class Stream:
    def __init__(self) -> None:
        self.was_reset = False

    async def reset(self) -> None:
        self.was_reset = True


@pytest.mark.looptime
@pytest.mark.parametrize("joined", [False, True])
async def test_half_of_a_pair_is_given_up_and_a_joined_one_is_left_alone(joined: bool) -> None:
    stream: Any = Stream()
    waiting = {} if joined else {"1": stream}
    await port_forward._expire(waiting, "1", stream)
    assert stream.was_reset is not joined
    assert waiting == {}


class Messages:
    """A client's WebSocket: says nothing, hangs up when it is told the end."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []
        self._is_closed = asyncio.Event()

    async def __aiter__(self) -> AsyncIterator[bytes]:
        await self._is_closed.wait()
        for message in ():
            yield message

    async def send(self, data: bytes, **_: bool) -> None:
        self.sent.append(data)

    async def close(self) -> None:
        self._is_closed.set()


@pytest.mark.parametrize(
    ("protocol", "sent"),
    [
        ("v4.channel.k8s.io", [b"\0P\0", b"\1P\0", b"\0bye"]),
        ("v4.base64.channel.k8s.io", [b"0UAA=", b"1UAA=", b"0Ynll"]),
    ],
)
async def test_a_client_of_channels_is_told_when_the_last_connection_is_over(protocol: str, sent: list[bytes]) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"bye")
        writer.close()

    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    messages: Any = Messages()
    async with server:
        channels = wire.Channels(messages, protocol)
        await port_forward._forward_channels(channels, lambda _: asyncio.open_connection("127.0.0.1", port), (80,))
    assert messages.sent == sent


class Wire:
    """The bytes that a SPDY server sends to its client."""

    async def send(self, data: bytes) -> None:
        await asyncio.sleep(0)


@pytest.mark.parametrize("is_half_closed", [False, True])
async def test_the_pod_is_hung_up_on_when_the_client_resets_its_stream(is_half_closed: bool) -> None:
    transport: Any = Wire()
    server = wire.SpdyServer(transport)
    data = await server._handle(spdy.StreamOpened(1, finished=is_half_closed))
    error = await server._handle(spdy.StreamOpened(3))
    assert data is not None
    assert error is not None
    ours, pods = socket.socketpair()
    with pods:
        pods.sendall(b"an endless response")
        await server._handle(spdy.Reset(1))
        async with asyncio.timeout(60):
            await port_forward._forward_pair(server, data, error, 80, lambda _: asyncio.open_connection(sock=ours))
        await asyncio.sleep(0)
        with pytest.raises(ConnectionError):
            pods.sendall(b"that goes on")


@pytest.mark.looptime
async def test_a_pair_ends_soon_after_the_pod_although_the_client_keeps_its_stream_open() -> None:
    """The conformance suite reads the error stream to its end before it closes anything."""
    sent: list[bytes] = []

    async def send(frame: bytes) -> None:
        sent.append(frame)

    transport: Any = SimpleNamespace(send=send)
    server = wire.SpdyServer(transport)
    data: Any = await server._handle(spdy.StreamOpened(1))
    error: Any = await server._handle(spdy.StreamOpened(3))
    ours, pods = socket.socketpair()
    pods.close()
    async with asyncio.timeout(60):
        await port_forward._forward_pair(server, data, error, 80, lambda _: asyncio.open_connection(sock=ours))
    end_of_errors = bytes.fromhex("00000003 01000000")
    assert sent[-1] == end_of_errors
