"""Watch: the current state or a revision, then every change, as lines of JSON, frames of Protobuf or WebSocket
messages.

The watcher is a position in the cache's log (see `storage.cacher`). Per wake-up it takes all that is new, filters, and
writes the frames in few pieces; the frames are encoded once for all watchers that see an event alike. A client too slow
for the log loses its place and is cut off: it lists again. What goes wrong once the stream has begun is an ERROR event,
as upstream has it. A watch from a revision that has not come yet waits for it in silence, also as upstream.
"""

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from typing import Any, Protocol, cast

import orjson
from aiohttp import web
from aiohttp.http import StreamWriter

from kubette.apimachinery import protobuf_encoding, status, watch
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.audit import auditor as audit
from kubette.kube_apiserver.auth import authenticators
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters import answer
from kubette.kube_apiserver.filters.answer import Answer, warning_header
from kubette.kube_apiserver.storage.cacher import Cacher, Event, HistoryGone, LostPlace
from kubette.kube_apiserver.storage.feed import TooLarge
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.verbs import list as list_verb
from kubette.kube_apiserver.verbs import options, render
from kubette.kube_apiserver.verbs.selection import Selection
from kubette.stdx.tasks import Scope

BOOKMARK_S = 60.0  # "about every minute" (API concepts)
_LAST_BOOKMARK_S = 2.0  # One more comes this long before the timeout, so that the next watch resumes from there.
# The size of one write, not counting its last frame. This bounds the memory that a stalled watcher holds.
CHUNK_BYTES = 256 * 1024
WRITE_TIMEOUT_S = 60.0  # a peer that takes nothing for this long is gone
# A busy server lets changes collect for this long after each write to a watcher. Each is a system call, and wakes a
# client that competes for the core.
COLLECT_S = 0.05
BUSY_FROM_REQUESTS = 16


class Sink(Protocol):
    """The destination of a watch's frames."""

    async def send(self, frames: Iterable[bytes]) -> None: ...


@contextlib.asynccontextmanager
async def _patience(connection: web.RequestHandler) -> AsyncIterator[None]:
    """Abort the connection, or with HTTP/2 the stream, and raise ConnectionResetError if a write blocks for too long.

    A graceful close would wait behind all the data that the peer has not read.
    """
    try:
        async with asyncio.timeout(WRITE_TIMEOUT_S):
            yield
    except TimeoutError:
        if connection.transport is not None:
            connection.transport.abort()
        raise ConnectionResetError("the watcher does not read") from None


def _pieces(frames: Iterable[bytes]) -> Iterator[bytes]:
    piece = []
    size = 0
    for frame in frames:
        piece.append(frame)
        size += len(frame)
        if size >= CHUNK_BYTES:
            yield b"".join(piece)
            piece = []
            size = 0
    if piece:
        yield b"".join(piece)


class _Chunks:
    """Frames one after another in a chunked response."""

    def __init__(self, request: web.BaseRequest) -> None:
        self._writer = cast(StreamWriter, request.writer)
        self._connection = request.protocol

    async def send(self, frames: Iterable[bytes]) -> None:
        for piece in _pieces(frames):
            await self._writer.write(piece, drain=False)
            if self._connection.writing_paused:  # Start a timer only now, because it costs as much as the write.
                async with _patience(self._connection):
                    await self._writer.drain()


class _Messages:
    """Frames as WebSocket messages: text, or binary for Protobuf."""

    def __init__(self, request: web.BaseRequest, socket: web.WebSocketResponse, is_protobuf: bool) -> None:
        self._connection = request.protocol
        self._socket = socket
        self._is_protobuf = is_protobuf

    async def send(self, frames: Iterable[bytes]) -> None:
        async with _patience(self._connection):
            for frame in frames:
                if self._is_protobuf:
                    await self._socket.send_bytes(protobuf_encoding.unframed(frame))
                else:
                    await self._socket.send_str(frame.decode().rstrip("\n"))


