"""The limits of HTTP/2 frames (RFC 9113), the ends of gRPC calls, keepalive pings, and the framing of HTTP/1.1."""

import asyncio
import struct

import pytest

from harness.etcd.raw_http2 import Wire
from kubette.component_base.http import hpack, http2, http2_frames
from kubette.component_base.http.http2 import CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, PADDED, PING, frame
from kubette.etcd.serving import http1, listener
from kubette.etcd.serving.grpc import GrpcHandler, Method
from kubette.etcd_api import errors, rpc_pb2
from kubette.stdx.tasks import Scope

MESSAGE = b"\0\0\0\0\2hi"
WINDOW_MAX = 2**31 - 1
ECHOED = ["200", MESSAGE, "status 0"]


async def relay(call):
    while (body := await call.receive()) is not None:
        call.send(body)
        await call.wait_drained()


async def break_off(call):
    call.send(b"hi")
    raise errors.error(errors.NO_LEADER)


async def crash(_):
    raise ValueError("a bug")


def settled(settle):
    future = asyncio.get_running_loop().create_future()
    settle(future)
    return future


METHODS = {
    b"/Echo": Method(lambda body: body),
    b"/Parse": Method(lambda body: rpc_pb2.PutRequest.FromString(b"\xff")),
    b"/Crash": Method(crash),
    b"/Cancelled": Method(lambda body: settled(asyncio.Future.cancel)),
    b"/Failed": Method(lambda body: settled(lambda future: future.set_exception(ValueError()))),
    b"/Relay": Method(streaming=relay),
    b"/BreakOff": Method(streaming=break_off),
    b"/CrashStream": Method(streaming=crash),
    b"/Deaf": Method(streaming=lambda call: asyncio.Event().wait()),
}


def block(path=b"/Echo"):
    return hpack.encode([(b":path", path), (b"content-type", b"application/grpc")])


def head(path=b"/Echo", stream=1, flags=0):
    return frame(HEADERS, END_HEADERS | flags, stream, block(path))


def setting(key, value):
    return frame(http2.SETTINGS, 0, 0, struct.pack(">HI", key, value))


def window(stream, size):
    return frame(http2.WINDOW_UPDATE, 0, stream, struct.pack(">I", size))


def events(wire):
    """Describe what the server has sent, without the frames that only manage the connection."""
    found = []
    for kind, flags, _, payload in wire.frames():
        if kind == HEADERS:
            headers = dict(hpack.Decoder().decode(payload))
            assert bool(flags & END_STREAM) == (b"grpc-status" in headers or headers[b":status"] != b"200")
            found += [headers[b":status"].decode()] if b":status" in headers else []
            found += [f"status {int(headers[b'grpc-status'])}"] if b"grpc-status" in headers else []
        elif kind == DATA:
            found.append(payload)
        elif kind == http2.RST_STREAM:
            found.append(f"reset {payload[3]}")
        elif kind == http2_frames.GOAWAY:
            found.append(f"goaway {payload[7]}")
        elif kind == PING:
            found.append("pong" if flags else "ping")
    return found + ["closed"] * wire.closing


async def exchange(*steps, **settings):
    """Send each step that is bytes, and let the seconds of each other step pass."""
    wire = Wire()
    async with Scope() as scope:
        connection = http2.Connection(GrpcHandler(METHODS, 2, scope, settings=http2.Settings(**settings)), wire)
        for step in (http2.PREFACE + frame(http2.SETTINGS, 0, 0, b""), *steps):
            if isinstance(step, bytes):
                connection.data_received(step)
            await asyncio.sleep(1 / 64 if isinstance(step, bytes) else step)  # A binary fraction keeps times exact.
        connection.connection_lost(None)
    return events(wire)


