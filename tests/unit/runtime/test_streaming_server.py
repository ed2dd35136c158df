"""Exec, attach and port-forward through the whole streaming server, over SPDY and over WebSockets."""

import asyncio
import collections
import contextlib
import json
import socket
import struct

import aiohttp
import pytest

from kubette.runtime.crictl.client import Failure
from kubette.runtime.crictl.streams import PortPair
from kubette.runtime.errors import CriError
from kubette.runtime.streams import spdy, streaming
from kubette.runtime.streams.sessions import Command
from unit.runtime.test_spdy import Client

pytestmark = pytest.mark.timeout(60)

V5 = "v5.channel.k8s.io"
EXEC = streaming.ExecTicket("c", Command(["cat"], stdin=True))
FORWARD = streaming.PortForwardTicket("p", (81, 80))
REFUSED = b"error forwarding port 81 to pod p, uid : refused"


class Echo:
    """A process that copies its input, reports new sizes as errors, and exits with 3 when its input ends."""

    def __init__(self, ends_with_input):
        self.ends_with_input = ends_with_input
        self._chunks = asyncio.Queue()

    async def output(self):
        while chunk := await self._chunks.get():
            yield chunk

    async def write(self, data):
        self._chunks.put_nowait(("stdout", data))

    async def resize(self, width, height):
        self._chunks.put_nowait(("stderr", b"%dx%d" % (width, height)))

    async def close_input(self):
        self._chunks.put_nowait(("stdout", b"."))
        self._chunks.put_nowait(None)

    async def wait(self):
        return 3


class Node(streaming.Backend):
    """The server's backend and clock. Only port 80 is open, and `accepted` has the pod's end of each connection."""

    def __init__(self):
        self.now = 0.0
        self.accepted = asyncio.Queue()
        self.server = streaming.Server(self, self)

    def monotonic(self):
        return self.now

    def session(self, ticket):
        return contextlib.nullcontext(Echo(isinstance(ticket, streaming.AttachTicket)))

    async def dial(self, sandbox_id, port):
        if port != 80:
            raise OSError("refused")
        ours, pods = socket.socketpair()
        self.accepted.put_nowait(await asyncio.open_connection(sock=pods))
        return await asyncio.open_connection(sock=ours)


class Spdy:
    """A client's connection. `received` has the data of each stream, and `events` all that has arrived."""

    def __init__(self, read, write):
        self.received = collections.defaultdict(bytes)
        self.events = []
        self._read = read
        self._write = write
        self._client = Client()
        self._codec = spdy.Connection()

    async def open(self, stream, kind, **headers):
        await self._write(self._client.open(stream, {"streamtype": kind, **headers}))

    async def send(self, stream, data, finished=False):
        await self._write(self._codec.data(stream, data, finished))

    async def ping(self):
        frame = struct.pack("!HHII", 0x8003, 6, 4, 1)
        await self._write(frame)
        await self.expect(spdy.Ping(frame))

    async def expect(self, *events):
        while any(event not in self.events for event in events):
            data = await asyncio.wait_for(self._read(), 30)
            assert data, self.events
            for event in self._codec.feed(data):
                self.events.append(event)
                if isinstance(event, spdy.Data) and event.data:
                    self.received[event.stream] += event.data

    async def expect_ends(self, *streams):
        await self.expect(*(spdy.Data(stream, b"", True) for stream in streams))


@pytest.fixture
async def node():
    made = Node()
    async with made.server.serving():
        yield made


@contextlib.asynccontextmanager
async def websocket(node, ticket, *protocols):
    async with (
        aiohttp.ClientSession() as http,
        http.ws_connect(node.server.url("x", ticket), protocols=protocols) as ws,
    ):
        yield ws


@contextlib.asynccontextmanager
async def plain(node, ticket, protocol):
    reader, writer = await asyncio.open_connection("127.0.0.1", node.server.port)

    async def write(data):
        writer.write(data)

    with contextlib.closing(writer):
        version = f"X-Stream-Protocol-Version: {protocol}\r\n"
        headers = f"Host: a\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n{version}"
        writer.write(f"POST {node.server.url('x', ticket)} HTTP/1.1\r\n{headers}\r\n".encode())
        assert version.encode() in await reader.readuntil(b"\r\n\r\n")
        yield Spdy(lambda: reader.read(4096), write)


@contextlib.asynccontextmanager
async def tunnelled(node, ticket, protocol):
    async with websocket(node, ticket, "v4.channel.k8s.io", f"SPDY/3.1+{protocol}") as ws:
        yield Spdy(ws.receive_bytes, ws.send_bytes)


async def test_an_exec_over_spdy_carries_input_sizes_output_and_the_exit_code(node):
    async with plain(node, streaming.ExecTicket("c", Command(["cat"], tty=True, stdin=True)), V5) as client:
        for stream, kind in {1: "error", 3: "stdin", 5: "stdout", 7: "stderr", 9: "resize"}.items():
            await client.open(stream, kind)
        await client.send(9, b'{"Width":80,"Height":65535}', finished=True)
        await client.expect(spdy.Data(7, b"80x65535"))
        await client.ping()
        await client.send(3, b"hello", finished=True)
        await client.expect_ends(1, 5, 7)
    assert client.received[5] == b"hello."
    assert json.loads(client.received[1])["details"] == {"causes": [{"reason": "ExitCode", "message": "3"}]}


