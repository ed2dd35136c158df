"""HTTP/1.1 connections of clients that break off, send too much, or ask for what takes long: in memory, by way of the
listener's first bytes.
"""

import asyncio
import errno
import json
import socket
import ssl
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.component_base.monitoring.metrics import Registry
from kubette.etcd.services import json_gateway
from kubette.etcd.services.json_gateway import JsonGateway
from kubette.etcd.services.v2_keys import V2Keys
from kubette.etcd.serving import http1
from kubette.etcd.serving.grpc import MessageStream, Method
from kubette.etcd.serving.listener import Sniffer, listen
from kubette.etcd.state.v2_store import V2Store
from kubette.etcd_api import rpc_pb2, v3lock_pb2
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


class Client(asyncio.Transport):
    """A connection as the server has it, and what the client got by it."""

    def __init__(self, handler: http1.Handler, scope: Scope, max_body_bytes: int = http1.MAX_BODY_BYTES) -> None:
        super().__init__()
        self.got = b""
        self.closed = False
        self.protocol: Any = Sniffer(None, handler, scope, json_gateway.streams_body, None, max_body_bytes)
        self.protocol.connection_made(self)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self.protocol = protocol

    def write(self, data: bytes | bytearray | memoryview) -> None:  # type: ignore[override]
        self.got += bytes(data)

    def is_closing(self) -> bool:
        return self.closed

    def close(self) -> None:
        self.closed = True

    async def send(self, data: bytes) -> None:
        self.protocol.data_received(data)
        await settled()

    async def post(self, path: str, body: bytes, headers: str = "") -> None:
        await self.send(f"POST {path} HTTP/1.1\r\n{headers}Content-Length: {len(body)}\r\n\r\n".encode() + body)

    async def leave(self) -> None:
        """As a process that is killed: the server hears that nothing more will come."""
        self.protocol.eof_received()
        await settled()

    async def break_off(self, error: Exception) -> None:
        self.closed = True
        self.protocol.connection_lost(error)
        await settled()


async def settled() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


@pytest.fixture
async def scope() -> AsyncIterator[Scope]:
    """The member's: what fails in it would end the member."""
    async with Scope() as scope:
        failure = scope.start(scope.wait())
        yield scope
        await settled()
        assert not failure.done()


async def echo(request: http1.Request) -> http1.Response:
    return http1.Response(body=request.path.encode() + b":" + request.body)


@pytest.mark.parametrize(
    "error", [OSError(errno.EHOSTUNREACH, "No route to host"), ssl.SSLError("bad record mac"), ConnectionResetError()]
)
@pytest.mark.parametrize("streams", [False, True])
async def test_an_error_of_the_network_ends_one_connection(scope: Scope, error: Exception, streams: bool) -> None:
    async def follow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await reader.read(1):
            pass

    async def handler(request: http1.Request) -> http1.Response:
        return http1.Response(takeover=follow if streams else None)

    client = Client(handler, scope)
    await client.send(b"GET / HTTP/1.1\r\n\r\n")
    assert client.got.startswith(b"HTTP/1.1 200")
    await client.break_off(error)