@pytest.mark.looptime
async def test_frames_get_their_responses():
    more = frame(DATA, 0, 1, MESSAGE)
    last = frame(DATA, END_STREAM, 1, MESSAGE)
    trailers = frame(HEADERS, END_HEADERS | END_STREAM, 1, b"")
    reset = frame(http2.RST_STREAM, 0, 1, bytes(4))
    protocol, flow, size = ([f"goaway {code}", "closed"] for code in (1, 3, 6))
    internal = ["200", "status 13"]
    cases = {
        "padded data": ([head(), frame(DATA, END_STREAM | PADDED, 1, b"\2" + MESSAGE + b"xx")], ECHOED),
        "only padding": ([head(), frame(DATA, PADDED, 1, b"\1x"), last], ECHOED),
        "too much padding": ([head(), frame(DATA, PADDED, 1, b"\2x")], protocol),
        "no padding length": ([head(), frame(DATA, PADDED, 1, b"")], protocol),
        "padded headers": ([frame(HEADERS, END_HEADERS | PADDED, 1, b"\1" + block() + b"x"), last], ECHOED),
        "continued": (
            [
                frame(HEADERS, http2_frames.HAS_PRIORITY, 1, bytes(5)),
                frame(CONTINUATION, END_HEADERS, 1, block()),
                last,
            ],
            ECHOED,
        ),
        "continued elsewhere": ([frame(HEADERS, 0, 1, b""), frame(CONTINUATION, END_HEADERS, 3, b"")], protocol),
        "short priority": ([frame(HEADERS, http2_frames.HAS_PRIORITY, 1, bytes(4))], size),
        "bad compression": ([frame(HEADERS, END_HEADERS, 1, b"\x80")], ["goaway 9", "closed"]),
        "trailers": ([head(), more, trailers], ECHOED),
        "late frames": ([head(), last, window(1, 1), reset], ECHOED),
        "late data": ([head(), last, more, more], [*ECHOED, "reset 5"]),
        "frames that cross our reset": ([head(b"/Unknown"), more, trailers], ["200", "status 12", "reset 0"]),
        "a stream is used again": ([head(), last, head()], ECHOED + protocol),
        "second headers": ([head(), head()], ["reset 1"]),
        "trailers with a path": ([head(), head(flags=END_STREAM)], ["reset 1"]),
        "second trailers": ([head(b"/Deaf"), trailers, trailers], ["reset 5"]),
        "data after the end": ([head(b"/Deaf"), last, more], ["reset 5"]),
        "a reset of an idle stream": ([reset], protocol),
        "a window for an idle stream": ([window(1, 1)], protocol),
        "a ping on a stream": ([frame(PING, 0, 1, bytes(8))], protocol),
        "a late table size": ([frame(HEADERS, END_HEADERS, 1, block() + b"\x20")], ["goaway 9", "closed"]),
        "data on an even stream": ([head(stream=3), frame(DATA, 0, 2, b"")], protocol),
        "a full window": ([head(b"/Deaf"), more, more], []),
        "an overrun window": ([head(b"/Deaf"), more, more, frame(DATA, 0, 1, b"\0")], ["reset 3"]),
        "the widest windows": ([head(), window(0, WINDOW_MAX - 65535), setting(4, WINDOW_MAX), last], ECHOED),
        "too wide a connection": ([window(0, WINDOW_MAX - 65534)], flow),
        "too wide a stream": ([head(), window(1, WINDOW_MAX - 65534)], ["reset 3"]),
        "too wide a setting": ([setting(4, WINDOW_MAX + 1)], flow),
        "short window update": ([frame(http2.WINDOW_UPDATE, 0, 0, b"\1")], size),
        "short setting": ([frame(http2.SETTINGS, 0, 0, b"\1")], size),
        "short ping": ([frame(PING, 0, 0, b"\1")], size),
        "small frames": ([setting(5, 16383)], protocol),
        "push": ([frame(http2_frames.PUSH_PROMISE, 0, 1, b"")], protocol),
        "ignored frames": ([frame(99, 0, 0, bytes(16384)), frame(PING, http2.ACK, 0, bytes(8)), setting(5, 16384)], []),
        "too many streams": ([head(), head(stream=3), head(stream=5)], ["reset 7"]),
        "room after a reset": ([head(), head(stream=3), reset, head(stream=5)], []),
        "a narrow window": ([setting(4, 5), head(), last], ["200", MESSAGE[:5]]),
        "widened": (
            [setting(4, 5), head(), last, setting(4, 6), window(1, 1)],
            ["200", MESSAGE[:5], b"h", b"i", "status 0"],
        ),
        "a stream waits": ([setting(4, 0), head(b"/Relay"), more, last, window(1, 14)], ["200", MESSAGE, *ECHOED[1:]]),
        "reset while waiting": ([setting(4, 0), head(), last, reset, setting(4, 9)], ["200"]),
        "not gRPC": ([frame(HEADERS, END_HEADERS, 1, b"")], ["415", "reset 0"]),
        "no message": ([head(flags=END_STREAM)], internal),
        "an empty stream": ([head(b"/Relay", flags=END_STREAM)], ["200", "status 0"]),
        "compressed": ([head(), frame(DATA, END_STREAM, 1, b"\1" + MESSAGE[1:])], ["200", "status 12"]),
        "unreadable": ([head(b"/Parse"), last], internal),
        "a bug in a coroutine": ([head(b"/Crash"), last], internal),
        "a bug in a future": ([head(b"/Failed"), last], internal),
        "a bug in a stream": ([head(b"/CrashStream") + last], internal),
        "cancelled": ([head(b"/Cancelled"), last], ["200", "status 1"]),
        "broken off": ([head(b"/BreakOff")], ["200", MESSAGE, "status 14", "reset 0"]),
    }
    found = {name: await exchange(*steps, max_streams=2, stream_window=14) for name, (steps, _) in cases.items()}
    assert found == {name: expected for name, (_, expected) in cases.items()}


