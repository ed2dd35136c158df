"""The client port's bytes: HPACK against the examples of RFC 7541 and a naive encoder, HTTP/2 rules, gRPC framing."""

import asyncio
import gc
import inspect
import struct

import pytest
from hpack import Encoder
from hypothesis import given
from hypothesis import strategies as st

from harness.etcd.raw_http2 import Wire
from kubette.component_base.http import hpack, http2, http2_frames
from kubette.etcd.serving.grpc import Call, GrpcHandler, MessageStream, Method
from kubette.etcd_api import errors
from kubette.stdx.tasks import Scope


def test_rfc_7541_example_with_huffman_and_dynamic_table() -> None:
    """RFC 7541, C.4: three requests on one connection."""
    decoder = hpack.Decoder()
    assert decoder.decode(bytes.fromhex("828684418cf1e3c2e5f23a6ba0ab90f4ff"))[-1] == (
        b":authority",
        b"www.example.com",
    )
    assert decoder.decode(bytes.fromhex("828684be5886a8eb10649cbf"))[-1] == (b"cache-control", b"no-cache")
    assert decoder.decode(bytes.fromhex("828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf"))[-1] == (
        b"custom-key",
        b"custom-value",
    )


texts = st.binary(min_size=1, max_size=40).map(lambda raw: bytes(97 + byte % 26 for byte in raw))


@given(st.lists(st.lists(st.tuples(texts, texts), max_size=6), max_size=8))
def test_what_another_library_encodes_is_decoded(blocks: list[list[tuple[bytes, bytes]]]) -> None:
    encoder, decoder = Encoder(), hpack.Decoder()
    for headers in blocks * 3:  # from the second time on by reference, to a table that goes on changing
        assert decoder.decode(encoder.encode(headers)) == headers


def test_a_repeated_block_is_decoded_once_until_the_table_changes() -> None:
    decoder = hpack.Decoder()
    named_by_table = b"\x0f\x2f\x01v"  # This literal takes its name from the newest entry, and adds none.
    decoder.decode(b"\x40\x01a\x011")
    for number in range(100):
        decoder.decode(hpack.encode([(b"grpc-timeout", b"%dm" % number)]))
    assert decoder.decode(named_by_table) == [(b"a", b"v")]
    assert decoder.decode(named_by_table) is decoder.decode(named_by_table)
    decoder.decode(b"\x40\x01b\x012")
    assert decoder.decode(named_by_table) == [(b"b", b"v")]


@given(st.binary(max_size=200))
def test_random_header_blocks_are_refused_or_decoded(block: bytes) -> None:
    try:
        hpack.Decoder().decode(block)
    except hpack.HpackError:
        pass


def request(stream: int, path: bytes, message: bytes) -> bytes:
    block = hpack.encode([(b":method", b"POST"), (b":path", path), (b"content-type", b"application/grpc")])
    body = b"\0" + len(message).to_bytes(4, "big") + message
    return http2.frame(http2.HEADERS, http2.END_HEADERS, stream, block) + http2.frame(
        http2.DATA, http2.END_STREAM, stream, body
    )


def fail(body: bytes) -> bytes:
    raise errors.error(errors.EMPTY_KEY)


METHODS = {
    b"/s/Echo": Method(lambda body: body),
    b"/s/Fail": Method(fail),
    b"/s/Big": Method(lambda body: b"x" * 200_000),
}


async def connected(sent: bytes) -> Wire:
    wire = Wire()
    async with Scope() as scope:
        connection = http2.Connection(GrpcHandler(METHODS, 1000, scope), wire)
        # One byte at a time: frames may arrive in any pieces.
        for at in range(0, len(sent), 7):
            connection.data_received(sent[at : at + 7])
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    return wire


SETTINGS = http2.PREFACE + http2.frame(http2.SETTINGS, 0, 0, b"")


