"""The one stream of changes from etcd, and what "now" means.

One watch covers the whole key space, foreign keys included. That costs little and buys something simple: every revision
of etcd shows up on the stream, so "have I seen everything up to revision R" is a comparison of two numbers and needs no
progress notices (whose order etcd got wrong for years, #15220). A consistent read is therefore: ask etcd which revision
it is at (`probe`, shared by all requests that wait), wait until the stream has reached it, answer from memory
(KEP-2340).

Several events of one revision arrive in one response; subscribers are woken once per response.

The stream cannot stay behind: when it is, writers wait for it (`keep_pace`), and a read waits for as long as it moves.

An etcd that was restored from a backup has another history. As upstream, the stream resumes at its old revision all
the same, so the caches are stale until the server restarts or etcd reports that revision as compacted. Upstream reads a
single object from etcd and not from its cache, so such a read stays right. To do the same only when it matters, the
last events are looked up again whenever the watch is opened anew (`history_fingerprint`).
"""

import asyncio
import contextlib
import heapq
from collections.abc import Callable, Sequence
from typing import Protocol

from kubette.component_base import logs
from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import FUTURE_REV
from kubette.etcd_client import Client, CompactedError, EtcdError, Watcher
from kubette.kube_apiserver.storage.history_fingerprint import HistoryFingerprint
from kubette.kube_apiserver.storage.record import Unreadable
from kubette.kube_apiserver.storage.shared_read import SharedRead
from kubette.kube_apiserver.storage.values import Sealed
from kubette.stdx import polling

log = logs.logger(__name__)

WAIT_LIMIT_S = 3.0  # upstream's blockTimeout: how long a read waits for the stream before it gives up
MAX_WAITERS = 100_000
LAG_REVISIONS_MAX = 32


class TooLarge(Exception):
    """The stream did not reach the revision in time; the argument is the revision that it has reached."""


class Subscriber(Protocol):
    """One resource's cache."""

    prefix: str
    sealed: Sealed | None  # set if the resource's values are encrypted

    def apply(self, event: kv_pb2.Event) -> None:
        """Take in one event. Raises Unreadable."""
        ...

    def wake(self) -> None: ...

    def reset(self) -> None: ...