async def test_whatever_fails_on_a_connection_ends_it_alone(scope: Scope) -> None:
    async def broken(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        raise KeyError("broken")

    async def handler(request: http1.Request) -> http1.Response:
        return http1.Response(takeover=broken)

    client = Client(handler, scope)
    await client.send(b"GET / HTTP/1.1\r\n\r\n")
    assert client.closed


@pytest.mark.parametrize(
    ("body", "status"),
    [
        (b"3\r\nabc\r\nA;x=y\r\n0123456789\r\n0\r\n\r\n", b"200"),
        (b"-1\r\nabc", b"400"),
        (b"+3\r\nabc\r\n0\r\n\r\n", b"400"),
        (b"0x3\r\nabc\r\n0\r\n\r\n", b"400"),
        (b"1_0\r\n0123456789abcdef\r\n0\r\n\r\n", b"400"),
        (b"1f4\r\n" + bytes(500) + b"\r\n1f5\r\n" + bytes(501) + b"\r\n0\r\n\r\n", b"413"),
    ],
)
async def test_chunks_have_a_hexadecimal_size_and_a_bound_in_all(scope: Scope, body: bytes, status: bytes) -> None:
    client = Client(echo, scope, max_body_bytes=1000)
    await client.send(b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n" + body)
    assert client.got.split(b" ")[1] == status
    if status == b"200":
        assert client.got.endswith(b"/:abc0123456789")


async def test_a_streamed_body_that_was_refused_is_no_request(scope: Scope) -> None:
    client = Client(echo, scope)
    await client.post("/v3/watch", b"GET /smuggled HTTP/1.1\r\n\r\n")
    assert client.closed
    assert client.got.count(b"HTTP/1.1 200") == 1
    assert b"smuggled" not in client.got


@pytest.mark.parametrize(
    ("head", "stays"),
    [("HTTP/1.1\r\n", True), ("HTTP/1.1\r\nConnection: TE, close\r\n", False), ("HTTP/1.0\r\n", False)],
)
async def test_a_connection_ends_with_the_answer_where_the_client_expects_it(
    scope: Scope, head: str, stays: bool
) -> None:
    client = Client(echo, scope)
    await client.send(f"GET / {head}\r\n".encode())
    assert client.got.startswith(b"HTTP/1.1 200")
    assert client.closed is not stays
    assert (b"Connection: close" not in client.got) is stays


async def test_a_client_that_asks_whether_to_send_its_body_is_told(scope: Scope) -> None:
    client = Client(echo, scope)
    await client.send(b"PUT / HTTP/1.1\r\nContent-Length: 4\r\nExpect: 100-continue\r\n\r\n")
    assert client.got == b"HTTP/1.1 100 Continue\r\n\r\n"
    await client.send(b"body")
    assert client.got.endswith(b"/:body")


async def test_a_body_in_an_unknown_coding_is_no_request(scope: Scope) -> None:
    client = Client(echo, scope)
    await client.send(b"POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\nGET /smuggled HTTP/1.1\r\n\r\n")
    assert client.closed
    assert client.got.startswith(b"HTTP/1.1 501")
    assert b"smuggled" not in client.got


async def test_a_request_of_two_lengths_is_none(scope: Scope) -> None:
    client = Client(echo, scope)
    await client.send(
        b"POST / HTTP/1.1\r\nContent-Length: 30\r\nContent-Length: 0\r\n\r\nGET /smuggled HTTP/1.1\r\n\r\n"
    )
    assert client.closed
    assert client.got.startswith(b"HTTP/1.1 400")
    assert b"smuggled" not in client.got


async def test_a_client_without_power_is_found_out(scope: Scope) -> None:
    """Nobody may write to it for days: a watch of what does not change."""
    asked: asyncio.Queue[int] = asyncio.Queue()

    async def look(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.put_nowait(writer.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE))

    async def handler(request: http1.Request) -> http1.Response:
        return http1.Response(takeover=look)

    server = await listen("http://127.0.0.1:0", None, None, handler, scope)
    _, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
    writer.write(b"GET / HTTP/1.1\r\n\r\n")
    assert await asked.get()
    writer.close()
    server.close()


async def test_a_client_that_reads_only_after_it_has_sent_everything_gets_its_refusal(scope: Scope) -> None:
    def post(address: tuple[str, int]) -> bytes:
        with socket.create_connection(address) as client, client.makefile("rb") as response:
            client.sendall(b"POST / HTTP/1.1\r\nContent-Length: 20000000\r\n\r\n" + bytes(20_000_000))
            return response.read()

    server = await listen("http://127.0.0.1:0", None, None, echo, scope)
    assert (await asyncio.to_thread(post, server.sockets[0].getsockname())).startswith(b"HTTP/1.1 413 ")
    server.close()


# The gateway


class Locks:
    """Locks that others hold, and streams that say what they hear."""

    def __init__(self) -> None:
        self.waiting = 0
        self.free = asyncio.Event()
        self.renewed: asyncio.Queue[int] = asyncio.Queue()
        self.admitted: asyncio.Future[None] | None = None  # for whoever has to wait for it

    async def lock(self, body: bytes) -> bytes:
        self.waiting += 1
        try:
            await self.free.wait()
        finally:
            self.waiting -= 1
        return v3lock_pb2.LockResponse(key=b"held").SerializeToString()

    async def renew(self, call: MessageStream) -> None:
        await self.free.wait()
        while (body := await call.receive()) is not None:
            self.renewed.put_nowait(rpc_pb2.LeaseKeepAliveRequest.FromString(body).ID)

    async def answer(self, request: http1.Request) -> http1.Response:
        methods = {
            b"/v3lockpb.Lock/Lock": Method(self.lock),
            b"/etcdserverpb.Lease/LeaseKeepAlive": Method(streaming=self.renew),
        }
        response = await JsonGateway(methods, lambda path, token: self.admitted).handle(request)
        assert response is not None
        return response


async def test_a_client_that_leaves_does_not_get_the_lock(scope: Scope) -> None:
    locks = Locks()
    gone, patient = Client(locks.answer, scope), Client(locks.answer, scope)
    for client in (gone, patient):
        await client.post("/v3/lock/lock", b"{}")
    assert locks.waiting == 2
    await gone.leave()
    assert locks.waiting == 1
    assert gone.closed
    # One that left as soon as it had asked.
    early = Client(locks.answer, scope)
    early.protocol.data_received(b"POST /v3/lock/lock HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}")
    await early.leave()
    assert locks.waiting == 1
    # The next request may come before the answer.
    await patient.post("/v3/lock/lock", b"{}")
    locks.free.set()
    await settled()
    assert patient.got.count(b"HTTP/1.1 200") == 2


async def test_a_client_that_is_gone_before_it_is_let_in_does_not_wait_for_the_lock(scope: Scope) -> None:
    locks = Locks()
    locks.admitted = asyncio.get_running_loop().create_future()
    client = Client(locks.answer, scope)
    await client.post("/v3/lock/lock", b"{}")
    await client.break_off(ConnectionResetError())
    locks.admitted.set_result(None)
    await settled()
    assert locks.waiting == 0


async def test_a_stream_that_ends_says_that_its_connection_does(scope: Scope) -> None:
    """Or the client would send its next request into it."""
    locks = Locks()
    locks.free.set()
    client = Client(locks.answer, scope)
    await client.post("/v3/lease/keepalive", b'{"ID": "1"}')
    assert client.closed
    assert b"\r\nConnection: close\r\n" in client.got


@pytest.mark.parametrize("path", ["/v3/lock/lock", "/v3/lease/keepalive"])
async def test_json_that_is_nested_too_deeply_is_refused(scope: Scope, path: str) -> None:
    client = Client(Locks().answer, scope)
    await client.post(path, b"[" * 100_000)
    assert client.got.startswith(b"HTTP/1.1 400")  # also of a stream: it has not begun
    assert b"exceeded max depth" in client.got


async def test_a_client_of_many_leases_is_held_back_not_refused(scope: Scope) -> None:
    locks = Locks()
    client = Client(locks.answer, scope)
    body = b"".join(json.dumps({"ID": str(number)}).encode() for number in range(1, 3001))
    await client.post("/v3/lease/keepalive", body)
    locks.free.set()
    async with asyncio.timeout(30):
        assert [await locks.renewed.get() for _ in range(3000)] == list(range(1, 3001))


# The v2 API


@pytest.mark.looptime
async def test_a_v2_watch_waits_for_as_long_as_its_client(scope: Scope) -> None:
    async def may_use(*_: object) -> bool:
        return True

    store = V2Store()
    server: Any = SimpleNamespace(
        cluster_id=1, applied_index=1, term=1, clock=SYSTEM_CLOCK, state=SimpleNamespace(v2=store)
    )
    users: Any = SimpleNamespace(may_use=may_use)
    keys = V2Keys(server, Registry(), users)

    async def handler(request: http1.Request) -> http1.Response:
        response = await keys.handle(request)
        assert response is not None
        return response

    client = Client(handler, scope)
    await client.send(b"GET /v2/keys/a?wait=true HTTP/1.1\r\n\r\n")
    await asyncio.sleep(7200)
    store.set("/1/a", "late")
    await settled()
    assert b'"value":"late"' in client.got