async def test_an_old_client_opens_no_stream_for_sizes_and_gets_its_error_as_text(node):
    command = Command(["cat"], tty=True, stdin=True, stdout=False, stderr=False)
    async with plain(node, streaming.ExecTicket("c", command), "v2.channel.k8s.io") as client:
        await client.open(1, "error")
        await client.open(3, "stdin")
        await client.send(3, b"unheard", finished=True)
        await client.expect_ends(1)
    assert client.received.keys() == {1}
    assert client.received[1].endswith(b"error executing command [cat], exit code 3")


@pytest.mark.parametrize(
    ("ticket", "protocols", "sent", "received"),
    [
        (EXEC, [V5], [b"", b"\0", b"\xff\4", b"\0a", b"\4{}", b"\xff\0"], [b"\1", b"\1a", b"\x020x0", b"\1."]),
        (EXEC, [], [b"\xff\0", b"\0a"], [b"\1", b"\1a"]),
        (EXEC, ["unknown", "base64.channel.k8s.io"], [b"0Y", b"0YQ=="], ["1", "1YQ=="]),
        (streaming.AttachTicket("c", Command([])), [V5], [b"\0a", b"\4{}"], [b"\1", b"\x020x0"]),
        (
            streaming.AttachTicket("c", EXEC.command),
            [V5],
            [b"\xff\0"],
            [b"\1", b'\3{"metadata":{},"status":"Success"}'],
        ),
    ],
    ids=["v5 closes input", "the oldest cannot", "base64", "input was not asked for", "an attach ends with its input"],
)
async def test_a_websocket_has_the_channels_of_its_protocol(node, ticket, protocols, sent, received):
    async with websocket(node, ticket, *protocols) as ws:
        for message in sent:
            await ws.send_bytes(message)
        assert [(await ws.receive(30)).data for _ in received] == received


@pytest.mark.parametrize("connect", [plain, tunnelled])
async def test_each_pair_of_spdy_streams_is_one_forwarded_connection(node, connect):
    async with connect(node, FORWARD, "portforward.k8s.io") as client:
        for first, port, kind in ((1, "81", "data"), (5, "http", "data"), (9, "80", "error"), (13, "80", "data")):
            await client.open(first, "error", port=port, requestid=str(first))
            await client.open(first + 2, kind, port=port, requestid=str(first))
        await client.send(15, b"request", finished=True)
        reader, writer = await node.accepted.get()
        assert await reader.read() == b"request"
        writer.write(b"response")
        writer.close()
        await client.expect(*map(spdy.Reset, (5, 7, 9, 11)))
        await client.expect_ends(1, 3, 13, 15)
    assert client.received == {1: REFUSED, 15: b"response"}


async def test_each_port_has_two_channels_and_the_pod_sees_the_client_leave(node):
    async with websocket(node, FORWARD, "v4.channel.k8s.io") as ws:
        greetings = [b"\0Q\0", b"\1Q\0", b"\1" + REFUSED, b"\2P\0", b"\3P\0"]
        assert [await ws.receive_bytes() for _ in greetings] == greetings
        await ws.send_bytes(b"\0lost")
        await ws.send_bytes(b"\2request")
        reader, writer = await node.accepted.get()
        writer.write(b"response")
        assert await ws.receive_bytes() == b"\2response"
    assert await reader.read() == b"request"
    writer.close()


@pytest.mark.parametrize("ticket", [EXEC, FORWARD])
async def test_an_address_serves_one_request_within_a_minute_and_only_a_known_protocol(node, ticket):
    async def status(url, upgrade=""):
        headers = {"Upgrade": upgrade, "Sec-WebSocket-Protocol": "v9", "X-Stream-Protocol-Version": "v9"}
        async with aiohttp.request("GET", url, headers=headers) as response:
            return response.status

    urls = [node.server.url("x", ticket) for _ in range(4)]
    node.now = 59.9
    assert [await status(urls[0]), await status(urls[0])] == [400, 404]
    assert [await status(urls[1], "websocket"), await status(urls[2], "SPDY/3.1")] == [403, 403]
    node.now = 60.0
    assert await status(urls[3]) == 404


def test_unused_addresses_are_limited_until_they_expire(monkeypatch):
    monkeypatch.setattr(streaming, "TOKENS_MAX", 1)
    node = Node()
    node.server.url("exec", EXEC)
    with pytest.raises(CriError, match="in-flight"):
        node.server.url("exec", EXEC)
    node.now = 60.0
    assert node.server.url("exec", EXEC)


def test_crictl_reads_a_local_and_a_remote_port():
    assert list(map(PortPair.parse, ("80", ":80", "1:65535"))) == [
        PortPair(80, 80),
        PortPair(0, 80),
        PortPair(1, 65535),
    ]
    for wrong in ("0", "65536", "a:80", "80:"):
        with pytest.raises(Failure, match="invalid port format"):
            PortPair.parse(wrong)
