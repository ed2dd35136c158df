"""The limits of an HTTP/2 connection that serves aiohttp's requests, and random frames against it."""

import asyncio
import contextlib
import random

import pytest
from aiohttp import web
from hpack import Decoder

from harness.etcd.raw_http2 import Wire
from kubette.component_base.http import graceful_server, hpack, http2, http2_requests
from kubette.component_base.http import http2_frames as frames
from kubette.component_base.http.http2_frames import ACK, DATA, END_STREAM, GOAWAY, HEADERS, PING, RST_STREAM, frame
from kubette.stdx.tasks import Scope

pytestmark = pytest.mark.looptime

HELLO = frames.PREFACE + frames.settings_frame({})


async def handle(request):
    if request.path == "/late":
        await asyncio.sleep(1000)
    if request.path in ("/broken", "/timeout"):
        response = web.StreamResponse()
        await response.prepare(request)
        await response.write(b"half")
        if request.path == "/timeout":
            return web.Response(status=504)
        raise ConnectionAbortedError
    if request.path == "/refused":
        return web.Response(status=403, body=b"no")
    if request.path == "/large":
        return web.Response(body=bytes(100_000), headers={"Long": "x" * 40_000, "Bad": "a\nb", "Keep-Alive": "5"})
    return web.Response(body=await request.read())


def head(stream, path=b"/", *more, flags=END_STREAM, method=b"POST"):
    block = hpack.encode([(b":method", method), (b":scheme", b"https"), (b":path", path), *more])
    return frames.header_frames(stream, block, flags)


def reset(stream):
    return frame(RST_STREAM, 0, stream, bytes(4))


class Peer(Wire):
    def __init__(self, scope):
        super().__init__()
        handler = http2_requests.Handler(handle, graceful_server.http2_settings(4), scope, self)
        self.connection = http2.Connection(handler, self)

    async def send(self, *sent):
        self.connection.data_received(b"".join(sent))
        await asyncio.sleep(1 / 64)

    def payloads(self, wanted, stream=0):
        return [payload for kind, _, number, payload in self.frames() if (kind, number) == (wanted, stream)]

    def resets(self):
        return {stream: payload[3] for kind, _, stream, payload in self.frames() if kind == RST_STREAM}

    def goaways(self):
        return [(int.from_bytes(payload[:4]), payload[7]) for payload in self.payloads(GOAWAY)]


@contextlib.asynccontextmanager
async def connected(hello=HELLO):
    async with Scope() as scope:
        peer = Peer(scope)
        await peer.send(hello)
        yield peer
        peer.connection.connection_lost(None)


async def test_a_connection_without_settings_is_closed():
    async with connected(frames.PREFACE) as peer:
        await asyncio.sleep(9)
        assert not peer.closing
        await asyncio.sleep(2)
        assert peer.closing


async def test_a_stream_keeps_a_connection_open_and_a_ping_does_not():
    async with connected(HELLO + head(1, b"/late")) as peer:
        await asyncio.sleep(1089)
        await peer.send(frame(PING, 0, 0, bytes(8)))
        assert not peer.closing
        await asyncio.sleep(2)
        assert peer.goaways() == [(1, 0)]
        assert peer.closing


async def test_a_drain_serves_the_streams_that_were_on_their_way_and_no_later_ones():
    async with connected() as peer:
        peer.connection.drain()
        await peer.send(head(1, flags=0))
        await peer.send(frame(PING, ACK, 0, *peer.payloads(PING)), head(3, flags=0), frame(DATA, END_STREAM, 3, b"b"))
        assert peer.goaways() == [(2**31 - 1, 0), (1, 0)]
        await peer.send(frame(DATA, END_STREAM, 1, b"a"))
        assert (peer.payloads(DATA, 1), peer.payloads(HEADERS, 3)) == ([b"a"], [])
        assert peer.closing


async def test_streams_beyond_the_limit_are_refused():
    async with connected() as peer:
        await peer.send(*(head(stream, b"/late") for stream in range(1, 11, 2)))
        assert peer.resets() == {9: frames.REFUSED_STREAM}