async def test_a_unary_call_is_answered_with_headers_data_and_trailers() -> None:
    wire = await connected(SETTINGS + request(1, b"/s/Echo", b"hello"))
    frames = [frame for frame in wire.frames() if frame[2] == 1]
    assert [frame[0] for frame in frames] == [http2.HEADERS, http2.DATA, http2.HEADERS]
    assert frames[1][3] == b"\0\0\0\0\x05hello"
    assert (b"grpc-status", b"0") in hpack.Decoder().decode(frames[2][3])


@pytest.mark.parametrize(
    ("path", "message", "status"),
    [(b"/s/Fail", b"", b"3"), (b"/s/None", b"", b"12"), (b"/x/None", b"", b"12"), (b"/s/Echo", b"y" * 1001, b"8")],
)
async def test_errors_are_trailers(path: bytes, message: bytes, status: bytes) -> None:
    wire = await connected(SETTINGS + request(1, path, message))
    block = next(frame[3] for frame in wire.frames() if frame[0] == http2.HEADERS)
    assert (b"grpc-status", status) in hpack.Decoder().decode(block)


@pytest.mark.parametrize(
    "method", [Method(lambda body: body), Method(streaming=lambda call: asyncio.sleep(0))], ids=["unary", "streaming"]
)
async def test_a_call_is_refused_when_what_it_has_to_wait_for_fails(method: Method) -> None:
    """It does not ask again: without a leader that would go on for ever."""
    wire, waits, asked = Wire(), asyncio.get_running_loop().create_future(), []
    async with Scope() as scope:
        handler = GrpcHandler({b"/s/Any": method}, 1000, scope, lambda call: asked.append(call) or waits)  # type: ignore[func-returns-value]
        http2.Connection(handler, wire).data_received(SETTINGS + request(1, b"/s/Any", b""))
        waits.set_exception(errors.error(errors.NO_LEADER))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    assert len(asked) == 1
    block = next(frame[3] for frame in wire.frames() if frame[0] == http2.HEADERS)
    assert (b"grpc-status", b"14") in hpack.Decoder().decode(block)


@pytest.mark.parametrize("piece_bytes", [7, 1000])
async def test_each_call_of_a_series_reaches_its_own_method_and_is_counted(piece_bytes: int) -> None:
    paths = [b"/s/Echo", b"/s/Echo", b"/s/Fail", b"/s/None", b"/s/None", b"/s/Echo"]
    sent = SETTINGS + b"".join(request(2 * place + 1, path, b"%d" % place) for place, path in enumerate(paths))
    wire = Wire()
    async with Scope() as scope:
        handler = GrpcHandler(METHODS, 1000, scope)
        connection = http2.Connection(handler, wire)
        for at in range(0, len(sent), piece_bytes):
            connection.data_received(sent[at : at + piece_bytes])
        connection.flush()
    assert [frame[3][5:] for frame in wire.frames() if frame[0] == http2.DATA] == [b"0", b"1", b"5"]
    assert handler.started == {b"/s/Echo": 3, b"/s/Fail": 1, b"/s/Big": 0}
    assert handler.clients == {(b"", False): 4}


async def test_small_responses_stop_at_the_window_that_the_client_gave() -> None:
    wire = await connected(SETTINGS + b"".join(request(2 * each + 1, b"/s/Echo", bytes(995)) for each in range(70)))
    assert sum(len(frame[3]) for frame in wire.frames() if frame[0] == http2.DATA) == http2.DEFAULT_WINDOW
    assert sum(frame[1] & http2.END_STREAM for frame in wire.frames() if frame[0] == http2.HEADERS) == 65


async def test_a_client_that_resets_its_call_cancels_what_it_waited_for() -> None:
    waiting = asyncio.get_running_loop().create_future()
    reset = http2.frame(http2.RST_STREAM, 0, 1, http2_frames.CANCEL.to_bytes(4))
    async with Scope() as scope:
        handler = GrpcHandler({b"/s/Slow": Method(lambda body: waiting)}, 1000, scope)
        http2.Connection(handler, Wire()).data_received(SETTINGS + request(1, b"/s/Slow", b"") + reset)
    assert waiting.cancelled()