async def handle(call: Call) -> Answer | web.StreamResponse:
    opts = options.list_options(call.query, watching=True, has_watch_list=call.core.features["WatchList"])
    store = call.resource.store
    assert store is not None
    selection = list_verb.selection_of(call, opts)
    await store.wait_ready()
    watcher = Watcher(call, store.cacher, selection, opts)
    request = call.request
    if "websocket" in request.headers.get("Upgrade", "").lower():
        # A browser that offers protocols hangs up unless one of them is taken.
        offered = authenticators.without_token(request.headers.get("Sec-WebSocket-Protocol", ""))
        socket = web.WebSocketResponse(heartbeat=None, autoping=True, protocols=offered[:1])
        await socket.prepare(request)
        audit.started(request, 101)
        async with Scope() as scope:
            scope.start(_discard_input(socket), "websocket-watch")
            await watcher.run(_Messages(request, socket, call.form.is_protobuf))
        await socket.close()
        return socket
    content_type = f"{call.form.media_type};stream=watch" if call.form.is_protobuf else "application/json"
    response = answer.stream(request)
    response.headers["Content-Type"] = content_type
    for message in call.warnings:
        response.headers.add("Warning", warning_header(message))
    await response.prepare(request)
    audit.started(request, 200)
    # The headers leave at once: clients wait for them before they consider the watch open.
    await watcher.run(_Chunks(request))
    if not call.core.stopping.is_set():  # A shutdown chooses the moment at which each watch ends.
        await response.write_eof()
    return response


async def _discard_input(socket: web.WebSocketResponse) -> None:
    """Read and discard the client's messages, because only reading handles its pings and its close."""
    async for _ in socket:
        pass


def _next_bookmark(now: float, deadline: float) -> float:
    last = deadline - _LAST_BOOKMARK_S
    return min(now + BOOKMARK_S, last) if now < last else math.inf


