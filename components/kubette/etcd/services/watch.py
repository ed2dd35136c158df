"""The Watch service: many watches on one stream, each fed by the hub, at the pace of the client.

A client that does not read stops being fed as soon as QUEUE_BYTES wait for it: its watches become unsynced and go on
from history when it reads again (see mvcc/watchers.py).
"""

import asyncio
import functools
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kubette.etcd.member.limits import REQUEST_OVERHEAD_BYTES
from kubette.etcd.member.server import Server
from kubette.etcd.mvcc import revision
from kubette.etcd.mvcc.store import Change
from kubette.etcd.mvcc.watchers import Watcher
from kubette.etcd.serving.grpc import MessageStream, Method
from kubette.etcd.wire import bytes_field, int_field
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.kv_pb2 import KeyValue

QUEUE_BYTES = 4 << 20  # waiting for one client
MAX_WATCHES = 100_000  # on one stream
_CACHE = 2048
_CACHE_BYTES = 16 << 20
_NO_WATCH_ID = -1


@dataclass(slots=True)
class _Batch:
    """The parts of a WatchResponse that do not depend on the watch's ID."""

    changes: Sequence[Change]
    prev_kv: bool
    header: bytes
    events: list[bytes]


class EventCache:
    """Caches encoded events, so that each is encoded once for all watchers."""

    def __init__(self) -> None:
        self._events: dict[tuple[int, bool], bytes] = {}
        self._bytes = 0
        self._last: _Batch | None = None

    def batch(self, at: int, changes: Sequence[Change], prev_kv: bool, header: Callable[[int], bytes]) -> _Batch:
        """Encode the changes, or reuse the last encoding, as the hub gives one list to many watchers in a row."""
        last = self._last
        if last is None or last.changes is not changes or last.prev_kv != prev_kv:
            events = [self.event(change, prev_kv) for change in changes]
            last = self._last = _Batch(changes, prev_kv, header(at), events)
        return last

    def event(self, change: Change, prev_kv: bool) -> bytes:
        key = (change.revision, prev_kv)
        found = self._events.get(key)
        if found is None:
            if len(self._events) >= _CACHE or self._bytes > _CACHE_BYTES:
                self.clear()
            found = self._events[key] = bytes_field(11, _encode(change, prev_kv))
            self._bytes += len(found)
        return found

    def clear(self) -> None:
        """Clear the cache after the store is replaced, because a revision may now mean a different change."""
        self._events.clear()
        self._last = None
        self._bytes = 0


def _encode(change: Change, prev_kv: bool) -> bytes:
    if change.deleted:
        pair = KeyValue(key=change.key, mod_revision=revision.main_of(change.revision)).SerializeToString()
        event = int_field(1, 1) + bytes_field(2, pair)
    else:
        event = bytes_field(2, change.record)
    if prev_kv and change.previous is not None:
        event += bytes_field(3, change.previous)
    return event


class Watch:
    """Serves the calls of the Watch service."""

    def __init__(self, server: Server, progress_interval_s: float) -> None:
        self._server = server
        self._cache = EventCache()
        self._progress_interval_s = progress_interval_s
        self._streams: dict[_Stream, None] = {}
        self._ended_events = 0  # events sent on streams that have ended

    def methods(self) -> dict[bytes, Method]:
        return {b"/etcdserverpb.Watch/Watch": Method(streaming=self.watch)}

    def statistics(self) -> dict[str, int]:
        sent = self._ended_events + sum(stream.sent_events for stream in self._streams)
        return {"streams": len(self._streams), "events": sent, **self._server.state.hub.statistics()}

    async def watch(self, call: MessageStream) -> None:
        stream = _Stream(self._server, self._cache, call)
        self._streams[stream] = None
        call.when_drained = self._server.sync_watchers.set
        try:
            while (body := await call.receive()) is not None:
                stream.handle(pb.WatchRequest.FromString(body))
                if stream.full():
                    # Take no more requests until the client reads its responses. What it can send meanwhile is bounded.
                    await call.wait_drained()
            # A client may stop sending and go on listening.
            await asyncio.get_running_loop().create_future()
        finally:
            del self._streams[stream]
            self._ended_events += stream.sent_events
            stream.close()

    def fail_leaderless(self) -> None:
        """End the streams that require a leader when there is none."""
        for stream in list(self._streams):
            if stream.requires_leader:
                stream.fail(errors.error(errors.NO_LEADER))

    def answer_progress(self) -> None:
        """Retry the progress requests that came while a watch of their stream was behind."""
        for stream in self._streams:
            if stream.progress_wanted:
                stream.progress()

    async def notify_progress(self) -> None:
        """Periodically send progress notifications to the idle watches that asked for them."""
        while True:
            await asyncio.sleep(self._progress_interval_s)
            for stream in self._streams:
                stream.notify_progress()