async def test_a_call_that_ends_before_its_method_began_leaves_nothing_to_warn_of() -> None:
    """Python says "never awaited", on the standard error of a member that stops."""

    async def answer() -> bytes:
        return b""

    work = answer()
    async with Scope() as scope:
        http2.Connection(GrpcHandler({b"/s/Slow": Method(lambda body: work)}, 1000, scope), Wire()).data_received(
            SETTINGS + request(1, b"/s/Slow", b"")
        )
    assert inspect.getcoroutinestate(work) == inspect.CORO_CLOSED


@pytest.mark.parametrize("path", [b"/s/Echo", b"/s/Fail"])
async def test_a_call_that_is_over_is_no_work_for_the_garbage_collector(path: bytes) -> None:
    gc.collect()
    gc.disable()
    try:
        await connected(SETTINGS + request(1, path, b""))
        assert [each for each in gc.get_objects() if isinstance(each, (Call, http2.Stream))] == []
    finally:
        gc.enable()


async def test_data_stays_within_the_window_the_client_gave() -> None:
    wire = await connected(SETTINGS + request(1, b"/s/Big", b""))
    sent = sum(len(frame[3]) for frame in wire.frames() if frame[0] == http2.DATA)
    assert sent == http2.DEFAULT_WINDOW
    update = http2.frame(http2.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 20)) + http2.frame(
        http2.WINDOW_UPDATE, 0, 1, struct.pack(">I", 1 << 20)
    )
    wire = await connected(SETTINGS + request(1, b"/s/Big", b"") + update)
    assert sum(len(frame[3]) for frame in wire.frames() if frame[0] == http2.DATA) == 200_005


@pytest.mark.parametrize(
    "broken",
    [
        http2.frame(http2.DATA, 0, 5, b"x"),
        http2.frame(http2.HEADERS, http2.END_HEADERS, 2, b""),
        http2.frame(http2.WINDOW_UPDATE, 0, 0, b"\0\0\0\0"),
        http2.frame(http2.HEADERS, http2.END_HEADERS, 1, b"\xff\xff\xff\xff\xff\xff"),
        b"\xff\xff\xff" + b"\0" * 6,
        pytest.param(
            http2.frame(http2.HEADERS, 0, 1, b"") + http2.frame(http2.CONTINUATION, 0, 1, b"") * 70,
            id="continuations without end",
        ),
        pytest.param(http2.frame(http2.PING, 0, 0, b"12345678") * 10, id="pings for nothing"),
        http2.frame(http2.HEADERS, 0, 1, b"") + http2.frame(http2.PING, 0, 0, b"12345678"),
    ],
)
async def test_a_peer_that_breaks_the_rules_is_sent_away(broken: bytes) -> None:
    wire = await connected(SETTINGS + broken)
    assert wire.frames()[-1][0] == http2_frames.GOAWAY
    assert wire.closing


def opened(stream: int, path: bytes) -> bytes:
    """A call that goes on."""
    block = hpack.encode([(b":method", b"POST"), (b":path", path), (b"content-type", b"application/grpc")])
    return http2.frame(http2.HEADERS, http2.END_HEADERS, stream, block)


def message(stream: int, body: bytes) -> bytes:
    return http2.frame(http2.DATA, 0, stream, b"\0" + len(body).to_bytes(4, "big") + body)


async def test_a_call_that_takes_one_message_takes_no_more() -> None:
    wire = await connected(
        SETTINGS + opened(1, b"/s/Echo") + message(1, b"one") + message(1, b"two") + message(1, b"three")
    )
    (block,) = [frame[3] for frame in wire.frames() if frame[0] == http2.HEADERS]
    assert (b"grpc-status", b"13") in hpack.Decoder().decode(block)


def windows(wire: Wire, stream: int) -> int:
    """How much more the client was allowed to send on a stream."""
    return sum(
        struct.unpack(">I", frame[3])[0]
        for frame in wire.frames()
        if frame[0] == http2.WINDOW_UPDATE and frame[2] == stream
    )