@pytest.mark.parametrize("end", [reset, lambda stream: frames.window_frame(stream, 0)])
async def test_a_burst_of_resets_ends_the_connection(end):
    async with connected() as peer:
        for stream in range(1, 101, 2):
            await peer.send(head(stream), end(stream))
        assert not peer.closing
        await peer.send(*(head(stream) + end(stream) for stream in range(101, 201, 2)))
        assert peer.goaways() == [(141, frames.CALM)]


async def test_a_client_that_pings_without_reading_is_dropped():
    async with connected() as peer:
        peer.connection.pause_writing()
        await peer.send(frame(PING, 0, 0, bytes(8)) * 9000)
        assert not peer.closing
        await peer.send(frame(PING, 0, 0, bytes(8)) * 2000)
        assert peer.closing


async def test_an_unread_body_gets_no_more_window():
    async with connected(HELLO + head(1, b"/late", flags=0)) as peer:

        def granted():
            return (256 << 10) + sum(map(int.from_bytes, peer.payloads(frames.WINDOW_UPDATE, 1)))

        await peer.send(frame(DATA, 0, 1, bytes(16384)) * 24)
        assert granted() == 24 * 16384
        await asyncio.sleep(1000)
        assert granted() == 40 * 16384


@pytest.mark.parametrize("end", [frame(DATA, END_STREAM, 1, b""), frames.header_frames(1, b"", END_STREAM), reset(1)])
async def test_a_client_may_end_a_refused_request_itself_even_short_of_its_length(end):
    async with connected(HELLO + head(1, b"/refused", (b"content-length", b"9000000"), flags=0)) as peer:
        assert peer.payloads(DATA, 1) == [b"no"]
        assert sum(map(int.from_bytes, peer.payloads(frames.WINDOW_UPDATE, 1))) > 9_000_000
        await peer.send(frame(DATA, 0, 1, bytes(16384)) * 40, end)
        assert not peer.connection.streams
        await asyncio.sleep(20)
        assert peer.resets() == {}


async def test_a_refused_request_that_never_ends_is_reset_and_counts_as_a_stream_until_then():
    async with connected() as peer:
        await peer.send(*(head(stream, b"/refused", flags=0) for stream in (1, 3, 5, 7)))
        await asyncio.sleep(9)
        await peer.send(head(9))
        assert peer.resets() == {9: frames.REFUSED_STREAM}
        await asyncio.sleep(2)
        await peer.send(frame(DATA, 0, 1, b"late"))
        assert peer.resets() == {9: frames.REFUSED_STREAM, **dict.fromkeys((1, 3, 5, 7), frames.NO_ERROR)}
        assert not peer.closing


async def test_a_refused_client_that_keeps_sending_gets_a_minute():
    async with connected(HELLO + head(1, b"/refused", flags=0)) as peer:
        for _ in range(7):
            await asyncio.sleep(8)
            await peer.send(frame(DATA, 0, 1, b"more"))
        assert peer.resets() == {}
        await asyncio.sleep(5)
        assert peer.resets() == {1: frames.NO_ERROR}


async def test_a_connection_that_is_going_away_waits_for_the_end_of_a_refused_request():
    async with connected(HELLO + head(1, b"/refused", flags=0)) as peer:
        peer.connection.goaway()
        await asyncio.sleep(5)
        assert not peer.closing
        await peer.send(frame(DATA, END_STREAM, 1, b""))
        assert peer.closing


async def test_a_response_that_breaks_off_or_is_not_read_is_reset():
    async with connected(HELLO + head(1, b"/broken") + head(3, b"/large")) as peer:
        await peer.send(frames.window_frame(0, 10))
        await asyncio.sleep(119)
        assert peer.resets() == {1: frames.INTERNAL_ERROR}
        await asyncio.sleep(2)
        assert peer.resets() == {1: frames.INTERNAL_ERROR, 3: frames.INTERNAL_ERROR}


async def test_an_error_after_half_a_response_sends_no_second_head():
    async with connected(HELLO + head(1, b"/timeout")) as peer:
        assert (len(peer.payloads(HEADERS, 1)), peer.resets()) == (1, {1: frames.INTERNAL_ERROR})


