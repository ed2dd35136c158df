"""The server's end of a SPDY connection: nothing that a client sent is lost, however slowly it is read."""

import asyncio
import struct
from collections.abc import AsyncIterator

from kubette.runtime.streams import wire
from unit.runtime.test_spdy import Client


class Wire:
    """A client's connection: its bytes are here already, what is sent to it is dropped."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for at in range(0, len(self._data), 4096):
            yield self._data[at : at + 4096]

    async def send(self, data: bytes) -> None:
        pass


def data(stream: int, payload: bytes, finished: bool = False) -> bytes:
    return struct.pack("!II", stream, finished << 24 | len(payload)) + payload


async def test_an_upload_that_ends_before_it_is_read_arrives_whole() -> None:
    frames = [bytes([n % 256]) * 100 for n in range(3 * wire.SpdyStream.FRAMES_MAX)]
    sent = (
        Client().open(1, {"streamtype": "stdin"})
        + b"".join(data(1, frame) for frame in frames)
        + data(1, b"", finished=True)
    )
    server = aiter(wire.SpdyServer(Wire(sent)))
    stream = await anext(server)
    reading = asyncio.ensure_future(anext(server, None))
    received = [piece async for piece in stream]
    assert received == frames
    assert await reading is None


async def test_a_stream_that_nobody_reads_holds_up_no_other() -> None:
    client = Client()
    sent = (
        client.open(1, {"port": "80"})
        + data(1, b"x") * (2 * wire.SpdyStream.FRAMES_MAX)
        + client.open(3, {"port": "81"})
    )
    connection = wire.SpdyServer(Wire(sent))
    server = aiter(connection)
    first = await anext(server)
    second = asyncio.ensure_future(anext(server))
    await asyncio.sleep(0)
    connection.forget(first)
    assert (await second).headers == {"port": "81"}
