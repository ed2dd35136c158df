"""Which changes reach which watcher, as they happen and from history."""

from collections.abc import Sequence

import pytest

from kubette.etcd.mvcc import watchers
from kubette.etcd.mvcc.store import FROM_KEY, Change, Store
from kubette.etcd.mvcc.watchers import Watcher, WatcherHub


class Client:
    """Notes each delivery as its revision and its keys. A deleted key is in upper case."""

    def __init__(self, hub: WatcherHub, start: int, key: bytes = b"a", range_end: bytes = b"", **filters: bool) -> None:
        self.received: list[tuple[int, bytes]] = []
        self.compactions: list[int] = []
        self.is_full = False
        self.watcher = Watcher(key, range_end, start, self.deliver, self.compactions.append, **filters)
        hub.add(self.watcher)

    def deliver(self, main: int, changes: Sequence[Change]) -> bool:
        if not self.is_full:
            self.received.append((main, b"".join(c.key.upper() if c.deleted else c.key for c in changes)))
        return not self.is_full


@pytest.fixture
def hub() -> WatcherHub:
    return WatcherHub(Store())


def write(hub: WatcherHub, *transactions: bytes) -> None:
    """Put each letter as a key, or delete it if it is in upper case."""
    for letters in transactions:
        transaction = hub.store.begin()
        for letter in letters:
            key = bytes([letter])
            if key.isupper():
                transaction.delete_range(key.lower())
            else:
                transaction.put(key, b"v")
        hub.notify(transaction.end())


@pytest.mark.parametrize("is_late", [False, True], ids=["as they happen", "from history"])
@pytest.mark.parametrize(
    ("range_end", "filters", "expected"),
    [
        (b"", {}, b"bB"),
        (b"d", {}, b"bcBC"),
        (FROM_KEY, {}, b"bcdBC"),
        (b"d", {"no_put": True}, b"BC"),
        (b"d", {"no_delete": True}, b"bc"),
    ],
)
def test_a_watcher_gets_what_its_range_and_its_filters_let_through(
    hub: WatcherHub, is_late: bool, range_end: bytes, filters: dict[str, bool], expected: bytes
) -> None:
    history = (b"abcd", b"A", b"B", b"C")
    if is_late:
        write(hub, *history)
    client = Client(hub, 2, b"b", range_end, **filters)
    if not is_late:
        write(hub, *history)
    assert hub.sync() is is_late
    assert b"".join(keys for _, keys in client.received) == expected


def test_watchers_of_one_key_and_of_overlapping_ranges_all_get_a_change(hub: WatcherHub) -> None:
    clients = [Client(hub, 2, b"a", range_end) for range_end in (b"", b"", b"c", b"c", FROM_KEY)]
    write(hub, b"a")
    assert [client.received for client in clients] == [[(2, b"a")]] * 5


def test_watchers_share_a_single_change_so_that_it_is_encoded_once(hub: WatcherHub) -> None:
    given: list[Sequence[Change]] = []
    for _ in range(2):
        hub.add(Watcher(b"a", b"", 2, lambda _, changes: given.append(changes) is None, lambda _: None))
    write(hub, b"a")
    assert given[0] is given[1]


def test_a_watcher_may_start_at_the_current_revision_or_in_the_future(hub: WatcherHub) -> None:
    write(hub, b"a")
    clients = [Client(hub, start) for start in (4, 3, 2)]
    assert [hub.is_synced(client.watcher) for client in clients] == [True, True, False]
    hub.sync()
    write(hub, b"a", b"a")
    assert [[main for main, _ in client.received] for client in clients] == [[4], [3, 4], [2, 3, 4]]
    assert {client.watcher.next_revision for client in clients} == {5}


