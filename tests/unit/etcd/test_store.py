"""The store against a naive model: every revision is kept as a whole copy, and every read, event and compaction
compared.
"""

import tracemalloc
from dataclasses import dataclass, field

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from kubette.etcd.mvcc import revision
from kubette.etcd.mvcc.store import Change, CompactedError, FutureRevisionError, Store
from kubette.etcd.mvcc.watchers import Watcher, WatcherHub
from kubette.etcd_api.kv_pb2 import KeyValue

keys = st.sampled_from([b"a", b"b", b"ba", b"c", b"d"])
ranges = st.tuples(keys, st.sampled_from([b"", b"\0", b"b", b"c", b"e"]))


def inside(key: bytes, span: tuple[bytes, bytes]) -> bool:
    start, end = span
    return key == start if not end else start <= key and (end == b"\0" or key < end)


@dataclass
class Receiver:
    """A watch's other end; `open` says whether it reads."""

    events: list[tuple[int, bytes, bool]] = field(default_factory=list)
    open: bool = True
    compacted: int = 0

    def deliver(self, at: int, changes: object) -> bool:
        if self.open:
            self.events += [(revision.main_of(c.revision), c.key, c.deleted) for c in changes]  # type: ignore[attr-defined]
        return self.open

    def cancel(self, at: int) -> None:
        self.compacted = at


class StoreMachine(RuleBasedStateMachine):
    """Random transactions, reads, compactions, watches and restores."""

    def __init__(self) -> None:
        super().__init__()
        self.store = Store()
        self.hub = WatcherHub(self.store)
        self.states: dict[int, dict[bytes, KeyValue]] = {1: {}}
        self.history: list[tuple[int, bytes, bool]] = []
        self.watches: list[tuple[Receiver, Watcher, int, tuple[bytes, bytes]]] = []

    @property
    def now(self) -> dict[bytes, KeyValue]:
        return self.states[self.store.current]

    @rule(
        operations=st.lists(
            st.tuples(st.booleans(), keys, st.binary(max_size=3)),
            min_size=1,
            max_size=3,
            unique_by=lambda each: each[1],
        )
    )
    def transaction(self, operations: list[tuple[bool, bytes, bytes]]) -> None:
        state, at = dict(self.now), self.store.current + 1
        transaction = self.store.begin()
        for deletes, key, value in operations:
            if deletes:
                transaction.delete_range(key)
                if state.pop(key, None) is not None:
                    self.history.append((at, key, True))
            else:
                transaction.put(key, value)
                old = state.get(key)
                state[key] = KeyValue(
                    key=key,
                    value=value,
                    mod_revision=at,
                    create_revision=old.create_revision if old else at,
                    version=old.version + 1 if old else 1,
                )
                self.history.append((at, key, False))
        changes = transaction.end()
        if changes:
            self.states[at] = state
            self.hub.notify(changes)

    @rule(back=st.integers(0, 6), span=ranges, limit=st.integers(0, 3))
    def read(self, back: int, span: tuple[bytes, bytes], limit: int) -> None:
        at = self.store.current - back
        if at < 1:
            return
        if at < self.store.compacted:
            with pytest.raises(CompactedError):
                self.store.range(*span, at=at)
            return
        expected = [pair for key, pair in sorted(self.states[at].items()) if inside(key, span)]
        result = self.store.range(*span, at=at, limit=limit)
        assert result.count == len(expected)
        assert [KeyValue.FromString(record) for record in result.records] == (expected[:limit] if limit else expected)

    @rule(back=st.integers(-1, 6))
    def compact(self, back: int) -> None:
        at = self.store.current - back
        if at > self.store.current:
            with pytest.raises(FutureRevisionError):
                self.store.compact(at)
        elif at <= self.store.compacted:
            with pytest.raises(CompactedError):
                self.store.compact(at)
        else:
            self.store.compact(at)

    @rule(back=st.integers(-2, 5), span=ranges)
    def watch(self, back: int, span: tuple[bytes, bytes]) -> None:
        start = max(1, self.store.current + 1 - back)
        receiver = Receiver()
        watcher = Watcher(*span, start, receiver.deliver, receiver.cancel)
        self.hub.add(watcher)
        self.watches.append((receiver, watcher, start, span))

    @rule(which=st.integers(0, 20), opened=st.booleans())
    def slow_down(self, which: int, opened: bool) -> None:
        if self.watches:
            self.watches[which % len(self.watches)][0].open = opened

    @rule()
    def restore(self) -> None:
        """Down to a file's content and up again."""
        again = Store()
        again.restore(list(self.store.items()), self.store.compacted)
        assert again.current == self.store.current, "the newest revision always leaves a record"
        assert again.hash_kv() == self.store.hash_kv()
        self.store = again
        self.hub.replace_store(again)

    @invariant()
    def watches_are_ordered_unique_and_reliable(self) -> None:
        """What a watch has seen is the history from its start, filtered; behind, it is a prefix of it."""
        while self.hub.has_unsynced() and self.hub.sync():
            pass
        for receiver, watcher, start, span in self.watches:
            expected = [each for each in self.history if each[0] >= start and inside(each[1], span)]
            if receiver.compacted:
                assert (
                    start < receiver.compacted
                    or not receiver.open
                    or receiver.events == expected[: len(receiver.events)]
                )
            elif receiver.open and self.hub.is_synced(watcher):
                assert receiver.events == expected
            else:
                assert receiver.events == expected[: len(receiver.events)]