class _Stream:
    """The watches of one stream."""

    def __init__(self, server: Server, cache: EventCache, call: MessageStream) -> None:
        self._server = server
        self._cache = cache
        self._call = call
        self._watches: dict[int, _Watch] = {}
        self._next_id = 0
        self.sent_events = 0
        self.progress_wanted = False
        self.requires_leader = call.header(b"hasleader") == b"true"

    def handle(self, request: pb.WatchRequest) -> None:
        kind = request.WhichOneof("request_union")
        if kind == "create_request":
            self._create(request.create_request)
        elif kind == "cancel_request":
            self._cancel(request.cancel_request.watch_id)
        elif kind == "progress_request":
            self.progress_wanted = True
            self.progress()

    def _header(self, at: int) -> bytes:
        return bytes_field(1, self._server.header(at))

    def _refusal(self, request: pb.WatchCreateRequest) -> str:
        """Return why the watch cannot be created, or an empty string if it can."""
        if request.start_revision < 0:
            return errors.COMPACTED[1]
        try:
            self._server.callers.check_readable(request.key or b"\0", request.range_end)
        except errors.RpcError as error:
            # Go's words for it
            return f"rpc error: code = {error.code.name.title().replace('_', '')} desc = {error.message}"
        if request.range_end and request.range_end != b"\0" and (request.key or b"\0") >= request.range_end:
            return "mvcc: watcher range is empty"
        if request.watch_id and request.watch_id in self._watches:
            return "mvcc: duplicate watch ID provided on the WatchStream"
        return "etcdserver: too many watches on one stream" if len(self._watches) >= MAX_WATCHES else ""

    def _create(self, request: pb.WatchCreateRequest) -> None:
        server = self._server
        current = server.state.store.current
        if reason := self._refusal(request):
            parts = (
                self._header(current),
                int_field(2, _NO_WATCH_ID),
                int_field(3, 1),
                int_field(4, 1),
                bytes_field(6, reason.encode()),
            )
            self._call.send(b"".join(parts))
            return
        watch_id = request.watch_id
        if not watch_id:
            while self._next_id in self._watches:
                self._next_id += 1
            watch_id = self._next_id
            self._next_id += 1
        watch = _Watch(self, watch_id, request)
        self._watches[watch_id] = watch
        self._call.send(self._header(current) + int_field(2, watch_id) + int_field(3, 1))
        start = request.start_revision if request.start_revision > 0 else current + 1
        watch.watcher.next_revision = start
        server.state.hub.add(watch.watcher)
        if start <= current:
            server.sync_watchers.set()

    def _cancel(self, watch_id: int) -> None:
        watch = self._watches.pop(watch_id, None)
        if watch is not None:
            self._server.state.hub.remove(watch.watcher)
            self._call.send(self._header(self._server.state.store.current) + int_field(2, watch_id) + int_field(4, 1))

    def cancel_compacted(self, watch_id: int, compacted: int) -> None:
        self._watches.pop(watch_id, None)
        # As upstream, the header carries no revision.
        parts = (self._header(0), int_field(2, watch_id), int_field(4, 1), int_field(5, compacted))
        self._call.send(b"".join(parts))

    def full(self) -> bool:
        return self._call.pending > QUEUE_BYTES

    def deliver(self, watch: "_Watch", at: int, changes: Sequence[Change]) -> bool:
        """Send the changes, unless too much waits for the client already."""
        if self._call.pending > QUEUE_BYTES:
            return False
        watch.quiet = False
        batch = self._cache.batch(at, changes, watch.prev_kv, self._header)
        head = batch.header + watch.id_field
        self.sent_events += len(changes)
        if watch.fragment:
            self._send_in_fragments(head, batch.events)
        else:
            self._call.send(head + b"".join(batch.events))
        return True

    def _send_in_fragments(self, head: bytes, events: Sequence[bytes]) -> None:
        limit = self._server.limits.max_request_bytes + REQUEST_OVERHEAD_BYTES - len(head)
        part: list[bytes] = []
        size = 0
        for event in events:
            if part and size + len(event) >= limit:
                self._call.send(head + int_field(7, 1) + b"".join(part))
                part = []
                size = 0
            part.append(event)
            size += len(event)
        self._call.send(head + b"".join(part))

    def _is_in_step(self, watch: "_Watch") -> bool:
        """Return whether the watch has received every event up to the current revision.

        A watch that starts in the future does not count, because a client resumes after the last revision it was sent.
        """
        state = self._server.state
        return state.hub.is_synced(watch.watcher) and watch.watcher.next_revision <= state.store.current + 1

    def progress(self) -> None:
        """Answer a progress request once every watch of the stream has all events up to the revision it names."""
        if all(map(self._is_in_step, self._watches.values())):
            self.progress_wanted = False
            self._call.send(self._header(self._server.state.store.current) + int_field(2, _NO_WATCH_ID))

    def notify_progress(self) -> None:
        if self._call.pending:
            return  # A client with unread responses needs no progress notification.
        current = self._server.state.store.current
        for watch in self._watches.values():
            if watch.progress_notify and watch.quiet and self._is_in_step(watch):
                self._call.send(self._header(current) + int_field(2, watch.id))
            watch.quiet = True

    def fail(self, error: errors.RpcError) -> None:
        self.close()
        self._call.fail(error)

    def close(self) -> None:
        watches = self._watches
        self._watches = {}
        for watch in watches.values():
            self._server.state.hub.remove(watch.watcher)


class _Watch:
    """One watch, as its client asked for it."""

    def __init__(self, stream: _Stream, watch_id: int, request: pb.WatchCreateRequest) -> None:
        self.id = watch_id
        self.id_field = int_field(2, watch_id)
        self.prev_kv = request.prev_kv
        self.fragment = request.fragment
        self.progress_notify = request.progress_notify
        self.quiet = True
        # An empty key with a range end means "from the first key on".
        self.watcher = Watcher(
            request.key or b"\0",
            request.range_end,
            0,
            functools.partial(stream.deliver, self),
            lambda compacted: stream.cancel_compacted(watch_id, compacted),
            no_put=pb.WatchCreateRequest.NOPUT in request.filters,
            no_delete=pb.WatchCreateRequest.NODELETE in request.filters,
            has_room=lambda: not stream.full(),
        )
