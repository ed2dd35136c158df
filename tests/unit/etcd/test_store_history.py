"""The store against a plain list of its records. After every step of a seeded history, everything that the store can
tell is compared with what follows from that list.
"""

import random
import struct
from typing import NamedTuple

import google_crc32c
import pytest

from kubette.etcd.mvcc import key_index, revision
from kubette.etcd.mvcc.store import FROM_KEY, CompactedError, FutureRevisionError, Store
from kubette.etcd_api.kv_pb2 import KeyValue

KEYS = (b"a", b"b", b"c", b"d")
# Each range, and the keys in it.
RANGES = {(b"b", b""): b"b", (b"a", FROM_KEY): b"abcd", (b"b", b"d"): b"bc", (b"c", b"c"): b"", (b"c", b"a"): b""}


class Record(NamedTuple):
    """A row of etcd's bucket `key`. A tombstone has only the key."""

    main: int
    sub: int
    pair: KeyValue

    @property
    def is_tombstone(self) -> bool:
        return not self.pair.version

    @property
    def row(self) -> tuple[bytes, bytes]:
        name = struct.pack(">QcQ", self.main, b"_", self.sub) + (b"t" if self.is_tombstone else b"")
        return name, self.pair.SerializeToString()


class History:
    """A store, and the records that it must have."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.store = Store()
        self.records: list[Record] = []
        self.current = 1
        self.compacted = -1

    def visible(self, main: int) -> dict[bytes, Record]:
        latest = {record.pair.key: record for record in self.records if record.main <= main}
        return {key: latest[key] for key in sorted(latest) if not latest[key].is_tombstone}

    def write(self) -> None:
        before = self.visible(self.current)
        main = self.current + 1
        written: list[Record] = []
        transaction = self.store.begin()
        for key in self.rng.sample(KEYS, self.rng.randint(1, 3)):
            old = before[key].pair if key in before else KeyValue(create_revision=main)
            if self.rng.random() < 0.4:
                deleted = [change.previous for change in transaction.delete_range(key)]
                assert deleted == ([old.SerializeToString()] if key in before else [])
                if deleted:
                    written.append(Record(main, len(written), KeyValue(key=key)))
                continue
            pair = KeyValue(key=key, value=b"v", lease=self.rng.choice((0, 7, 8)), mod_revision=main)
            pair.create_revision = old.create_revision
            pair.version = old.version + 1
            assert transaction.put(key, b"v", pair.lease).record == pair.SerializeToString()
            written.append(Record(main, len(written), pair))
        self.records += written
        assert transaction.revision == (main if written else self.current)
        for at, seen in ((0, self.visible(main)), (self.current, before)):
            assert transaction.range(b"a", FROM_KEY, at).records == [record.row[1] for record in seen.values()]
        assert [change.record for change in transaction.end()] == [record.row[1] for record in written]
        if written:
            self.current = main

    def compact(self) -> None:
        main = self.rng.randint(max(self.compacted, 0), self.current)
        if main == self.compacted:
            return
        visible = self.visible(main).values()
        kept = [record for record in self.records if record.main >= main or record in visible]
        assert self.store.compact(main) == len(self.records) - len(kept)
        self.records = kept
        self.compacted = main

    def restart(self) -> None:
        self.store = Store()
        leases = self.store.restore([record.row for record in self.records], self.compacted)
        live = self.visible(self.current)
        assert dict(leases) == {key: record.pair.lease for key, record in live.items() if record.pair.lease}

    def check_contents(self) -> None:
        store = self.store
        rows = [record.row for record in self.records]
        assert list(store.items()) == rows
        assert (store.current, store.compacted, store.record_count) == (self.current, self.compacted, len(rows))
        assert store.hash_kv() == store.hashing()() == store.hash_kv(self.current)
        assert store.size == sum(len(value) for _, value in rows)
        assert store.key_count == len({record.pair.key for record in self.records})
        after = self.rng.choice((0, self.rng.randint(1, self.current)))
        order, records, tombstones = store.capture(after)
        assert {*records} == {*order} >= tombstones
        captured = [(revision.to_key(at, at in tombstones), records[at]) for at in order]
        assert captured == [record.row for record in self.records if record.main > after]

    def check_reads(self, main: int) -> None:
        visible = self.visible(main or self.current)
        for span, keys in RANGES.items():
            expected = [record.row[1] for key, record in visible.items() if key in keys]
            assert self.store.range(*span, at=main).records == expected
            limited = self.store.range(*span, at=main, limit=1)
            assert (limited.records, limited.count, limited.revision) == (expected[:1], len(expected), self.current)

    def check_changes(self, main: int) -> None:
        expected = []
        for record in self.records:
            if record.main >= main:
                previous = self.visible(record.main - 1).get(record.pair.key)
                expected.append((record.row[1], record.is_tombstone, previous and previous.row[1]))
        changes, following = self.store.changes_since(main, 1000)
        assert [(change.record, change.deleted, change.previous) for change in changes] == expected
        assert following == self.current + 1

    def check_hash(self, main: int) -> None:
        """Of the revisions up to the compaction, upstream hashes only the values that are still visible at `main`."""
        visible = self.visible(main or self.current).values()
        hashed = b"key"
        for record in self.records:
            is_skipped = record.main <= self.compacted and (record.is_tombstone or (visible and record not in visible))
            if record.main <= (main or self.current) and not is_skipped:
                hashed += b"".join(record.row)
        assert self.store.hash_kv(main) == google_crc32c.value(hashed)


@pytest.mark.parametrize("seed", range(30))
def test_the_store_tells_exactly_what_its_records_say(seed: int) -> None:
    history = History(seed)
    for _ in range(25):
        history.rng.choice((history.write, history.write, history.write, history.compact, history.restart))()
        history.check_contents()
        oldest = max(history.compacted, 1)
        for main in (0, oldest, history.rng.randint(oldest, history.current)):
            history.check_reads(main)
            history.check_hash(main)
        history.check_changes(oldest)


def written(*transactions: bytes) -> Store:
    """Return a store with one transaction for each argument, which puts the keys that its letters name."""
    store = Store()
    for keys in transactions:
        transaction = store.begin()
        for key in keys:
            transaction.put(bytes([key]), b"v")
        transaction.end()
    return store


def test_revisions_outside_the_history_are_refused() -> None:
    store = written(b"a", b"a")
    store.compact(2)
    for call in (lambda at: store.range(b"a", at=at), store.hash_kv, store.compact):
        with pytest.raises(CompactedError):
            call(1)
        with pytest.raises(FutureRevisionError):
            call(4)
    with pytest.raises(CompactedError):
        store.compact(2)


def test_by_default_a_transaction_reads_all_current_values_and_puts_without_a_lease() -> None:
    store = written(b"ab")
    transaction = store.begin()
    transaction.put(b"c", b"v")
    pairs = [KeyValue.FromString(record) for record in transaction.range(b"a", FROM_KEY).records]
    assert [(pair.key, pair.lease) for pair in pairs] == [(b"a", 0), (b"b", 0), (b"c", 0)]
    counted = transaction.range(b"a", FROM_KEY, count_only=True)
    assert (counted.records, counted.count, transaction.revision) == ([], 3, 3)
    transaction.end()
    assert len(store.range(b"a", FROM_KEY).records) == len(store.capture()[0]) == 3
    assert (store.live_record(b"c"), store.live_record(b"d")) == (pairs[2].SerializeToString(), None)


@pytest.mark.parametrize(
    ("limit", "keys", "following"), [(1, b"a", 3), (2, b"abc", 4), (3, b"abc", 4), (4, b"abcd", 5)]
)
def test_a_batch_of_changes_ends_with_a_whole_revision(limit: int, keys: bytes, following: int) -> None:
    changes, resume = written(b"a", b"bc", b"d").changes_since(2, limit)
    assert (b"".join(change.key for change in changes), resume) == (keys, following)


def test_a_transaction_may_change_very_many_keys() -> None:
    last = revision.pack(5, 2**31)
    assert revision.pack(5) < last < revision.end_of(5) == revision.pack(6)
    assert revision.from_key(revision.to_key(last, True)) == (last, True)


def test_revisions_do_not_collide_in_a_dict() -> None:
    assert len({hash(revision.pack(main)) % 1024 for main in range(1024)}) == 1024


@pytest.mark.parametrize("key", [bytes(17), bytes(8) + b"_" + bytes(7), bytes(8) + b"_" + bytes(8) + b"x"])
def test_a_row_whose_name_is_no_revision_is_refused(key: bytes) -> None:
    with pytest.raises(ValueError, match="invalid revision key"):
        Store().restore([(key, b"")], -1)


@pytest.mark.parametrize("transactions", [(), (b"a",)])
def test_a_store_resumes_no_earlier_than_its_compaction(transactions: tuple[bytes, ...]) -> None:
    """An older etcd drops the tombstone at the compacted revision. The revision must not be used again."""
    store = Store()
    store.restore(written(*transactions).items(), 9)
    assert store.current == 9


@pytest.mark.parametrize("compacts_again", [False, True])
def test_a_compaction_that_upstream_has_left_unfinished_is_read(compacts_again: bool) -> None:
    """Upstream deletes in batches. So a key may have lost a tombstone, or all between two tombstones."""
    records = [
        Record(2, 0, KeyValue(key=b"a", create_revision=2, mod_revision=2, version=1)),
        Record(3, 0, KeyValue(key=b"b")),
        Record(5, 0, KeyValue(key=b"a", create_revision=5, mod_revision=5, version=1)),
        Record(6, 0, KeyValue(key=b"b")),
    ]
    store = Store()
    store.restore([record.row for record in records], 6)
    assert store.range(b"a", FROM_KEY).records == [records[2].row[1]]
    transaction = store.begin()
    transaction.put(b"c", b"v")
    transaction.end()
    if compacts_again:
        store.compact(7)
    pair = KeyValue.FromString(store.begin().put(b"a", b"v").record)
    assert (pair.create_revision, pair.version) == (5, 2)


def test_a_value_whose_tombstone_is_missing_does_not_come_back() -> None:
    pairs = [KeyValue(key=b"a", create_revision=main, mod_revision=main, version=1) for main in (2, 5, 8)]
    store = Store()
    store.restore([Record(pair.mod_revision, 0, pair).row for pair in pairs], 4)
    store.compact(5)
    assert store.live_record(b"a") == pairs[-1].SerializeToString()
    for change in (lambda each: each.delete_range(b"a"), lambda each: each.put(b"b", b"v")):
        transaction = store.begin()
        change(transaction)
        transaction.end()
    store.compact(store.current)
    assert (store.live_record(b"a"), store.record_count) == (None, 1)


@pytest.mark.parametrize(("deletes", "version"), [(True, 2), (False, 3)])
def test_a_key_that_one_transaction_has_put_twice_survives_a_restart(deletes: bool, version: int) -> None:
    store = Store()
    transaction = store.begin()
    transaction.put(b"a", b"first")
    if deletes:
        transaction.delete_range(b"a")
    last = transaction.put(b"a", b"last")
    transaction.end()
    if not deletes:
        store.compact(2)
    restarted = Store()
    restarted.restore(store.items(), store.compacted)
    change = restarted.begin().put(b"a", b"next")
    assert (change.previous, KeyValue.FromString(change.record).version) == (last.record, version)


def test_a_negative_limit_is_no_limit() -> None:
    assert len(written(b"abc").range(b"a", FROM_KEY, limit=-1).records) == 3


def test_a_key_with_one_put_is_a_bare_number_after_a_compaction_and_after_a_restart() -> None:
    """That saves most of the memory of a large store."""
    store = written(b"a")
    for change in (lambda each: each.delete_range(b"a"), lambda each: each.put(b"a", b"v")):
        transaction = store.begin()
        change(transaction)
        transaction.end()
    store.compact(4)
    restarted = Store()
    restarted.restore(store.items(), 4)
    assert store._index == restarted._index == {b"a": revision.pack(4)}


def test_a_read_sees_the_change_just_before_it_in_the_same_transaction() -> None:
    index = key_index.widened(revision.pack(2))
    index.put(revision.pack(2, 1))
    assert [index.get(revision.pack(2, sub)) for sub in range(3)] == [0, revision.pack(2), revision.pack(2, 1)]