async def test_a_client_is_held_back_while_the_method_is_busy() -> None:
    """By flow control, whose measure is bytes: a session may renew thousands of leases in one burst."""
    free = asyncio.Event()
    taken: asyncio.Queue[int] = asyncio.Queue()

    async def busy(call: MessageStream) -> None:
        while (body := await call.receive()) is not None:
            taken.put_nowait(len(body))
            await free.wait()

    async with Scope() as scope:
        wire, large = Wire(), http2.STREAM_WINDOW * 3 // 2
        connection = http2.Connection(GrpcHandler({b"/s/Busy": Method(streaming=busy)}, large, scope), wire)
        connection.data_received(SETTINGS + opened(1, b"/s/Busy") + message(1, b"renew") * 3000)
        await asyncio.sleep(0)
        frame = message(1, bytes(http2.MAX_FRAME - 5))
        fitting = (http2.STREAM_WINDOW - 30_000) // http2.MAX_FRAME
        for _ in range(fitting):
            connection.data_received(frame)
        await asyncio.sleep(0)
        assert windows(wire, 1) == 0
        free.set()
        for _ in range(3000 + fitting):
            await taken.get()
        await asyncio.sleep(0)
        assert windows(wire, 1) >= http2.STREAM_WINDOW // 2
        # A message larger than the window fits through it.
        body = b"\0" + large.to_bytes(4, "big") + bytes(large)
        for at in range(0, len(body), http2.MAX_FRAME):
            connection.data_received(http2.frame(http2.DATA, 0, 1, body[at : at + http2.MAX_FRAME]))
        assert await taken.get() == large


@pytest.mark.parametrize("by_client", [False, True])
async def test_a_method_ends_with_its_call(by_client: bool) -> None:
    """Also when something else than the method has failed the call."""
    calls: list[MessageStream] = []
    ended = asyncio.Event()

    async def endless(call: MessageStream) -> None:
        calls.append(call)
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    async with Scope() as scope:
        wire = Wire()
        connection = http2.Connection(GrpcHandler({b"/s/Endless": Method(streaming=endless)}, 1000, scope), wire)
        connection.data_received(SETTINGS + opened(1, b"/s/Endless"))
        await asyncio.sleep(0)
        if by_client:
            connection.data_received(message(1, bytes(1001)))
        else:
            calls[0].fail(errors.error(errors.NO_LEADER))
        async with asyncio.timeout(30):
            await ended.wait()


async def test_calls_that_were_answered_may_be_cancelled_without_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http2, "MAX_RESETS", 100)

    async def echo(call: MessageStream) -> None:
        while (body := await call.receive()) is not None:
            call.send(body)

    async def silent(call: MessageStream) -> None:
        await asyncio.Event().wait()

    async with Scope() as scope:
        handler = GrpcHandler(
            {b"/s/Stream": Method(streaming=echo), b"/s/Silent": Method(streaming=silent)}, 1000, scope
        )
        for path, is_welcome in ((b"/s/Stream", True), (b"/s/Silent", False)):
            wire = Wire()
            connection = http2.Connection(handler, wire)
            connection.data_received(SETTINGS)
            streams = range(1, 2 * http2.MAX_RESETS + 4, 2)
            connection.data_received(b"".join(opened(stream, path) + message(stream, b"x") for stream in streams))
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            connection.data_received(
                b"".join(
                    http2.frame(http2.RST_STREAM, 0, stream, struct.pack(">I", http2_frames.CANCEL))
                    for stream in streams
                )
            )
            assert wire.closing is not is_welcome


def opens(stream: int, size: int) -> bytes:
    return http2.frame(http2.WINDOW_UPDATE, 0, stream, struct.pack(">I", size))


async def test_a_large_answer_leaves_room_for_others_on_its_connection() -> None:
    wire = Wire()
    async with Scope() as scope:
        connection = http2.Connection(
            GrpcHandler({b"/s/Big": Method(lambda body: bytes(1 << 20)), b"/s/Echo": METHODS[b"/s/Echo"]}, 1000, scope),
            wire,
        )
        connection.data_received(
            SETTINGS + request(1, b"/s/Big", b"") + request(3, b"/s/Big", b"") + request(5, b"/s/Echo", b"hello")
        )
        connection.data_received(opens(1, 1 << 21) + opens(3, 1 << 21))
        await asyncio.sleep(0)
        wire.data.clear()
        for _ in range(6):
            connection.data_received(opens(0, http2.MAX_FRAME))
        await asyncio.sleep(0)
        frames = [frame for frame in wire.frames() if frame[0] == http2.DATA]
        assert 5 in [frame[2] for frame in frames[:3]]
        sent = [sum(len(frame[3]) for frame in frames if frame[2] == stream) for stream in (1, 3)]
        assert abs(sent[0] - sent[1]) <= http2.MAX_FRAME