class Watcher:
    """One watch from its beginning to its end."""

    def __init__(self, call: Call, cacher: Cacher, selection: Selection, opts: options.ListOptions) -> None:
        self._call = call
        self._cacher = cacher
        self._selection = selection
        self._opts = opts
        # Watchers that see the same events in the same form share the encoded frames.
        form = call.form
        shares = form.transform in ("", "PartialObjectMetadata")
        self._shared_key = (render.named(call), form.is_protobuf) if shares else None
        self._framed = protobuf_encoding.frame if form.is_protobuf else watch.frame
        self._first_table = form.transform == "Table"
        self._wants_state = (
            opts.send_initial_events if opts.send_initial_events is not None else opts.resource_version in ("", "0")
        )
        self._seen = 0  # the client's revision, if the cache has not reached it

    async def run(self, sink: Sink) -> None:
        """Stream events until the timeout, until either side stops, or until an error, which is sent as an event."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._timeout_s()
        try:
            with self._noting_future_start():
                await self._run(sink, deadline)
        except ApiError as error:
            await sink.send([self._plain(watch.ERROR, error.to_status())])
        except HistoryGone:
            await sink.send([self._plain(watch.ERROR, status.expired().to_status())])
        except LostPlace:
            # Just close. The client resumes from its last revision, and gets a 410 if that is gone.
            return
        except TimeoutError:
            return

    def _noting_future_start(self) -> contextlib.AbstractContextManager[None]:
        """Note a client that is ahead of the cache. It comes from a faster server, or etcd has been restored."""
        revision = options.resource_version(self._opts.resource_version)
        if self._wants_state or revision <= self._cacher.revision:
            return contextlib.nullcontext()
        self._seen = revision
        return self._call.core.staleness.waiting(self._call.user.name, revision)

    def _timeout_s(self) -> float:
        if self._opts.timeout_s > 0:
            return float(self._opts.timeout_s)
        minimum = float(self._call.core.config.options.min_request_timeout)
        return minimum * (1.0 + self._call.core.rng.random())

    async def _run(self, sink: Sink, deadline: float) -> None:
        cacher = self._cacher
        loop = asyncio.get_running_loop()
        incarnation = cacher.incarnation  # a reset from here on makes `since` raise
        position = await self._begin(sink)
        next_bookmark = _next_bookmark(loop.time(), deadline)
        stopping = self._call.core.stopping
        while True:
            is_last_turn = stopping.is_set()
            events = cacher.since(position, incarnation)
            revision = cacher.revision if is_last_turn else 0
            if events:
                position += len(events)
                if events[0].revision <= self._seen:
                    events = [event for event in events if event.revision > self._seen]
                if self._call.resource.codec is not None:
                    events = await self._converted(events)
                frames = [frame for event in events if (frame := self._frame(event)) is not None]
                if frames:
                    await sink.send(frames)
                    if self._call.core.requests_under_way >= BUSY_FROM_REQUESTS:
                        await asyncio.sleep(COLLECT_S)
            if is_last_turn:
                # Upstream's stop takes a minute, in which a bookmark comes. Without one, the client's revision may be
                # older than the next server's cache.
                if self._opts.bookmarks and revision >= self._seen:
                    await sink.send([self._bookmark(revision)])
                return
            if events:
                continue
            now = loop.time()
            if now >= deadline or self._call.resource not in self._call.core.resources:
                return
            if self._opts.bookmarks and now >= next_bookmark:
                if cacher.revision >= self._seen:  # A bookmark must not take the client back.
                    await sink.send([self._bookmark(cacher.revision)])
                next_bookmark = _next_bookmark(now, deadline)
                continue
            until = deadline
            if self._opts.bookmarks:
                until = min(next_bookmark, deadline)
            await cacher.wait_changed(position, until)

    async def _begin(self, sink: Sink) -> int:
        """Send the initial state if there is to be one; returns where the changes begin."""
        opts = self._opts
        cacher = self._cacher
        core = self._call.core
        revision = options.resource_version(opts.resource_version)
        if self._seen:
            return cacher.end
        if revision > cacher.revision:
            try:
                await core.feed.wait_for_seen(revision)
            except TooLarge as error:
                raise status.too_large_resource_version(revision, cacher.revision) from error
        elif not revision and opts.resource_version != "0":
            store = self._call.resource.store
            assert store is not None
            await store.consistent()
        if not self._wants_state:
            if not revision:
                return cacher.end
            position = cacher.position_after(revision)
            if position is None:
                raise status.too_old_resource_version(revision, cacher.floor)
            return position
        # One moment: the records, the position and the revision belong together, so no await until all three are taken.
        if self._selection.name is not None and self._selection.namespace:
            found = cacher.items.get(f"{self._selection.namespace}/{self._selection.name}")
            records = [found] if found is not None else []
        else:
            records = [cacher.items[key] for key in cacher.select(self._selection.namespace)]
        position = cacher.end
        seen = cacher.revision
        frames: list[bytes] = []
        size = 0
        for found in await self._call.resource.read(records):
            if not self._selection.matches(found):
                continue
            frames.append(self._encode(watch.ADDED, found))
            size += len(frames[-1])
            if size >= CHUNK_BYTES:
                await sink.send(frames)
                frames = []
                size = 0
        if opts.send_initial_events and opts.bookmarks:
            frames.append(self._bookmark(seen, initial_events_end=True))
        if frames:
            await sink.send(frames)
        return position

    async def _converted(self, events: Sequence[Event]) -> list[Event]:
        """Convert a custom resource's events to the watched version. Only selectors need the previous objects."""
        read = self._call.resource.read
        current = await read([event.current for event in events])
        stored = (
            [] if self._selection.everything else [event.previous for event in events if event.previous is not None]
        )
        previous: dict[Record | None, Record] = dict(zip(stored, await read(stored), strict=True))
        return [
            Event(event.type, event.revision, now, previous.get(event.previous), event.at)
            for event, now in zip(events, current, strict=True)
        ]

    def _frame(self, event: Event) -> bytes | None:
        """Encode an event for this watcher. An object that enters or leaves the selection is ADDED or DELETED."""
        selection = self._selection
        if selection.everything:
            if selection.prefix and not event.current.key.startswith(selection.prefix):
                return None
            return self._shared(event, event.type, event.current)
        is_now = event.type != watch.DELETED and selection.matches(event.current)
        was = event.previous is not None and selection.matches(event.previous)
        if is_now:
            return self._shared(event, watch.MODIFIED if was else watch.ADDED, event.current)
        if not was or event.previous is None:
            return None
        last = event.current if event.type == watch.DELETED else event.previous.at_revision(event.revision)
        return self._encode(watch.DELETED, last)

    def _shared(self, event: Event, type: str, found: Record) -> bytes:
        if self._shared_key is None:
            return self._encode(type, found)
        key = (type, self._shared_key)
        frame = event.frames.get(key)
        if frame is None:
            frame = event.frames[key] = self._encode(type, found)
        return frame

    def _encode(self, type: str, found: Record) -> bytes:
        if not self._first_table and self._call.form.transform == "Table":
            # Only the first Table of a watch has the columns.
            encoded = orjson.dumps(
                render.table(self._call, [found], {"resourceVersion": str(found.revision)}, with_columns=False)
            )
        else:
            encoded = render.one_bytes(self._call, found)
            self._first_table = False
        return self._framed(type, encoded)

    def _plain(self, type: str, obj: dict[str, Any]) -> bytes:
        return self._framed(type, render.plain_bytes(self._call, obj))

    def _bookmark(self, revision: int, initial_events_end: bool = False) -> bytes:
        obj = watch.bookmark(*render.named(self._call), str(revision), initial_events_end=initial_events_end)
        if self._call.form.transform == "Table":
            obj = render.bookmark_table(self._call, obj["metadata"])
        elif not self._call.form.is_protobuf:
            obj = render.with_zero_values(self._call, obj)
        return self._plain(watch.BOOKMARK, obj)