class Feed:
    """Delivers etcd's events to the caches.

    `revision` is the newest revision whose events have all been delivered to the subscribers. `has_diverged` says
    that the caches hold events which etcd no longer has.
    """

    def __init__(self, client: Client, etcd_prefix: str, is_sealed: bool = False) -> None:
        self._client = client
        self._is_sealed = is_sealed  # whether subscribers may have encrypted values
        self._root = etcd_prefix.rstrip("/") + "/"
        self._subscribers: dict[bytes, Subscriber] = {}
        self._waiters: list[tuple[int, int, asyncio.Future[None]]] = []
        self._sequence = 0
        self._probes = SharedRead(self._read_revision)
        self._fingerprint = HistoryFingerprint()
        self._cluster_id = 0
        self._watcher: Watcher | None = None
        self._resumed = asyncio.Event()
        self._when_reset: list[Callable[[], None]] = []
        self.has_diverged = False
        self.revision = 0

    def subscribe(self, subscriber: Subscriber) -> None:
        """Deliver the events below `subscriber.prefix` from now on."""
        self._subscribers[subscriber.prefix.encode()] = subscriber

    def unsubscribe(self, subscriber: Subscriber) -> None:
        self._subscribers.pop(subscriber.prefix.encode(), None)

    def when_reset(self, act: Callable[[], None]) -> None:
        """Register `act` to be called when the history has a gap or is another one."""
        self._when_reset.append(act)

    async def start(self) -> None:
        """Read etcd's current revision. Raises EtcdError at once when it cannot be reached."""
        answer = await self._client.range(b"\0", limit=1, keys_only=True, patience_s=0)
        self.revision = int(answer.header.revision)
        self._cluster_id = answer.header.cluster_id

    async def run(self) -> None:
        """Follow etcd for ever. If the history was compacted, make every subscriber list again."""
        while True:
            self._watcher = watcher = self._client.watch(
                b"\0", b"\0", start_revision=self.revision + 1, on_created=self._created
            )
            try:
                async with watcher:
                    async for response in watcher:
                        events: Sequence[kv_pb2.Event] = response.events
                        if events:
                            # Keep the raw events, because they are later compared with etcd's.
                            self._fingerprint.remember(events)
                            if self._is_sealed:
                                events = [await self._opened(event) for event in events]
                        self._deliver(events, int(response.header.revision))
            except CompactedError as error:
                log.warning(
                    "Restarted the watch: history was compacted",
                    revision=self.revision,
                    compacted=error.compact_revision,
                )
                await self._restart()
            except EtcdError as error:
                log.error("Failed to watch etcd", err=error)
                await asyncio.sleep(1)

    async def _created(self, response: pb.WatchResponse) -> None:
        """Check etcd's history whenever the watch is opened or reopened."""
        if not self.has_diverged and not await self._has_same_history(response.header.cluster_id):
            self._diverge()
        self._resumed.set()

    async def _has_same_history(self, cluster_id: int) -> bool:
        for question in self._fingerprint.questions():
            try:
                answer = await self._client.range(question.key, revision=question.revision)
            except EtcdError as error:
                if error.message == FUTURE_REV[1]:
                    return False
                raise
            if not question.is_ours(answer.kvs):
                return False
        return cluster_id == self._cluster_id

    def _diverge(self) -> None:
        self.has_diverged = True
        for act in self._when_reset:
            act()

    async def _restart(self) -> None:
        async for _ in polling.Attempts(pause=1):
            try:
                answer = await self._client.range(b"\0", limit=1, keys_only=True)
                break
            except EtcdError as error:
                log.error("Failed to reach etcd", err=error)
        self.revision = int(answer.header.revision)
        self._cluster_id = answer.header.cluster_id
        self._fingerprint.forget()
        self.has_diverged = False
        for subscriber in list(self._subscribers.values()):
            subscriber.reset()
        for act in self._when_reset:
            act()
        self._release()

    async def _opened(self, event: kv_pb2.Event) -> kv_pb2.Event:
        subscriber = self._find(event.kv.key)
        return event if subscriber is None or subscriber.sealed is None else await subscriber.sealed.opened(event)

    def _deliver(self, events: Sequence[kv_pb2.Event], header_revision: int) -> None:
        touched: list[Subscriber] = []
        revision = self.revision
        for event in events:
            kv = event.kv
            revision = kv.mod_revision
            subscriber = self._find(kv.key)
            if subscriber is not None:
                try:
                    subscriber.apply(event)
                except Unreadable as error:
                    # The next request for the resource lists it again, and gets the error about this object.
                    log.error("Failed to decode an object of the watch", err=error, key=kv.key.decode(errors="replace"))
                    subscriber.reset()
                    continue
                if not touched or touched[-1] is not subscriber:
                    touched.append(subscriber)
        # A notice without events says that nothing else happened up to its header's revision.
        self.revision = max(self.revision, int(revision) if events else header_revision)
        for subscriber in touched:
            subscriber.wake()
        self._release()

    def _find(self, key: bytes) -> Subscriber | None:
        """Return the subscriber of a key. A subscriber's prefix is one or two path segments below the root."""
        first = key.find(b"/", len(self._root))
        if first < 0:
            return None
        found = self._subscribers.get(key[: first + 1])
        if found is None:
            second = key.find(b"/", first + 1)
            if second > 0:
                found = self._subscribers.get(key[: second + 1])
        return found

    def _release(self) -> None:
        while self._waiters and self._waiters[0][0] <= self.revision:
            future = heapq.heappop(self._waiters)[2]
            if not future.done():
                future.set_result(None)

    async def wait_for(self, revision: int, limit_s: float = WAIT_LIMIT_S) -> None:
        """Return once everything up to `revision` has been delivered. Raises TooLarge after `limit_s`."""
        if revision <= self.revision:
            return
        if len(self._waiters) >= MAX_WAITERS:
            raise TooLarge(self.revision)
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._sequence += 1
        heapq.heappush(self._waiters, (revision, self._sequence, future))
        try:
            async with asyncio.timeout(limit_s):
                await future
        except TimeoutError:
            raise TooLarge(self.revision) from None

    async def keep_pace(self, written: int) -> None:
        """Delay the response to a write that is far ahead of the stream.

        The write has already happened, so a stalled stream does not fail it.
        """
        if written - self.revision > LAG_REVISIONS_MAX and self._watcher is not None and self._watcher.is_open:
            with contextlib.suppress(TooLarge):
                await self._catch_up(written)

    async def _catch_up(self, revision: int) -> None:
        """Wait for a revision that etcd has reached. Unlike `wait_for`, give up only if the stream stalls."""
        while (before := self.revision) < revision:
            try:
                await self.wait_for(revision)
            except TooLarge:
                if self.revision <= before:
                    raise

    async def wait_for_seen(self, revision: int) -> None:
        """Wait, like `wait_for`, for a revision that a client says it has seen.

        Raises TooLarge at once if etcd has not reached it, since the client then saw another history.
        """
        if revision <= self.revision:
            return
        with contextlib.suppress(EtcdError):
            if await self.probe() < revision:
                raise TooLarge(self.revision)
        await self.wait_for(revision)

    async def probe(self) -> int:
        """etcd's revision at some moment after this call (a linearizable read).

        Calls that overlap share one request.
        """
        return await self._probes.result()

    async def _read_revision(self) -> int:
        seen = self.revision
        answer = await self._client.range(b"\0", limit=1, keys_only=True)
        revision = int(answer.header.revision)
        if revision < seen and not self.has_diverged:
            self._diverge()
        return revision

    async def consistent(self) -> int:
        """Wait until all writes acknowledged before this call are delivered. Return the revision that proves it.

        As upstream, this only compares revisions, so it proves nothing once the caches have diverged.
        """
        revision = await self.probe()
        if self._watcher is None or not self._watcher.is_open:
            # etcd may be back before the watch is. Until its history is verified, its revision says nothing about the
            # caches.
            await self._wait_resumed()
        await self._catch_up(revision)
        return revision

    async def _wait_resumed(self) -> None:
        self._resumed.clear()
        try:
            async with asyncio.timeout(WAIT_LIMIT_S):
                await self._resumed.wait()
        except TimeoutError:
            raise TooLarge(self.revision) from None