@pytest.mark.parametrize("range_end", [b"", b"b"])
def test_a_full_watcher_misses_nothing_and_delays_nobody(hub: WatcherHub, range_end: bytes) -> None:
    slow, other = (Client(hub, 2, b"a", range_end) for _ in range(2))
    write(hub, b"x", b"x")
    hub.store.compact(3)  # It has no need of these revisions.
    slow.is_full = True
    write(hub, b"a", b"a")
    late = Client(hub, 5)
    assert (hub.statistics(), hub.backlog()) == ({"synced": 1, "unsynced": 2}, 3)
    assert hub.sync()
    assert not hub.sync()
    assert (other.received, late.received) == ([(4, b"a"), (5, b"a")], [(5, b"a")])
    slow.is_full = False
    write(hub, b"a")
    assert hub.sync()
    assert (slow.received, hub.has_unsynced(), hub.backlog()) == ([(6, b"aaa")], False, 0)


def test_a_watcher_without_room_is_passed_over(hub: WatcherHub) -> None:
    write(hub, b"a")
    full, other = (Client(hub, 2) for _ in range(2))
    full.watcher.has_room = lambda: False
    hub.sync()
    assert (full.received, other.received, hub.has_unsynced()) == ([], [(2, b"a")], True)


def test_a_history_of_other_keys_is_no_delivery(hub: WatcherHub) -> None:
    write(hub, b"x")
    client = Client(hub, 2)
    hub.sync()
    assert (client.received, hub.has_unsynced()) == ([], False)


def test_a_watcher_that_lacks_nothing_of_a_snapshot_needs_no_room(hub: WatcherHub) -> None:
    Client(hub, 2).watcher.has_room = lambda: False
    hub.replace_store(Store())
    hub.sync()
    assert not hub.has_unsynced()


def test_a_watcher_that_a_compaction_overtakes_is_told_once(hub: WatcherHub) -> None:
    write(hub, b"a", b"a")
    clients = [Client(hub, 2), Client(hub, 2)]
    hub.store.compact(3)
    assert hub.sync()
    assert not hub.sync()
    assert [(client.compactions, client.received) for client in clients] == [([3], [])] * 2
    assert len(hub) == 0


@pytest.mark.parametrize("range_end", [b"", b"b"])
@pytest.mark.parametrize("start", [2, 3], ids=["behind", "synced"])
def test_a_removed_watcher_gets_nothing_and_leaves_nothing(hub: WatcherHub, start: int, range_end: bytes) -> None:
    write(hub, b"a")
    removed, other = (Client(hub, start, b"a", range_end) for _ in range(2))
    for _ in range(2):
        hub.remove(removed.watcher)
    assert len(hub) == 1
    write(hub, b"a")
    hub.sync()
    assert (removed.received, other.received[-1][0]) == ([], 3)
    for _ in range(2):
        hub.remove(other.watcher)
    assert hub == WatcherHub(hub.store)


def test_after_a_snapshot_each_watcher_resumes_where_it_stopped(hub: WatcherHub) -> None:
    clients = [Client(hub, 2), Client(hub, 2, b"a", b"b"), Client(hub, 5), Client(hub, 9)]
    write(hub, b"a", b"x")
    newer = WatcherHub(Store())
    write(newer, b"a", b"x", b"a", b"a")
    newer.store.compact(4)
    hub.replace_store(newer.store)
    assert (len(hub), hub.backlog()) == (4, 5)
    hub.sync()
    write(hub, b"a")
    everything = [(2, b"a"), (5, b"aa"), (6, b"a")]
    assert [client.received for client in clients] == [everything, everything, [(5, b"a"), (6, b"a")], []]
    assert not hub.has_unsynced()


def test_one_turn_feeds_one_batch_in_all(hub: WatcherHub, monkeypatch: pytest.MonkeyPatch) -> None:
    write(hub, b"a", b"a", b"a", b"a")
    size = watchers.CHANGE_BYTES + len(hub.store.live_record(b"a") or b"")
    monkeypatch.setattr(watchers, "BATCH_BYTES", 3 * size)
    clients = [Client(hub, start) for start in (5, 4, 2)]
    hub.sync()
    assert [client.received for client in clients] == [[(5, b"a")], [(5, b"aa")], []]
    hub.sync()
    assert clients[2].received == [(4, b"aaa")]