@pytest.mark.looptime
async def test_a_silent_client_is_pinged_and_then_dropped():
    times = {"ping_interval_s": 10, "ping_timeout_s": 3}
    pong = frame(PING, http2.ACK, 0, bytes(8))
    assert await exchange(9, **times) == []
    assert await exchange(12, **times) == ["ping"]
    assert await exchange(14, **times) == ["ping", "closed"]
    assert await exchange(11, pong, 9, **times) == ["ping"]
    assert await exchange(11, pong, 11, **times) == ["ping", "ping"]
    assert await exchange(99, ping_interval_s=0) == []


@pytest.mark.looptime
async def test_a_client_may_ping_seldom_during_a_call_or_after_data():
    ping = frame(PING, 0, 0, bytes(8))
    sent_away = ["pong"] * 4 + ["goaway 11", "closed"]
    assert await exchange(head(), *[ping, 6] * 4) == ["pong"] * 4
    assert await exchange(head(), *[ping, 4] * 4) == sent_away
    assert await exchange(*[ping, 6] * 4) == sent_away
    assert "closed" not in await exchange(head(b"/Relay"), *[frame(DATA, 0, 1, MESSAGE), ping] * 6)


async def test_http1_requests_get_their_responses(monkeypatch):
    monkeypatch.setattr(http1, "MAX_BODY_BYTES", 4)
    monkeypatch.setattr(http1, "MAX_HEAD_BYTES", 200)

    async def echo(request):
        if request.path == "/bug":
            raise ValueError("a bug")
        if request.path == "/stream":
            body = http1.ChunkedBody(request.reader)
            return http1.Response(body=b"|".join([await body.readexactly(3), await body.read(9), await body.read(9)]))
        return http1.Response(body=request.body)

    get = "GET / HTTP/1.1\n\n"
    chunked = "HTTP/1.1\nTransfer-Encoding: chunked\n\n2\nab\n2\ncd\n"
    cases = {
        get + get: ["200 ", "200 "],
        "GET / HTTP/1.1\n": ["400 Bad Request\n"],
        "GET /\n\n" + get: ["400 Bad Request\n"],
        "GET / SPDY/3\n\n": ["400 Bad Request\n"],
        "GET / HTTP/1.1\nname\n\n": ["400 Bad Request\n"],
        "GET / HTTP/1.1\nname : value\n\n": ["400 Bad Request\n"],
        f"GET /{'x' * 200} HTTP/1.1\n\n": ["431 Request Header Fields Too Large\n"],
        "GET /bug HTTP/1.1\n\n" + get: ["500 Internal Server Error\n"],
        "PUT / HTTP/1.1\nContent-Length: 4\n\nabcd" + get: ["200 abcd", "200 "],
        "HEAD / HTTP/1.1\nContent-Length: 4\n\nabcd": ["200 "],
        "PUT / HTTP/1.1\nContent-Length: 5\n\n": ["413 Request Entity Too Large\n"],
        f"PUT / {chunked}0\nTrailer: 1\n\n{get}": ["200 abcd", "200 "],
        f"PUT / {chunked}": [],
        f"PUT / {chunked}1\n": [],
        f"PUT /stream {chunked}0\n\n": ["200 abc|d|"],
        "PUT /stream HTTP/1.1\n\n0\n\n": [],
    }
    async with Scope() as scope, asyncio.timeout(30):
        server = await listener.listen("http://127.0.0.1:0", None, None, echo, scope, streams_body="/stream".__eq__)
        for sent, expected in cases.items():
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            writer.write(sent.replace("\n", "\r\n").encode())
            writer.write_eof()
            responses = (await reader.read()).decode().split("HTTP/1.1 ")[1:]
            writer.close()
            assert [each[:4] + each.partition("\r\n\r\n")[2] for each in responses] == expected, sent
        server.close()