async def test_one_answer_may_be_larger_than_all_that_may_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http2, "MAX_BLOCKED_AT_ALL", 100_000)
    aborted = []
    monkeypatch.setattr(Wire, "abort", lambda wire: aborted.append(wire))
    await connected(SETTINGS + request(1, b"/s/Big", b"") + request(3, b"/s/Echo", b"hello"))
    assert not aborted
    await connected(SETTINGS + request(1, b"/s/Big", b"") + request(3, b"/s/Big", b""))
    assert aborted


async def test_answers_leave_no_faster_than_the_network_takes_them() -> None:
    """However wide the client has opened its windows: what they let through at once may be more than a member should
    keep in a buffer.
    """

    class Slow(Wire):
        def write(self, data: bytes | bytearray | memoryview) -> None:  # type: ignore[override]
            super().write(data)
            if len(data) > 10_000:
                connection.pause_writing()

    wire = Slow()
    async with Scope() as scope:
        connection = http2.Connection(GrpcHandler(METHODS, 1000, scope), wire)
        wide = http2.frame(http2.SETTINGS, 0, 0, struct.pack(">HI", 4, 1 << 30))
        connection.data_received(
            SETTINGS + wide + opens(0, 1 << 30) + request(1, b"/s/Big", b"") + request(3, b"/s/Echo", b"hello")
        )
        await asyncio.sleep(0)
        assert len(wire.data) < 5 * http2.MAX_FRAME
        while connection.blocked_bytes:
            connection.resume_writing()
        await asyncio.sleep(0)
    sent = {
        stream: sum(len(frame[3]) for frame in wire.frames() if frame[0] == http2.DATA and frame[2] == stream)
        for stream in (1, 3)
    }
    assert sent == {1: 200_005, 3: 10}


async def test_calls_go_on_beside_one_answer_of_any_size(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http2, "MAX_BLOCKED", 100_000)
    for large, refused in ((1, []), (2, [5])):
        sent = b"".join(request(2 * number + 1, b"/s/Big", b"") for number in range(large))
        wire = await connected(SETTINGS + sent + request(2 * large + 1, b"/s/Echo", b"hello"))
        assert [frame[2] for frame in wire.frames() if frame[0] == http2.RST_STREAM] == refused


async def test_a_client_that_takes_no_answers_gets_no_more_calls() -> None:
    big = bytes(1 << 20)
    wire = Wire()
    async with Scope() as scope:
        connection = http2.Connection(GrpcHandler({b"/s/Big": Method(lambda body: big)}, 1000, scope), wire)
        connection.data_received(SETTINGS)
        count = 2 * http2.MAX_BLOCKED // len(big)
        for number in range(count):
            connection.data_received(request(2 * number + 1, b"/s/Big", b""))
        await asyncio.sleep(0)
        refused = [frame[2] for frame in wire.frames() if frame[0] == http2.RST_STREAM]
        assert len(refused) == count - http2.MAX_BLOCKED // len(big) - 2
        assert connection.blocked_bytes < http2.MAX_BLOCKED + 3 * len(big)
        # It reads: everything that was answered arrives, and calls are taken again.
        for stream in range(1, 2 * count, 2):
            connection.data_received(http2.frame(http2.WINDOW_UPDATE, 0, stream, struct.pack(">I", 1 << 24)))
        connection.data_received(http2.frame(http2.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        assert connection.blocked_bytes == 0
        connection.data_received(request(2 * count + 1, b"/s/Big", b""))
        assert connection.blocked_bytes > 0
        connection.connection_lost(None)
        assert connection.blocked_bytes == 0