TestStore = StoreMachine.TestCase
TestStore.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)


def changes_of(store: Store, start: int) -> list[Change]:
    return store.changes_since(start, 100)[0]


def test_a_watch_may_start_at_the_compacted_revision() -> None:
    """The event at the compaction's own revision is not dropped (etcd's issue of 2024; planted bug 19)."""
    store = Store()
    for step in ("put", "delete"):
        transaction = store.begin()
        if step == "put":
            transaction.put(b"a", b"1")
        else:
            transaction.delete_range(b"a")
        transaction.end()
    store.compact(3)
    assert [(c.key, c.deleted) for c in changes_of(store, 3)] == [(b"a", True)]
    with pytest.raises(CompactedError):
        changes_of(store, 2)
    transaction = store.begin()
    transaction.put(b"b", b"1")
    transaction.end()
    store.compact(4)
    assert store.key_count == 1


def test_a_deletion_at_the_compacted_revision_is_not_in_the_hash() -> None:
    """Upstream's definition: members before 3.4.34 and 3.5.16 drop it, and must come to the same."""
    store = Store()
    for deletes in (False, True):
        transaction = store.begin()
        transaction.delete_range(b"a") if deletes else transaction.put(b"a", b"1")
        transaction.end()
    assert store.hash_kv() != Store().hash_kv()
    store.compact(3)
    assert store.record_count == 1
    assert store.hash_kv() == Store().hash_kv()


def test_a_hash_that_is_worked_out_later_is_of_the_moment_when_it_was_asked_for() -> None:
    store = Store()

    def put(value: bytes) -> None:
        transaction = store.begin()
        transaction.put(b"a", value)
        transaction.end()

    put(b"1")
    put(b"2")
    then, later = store.hash_kv(), store.hashing()
    put(b"3")
    store.compact(store.current)
    assert later() == then != store.hash_kv()


def test_delete_then_create_starts_at_version_one() -> None:
    store = Store()
    for operation in ("put", "put", "delete", "put"):
        transaction = store.begin()
        if operation == "put":
            transaction.put(b"a", b"x")
        else:
            transaction.delete_range(b"a")
        transaction.end()
    pair = KeyValue.FromString(store.range(b"a").records[0])
    assert (pair.version, pair.create_revision, pair.mod_revision) == (1, 5, 5)


def test_a_small_key_costs_less_than_400_bytes_in_all() -> None:
    store = Store()
    tracemalloc.start()
    try:
        for number in range(5000):
            transaction = store.begin()
            transaction.put(b"/small/%08d" % number, b"x" * 16)
            transaction.end()
        assert tracemalloc.get_traced_memory()[0] / 5000 < 400
    finally:
        tracemalloc.stop()


def test_a_watch_that_had_everything_outlives_the_compaction_of_a_newer_store() -> None:
    """A snapshot takes the store's place: what it has forgotten, a watch in step has seen, or did not ask for."""
    stores = (Store(), Store())
    receiver = Receiver()
    hub = WatcherHub(stores[0])
    hub.add(Watcher(b"b", b"", 2, receiver.deliver, receiver.cancel))
    for store, keys in ((stores[0], (b"a", b"a")), (stores[1], (b"a", b"a", b"a", b"b"))):
        for key in keys:
            transaction = store.begin()
            transaction.put(key, b"x")
            transaction.end()
        while hub.sync():
            pass
    stores[1].compact(3)
    hub.replace_store(stores[1])
    while hub.sync():
        pass
    assert (receiver.compacted, receiver.events) == (0, [(5, b"b", False)])
