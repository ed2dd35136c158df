"""Watches that are behind are fed from history: in turns, a bounded batch at a time, and not at all while their client
does not read.
"""

import asyncio
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.etcd.member.limits import Limits
from kubette.etcd.mvcc import watchers
from kubette.etcd.mvcc.store import Change, Store
from kubette.etcd.mvcc.watchers import Watcher, WatcherHub
from kubette.etcd.services.watch import QUEUE_BYTES, Watch
from kubette.etcd.state.apply import State, empty_state
from kubette.etcd_api import rpc_pb2 as pb
from kubette.stdx.tasks import Scope

COUNT = 3000


class CountingStore(Store):
    """Tells how many changes were looked up."""

    looked_up = 0

    def changes_since(self, main: int, limit: int) -> tuple[list[Change], int]:
        found = super().changes_since(main, limit)
        self.looked_up += len(found[0])
        return found


def put(store: Store, value: bytes = b"v") -> list[Change]:
    transaction = store.begin()
    transaction.put(b"key", value)
    return transaction.end()


def test_watches_take_turns_and_one_turn_is_short() -> None:
    batch = watchers.BATCH_BYTES // watchers.CHANGE_BYTES
    store = CountingStore()
    for _ in range(COUNT):
        put(store)
    hub = WatcherHub(store)
    received: list[list[Change]] = [[] for _ in range(5)]

    def receiver(changes: list[Change]) -> Watcher:
        def deliver(at: int, more: Sequence[Change]) -> bool:
            changes.extend(more)
            return True

        return Watcher(b"key", b"", 2, deliver, lambda compacted: None)

    for each in received:
        hub.add(receiver(each))
    while hub.has_unsynced():
        before = store.looked_up
        assert hub.sync()
        assert store.looked_up - before <= 2 * batch
        lengths = [len(each) for each in received]
        assert max(lengths) - min(lengths) <= batch
    assert [len(each) for each in received] == [COUNT] * len(received)
    assert not hub.sync()


def test_a_batch_of_large_values_is_bounded_by_their_bytes() -> None:
    store = Store()
    for _ in range(20):
        put(store, bytes(1 << 20))
    batches = []

    def deliver(at: int, changes: Sequence[Change]) -> bool:
        batches.append(sum(len(change.record) for change in changes))
        return True

    hub = WatcherHub(store)
    hub.add(Watcher(b"key", b"", 2, deliver, lambda compacted: None))
    while hub.sync():
        pass
    assert sum(batches) > 20 << 20
    assert max(batches) < watchers.BATCH_BYTES + (2 << 20)


class Client:
    """One that has asked for a watch, and reads or does not."""

    over = False
    when_drained: Any = None

    def __init__(self) -> None:
        self.requests: asyncio.Queue[bytes | None] = asyncio.Queue()
        self.requests.put_nowait(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"key")).SerializeToString())
        self.pending = 0
        self.events = 0
        self.responses: list[pb.WatchResponse] = []

    def header(self, name: bytes) -> bytes:
        return b""

    async def receive(self) -> bytes | None:
        return await self.requests.get()

    def send(self, message: bytes) -> None:
        response = pb.WatchResponse.FromString(message)
        self.responses.append(response)
        self.events += len(response.events)

    async def wait_drained(self) -> None:
        pass

    def fail(self, error: Exception) -> None:
        pytest.fail(str(error))


def server_of(state: State) -> Any:
    return SimpleNamespace(
        state=state,
        limits=Limits(),
        sync_watchers=asyncio.Event(),
        header=lambda revision: pb.ResponseHeader(revision=revision).SerializeToString(),
        callers=SimpleNamespace(check_readable=lambda *_: None),
    )


async def test_watches_that_share_an_event_each_get_it_as_they_asked() -> None:
    state = empty_state(1)
    put(state.store, b"old")
    client = Client()
    for request in (
        pb.WatchCreateRequest(key=b"key", watch_id=1, prev_kv=True),
        pb.WatchCreateRequest(key=b"key", watch_id=2, fragment=True),
        pb.WatchCreateRequest(key=b"key", watch_id=3, filters=[pb.WatchCreateRequest.NOPUT]),
    ):
        client.requests.put_nowait(pb.WatchRequest(create_request=request).SerializeToString())
    async with Scope() as scope:
        scope.start(Watch(server_of(state), 600.0).watch(client))
        await asyncio.sleep(0)
        for value, previous in ((b"new", b"old"), (b"newer", b"new")):
            client.responses.clear()
            state.hub.notify(put(state.store, value))
            previous_by_watch = {}
            for response in client.responses:
                (event,) = response.events
                assert response.header.revision == state.store.current
                assert event.kv.value == value
                previous_by_watch[response.watch_id] = event.prev_kv.value
            assert previous_by_watch == {0: b"", 1: previous, 2: b""}


async def test_nothing_is_looked_up_for_a_client_that_does_not_read() -> None:
    state = empty_state(1)
    state.store = state.hub.store = store = CountingStore()
    server = server_of(state)
    client = Client()
    async with Scope() as scope:
        scope.start(Watch(server, 600.0).watch(client))
        await asyncio.sleep(0)
        client.pending = QUEUE_BYTES + 1
        for _ in range(100):
            state.hub.notify(put(store))
            assert not state.hub.sync()
        assert (client.events, store.looked_up) == (0, 0)
        client.pending = 0
        while state.hub.sync():
            pass
        assert client.events == 100