async def test_long_response_headers_are_continued_for_a_client_without_a_table():
    async with connected(HELLO + frames.settings_frame({frames.HEADER_TABLE_SIZE: 0}) + head(1, b"/large")) as peer:
        fragments = peer.payloads(HEADERS, 1) + peer.payloads(frames.CONTINUATION, 1)
        decoder = Decoder()
        decoder.max_allowed_table_size = 0
        headers = dict(decoder.decode(b"".join(fragments)))
        assert (len(fragments), len(headers["long"])) == (3, 40_000)
        assert headers.keys().isdisjoint({"bad", "keep-alive"})


async def test_what_would_confuse_a_backend_is_malformed():
    async with connected() as peer:
        await peer.send(head(1, method=b"GET /other"), head(3, b"/", (b"content-length", b"5")))
        await peer.send(head(5, b"/", (b"content-length", b"+0")))
        await peer.send(head(7, b"/", (b"content-length", b"0"), (b"content-length", b"5")))
        assert peer.resets() == dict.fromkeys((1, 3, 5, 7), frames.PROTOCOL_ERROR)


def random_frame(rng, opened):
    """Return a frame that is mostly valid, so that a connection lives long enough to reach rare states."""
    if not opened or rng.random() < 0.3:
        opened.append(2 * len(opened) + 1)
        path = rng.choice([b"/", b"/?a=%20", b"/late", b"/broken", b"/large", b"/refused"])
        extra = rng.choice([(b"content-length", b"3"), (b"cookie", b"a"), (b"te", b"x"), (b"host", b"a")])
        sent = head(opened[-1], path, extra, flags=rng.choice([0, END_STREAM]))
    else:
        stream = rng.choice(opened[-4:])
        choices = [
            frame(DATA, rng.choice([0, END_STREAM]), stream, bytes(rng.choice([0, 3, 16384]))),
            frames.header_frames(stream, b"", END_STREAM),
            frames.window_frame(rng.choice([0, stream]), rng.choice([1, 70_000])),
            frames.settings_frame({frames.INITIAL_WINDOW_SIZE: rng.choice([0, 2, 1 << 20])}),
            frame(PING, ACK, 0, b"draining"),
            reset(stream),
            frame(rng.randrange(11), rng.randrange(64), rng.choice([0, stream]), rng.randbytes(rng.randrange(10))),
        ]
        (sent,) = rng.choices(choices, [8, 1, 6, 3, 1, 3, 1])
    changed = bytearray(sent)
    if rng.random() < 0.05:
        changed[rng.randrange(3, len(changed))] = rng.randrange(256)
    return bytes(changed)


async def fuzz(seed):
    rng = random.Random(seed)
    opened = []
    tasks_before = asyncio.all_tasks()
    async with connected() as peer:
        connection = peer.connection
        for _ in range(40):
            sent = random_frame(rng, opened)
            cut = rng.randrange(len(sent))
            connection.data_received(sent[:cut])
            connection.data_received(sent[cut:])
            if rng.random() < 0.1:
                rng.choice([connection.pause_writing, connection.resume_writing, connection.drain])()
            if rng.random() < 0.5:
                await asyncio.sleep(rng.choice([0, 0, 0, 1, 61]))
            assert connection.blocked_bytes == sum(stream.pending_bytes for stream in connection.streams), seed
            assert connection.window >= 0, seed
            if peer.closing:
                break
        connection.connection_lost(None)
        await asyncio.sleep(1)
        assert asyncio.all_tasks() == tasks_before, seed
    ended = set()
    for kind, flags, stream, payload in peer.frames():
        assert len(payload) <= connection.max_frame, seed
        is_response = kind in (DATA, HEADERS)
        assert not (is_response and stream in ended), seed
        if kind == RST_STREAM or (is_response and flags & END_STREAM):
            ended.add(stream)


@pytest.mark.slow
@pytest.mark.parametrize("count", [60, pytest.param(20_000, marks=pytest.mark.long)])
async def test_random_frames_break_no_invariant(count):
    for seed in range(count):
        await fuzz(seed)
