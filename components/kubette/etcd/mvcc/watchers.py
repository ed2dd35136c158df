"""Pure: delivers a store's changes to its watchers.

A watcher is *synced* when it has been given everything up to the current revision: changes reach it as they happen. It
is *unsynced* when it starts in the past, or when its receiver could not take more: then it is fed from history, at its
receiver's pace. So a slow receiver costs no memory and delays nobody; if compaction overtakes it, it is cancelled.

Counterpart of etcd's watchableStore with its watcher groups. Each watcher gets every change exactly once and in order,
with all changes of one revision together.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from kubette.etcd.mvcc import revision
from kubette.etcd.mvcc.store import FROM_KEY, Change, CompactedError, Store

# One batch from history is a few milliseconds of work. Its cost depends on the number of small changes and on the size
# of large ones.
BATCH_BYTES = 4 << 20
# Each change counts this much on top of its record. So a batch has at most 1024 changes, which is close to etcd's
# watchBatchMaxRevs.
CHANGE_BYTES = 4096


@dataclass(eq=False, slots=True)
class Watcher:
    """One watch.

    `deliver` takes the revision reached and the changes. It returns False if the receiver is full and has not taken
    them. `has_room` says so in advance, so that no changes are looked up in vain.
    """

    key: bytes
    range_end: bytes
    next_revision: int  # the first revision it has not been given
    deliver: Callable[[int, Sequence[Change]], bool]
    compacted: Callable[[int], None]
    no_put: bool = False
    no_delete: bool = False
    has_room: Callable[[], bool] = lambda: True

    def wants(self, change: Change) -> bool:
        return not (self.no_delete if change.deleted else self.no_put)

    def covers(self, key: bytes) -> bool:
        if not self.range_end:
            return key == self.key
        return self.key <= key and (self.range_end == FROM_KEY or key < self.range_end)


@dataclass(slots=True)
class WatcherHub:
    """Holds the watchers of one store, and delivers changes to them."""

    store: Store
    _by_key: dict[bytes, dict[Watcher, None]] = field(default_factory=dict)
    _by_range: dict[tuple[bytes, bytes], dict[Watcher, None]] = field(default_factory=dict)
    _unsynced: dict[Watcher, None] = field(default_factory=dict)

    def __len__(self) -> int:
        return sum(map(len, self._by_key.values())) + sum(map(len, self._by_range.values())) + len(self._unsynced)

    def statistics(self) -> dict[str, int]:
        unsynced = len(self._unsynced)
        return {"synced": len(self) - unsynced, "unsynced": unsynced}

    def add(self, watcher: Watcher) -> None:
        if watcher.next_revision > self.store.current:
            self._add_synced(watcher)
        else:
            self._unsynced[watcher] = None

    def _add_synced(self, watcher: Watcher) -> None:
        if watcher.range_end:
            self._by_range.setdefault((watcher.key, watcher.range_end), {})[watcher] = None
        else:
            self._by_key.setdefault(watcher.key, {})[watcher] = None

    def _remove_synced(self, watcher: Watcher) -> None:
        if watcher.range_end:
            _remove(self._by_range, (watcher.key, watcher.range_end), watcher)
        else:
            _remove(self._by_key, watcher.key, watcher)

    def remove(self, watcher: Watcher) -> None:
        if watcher in self._unsynced:
            del self._unsynced[watcher]
        else:
            self._remove_synced(watcher)

    def is_synced(self, watcher: Watcher) -> bool:
        return watcher not in self._unsynced

    def notify(self, changes: Sequence[Change]) -> None:
        """Deliver one transaction's changes to the synced watchers. Call this right after the transaction ends."""
        if not self._by_key and not self._by_range:
            return
        main = revision.main_of(changes[0].revision)
        for watcher, wanted in self._distribute(changes).items():
            if watcher.next_revision > main:
                continue  # it starts in the future
            if watcher.deliver(main, wanted):
                watcher.next_revision = main + 1
            else:
                # Its receiver is full, so the watcher must catch up from history.
                self._remove_synced(watcher)
                watcher.next_revision = main
                self._unsynced[watcher] = None

    def _distribute(self, changes: Sequence[Change]) -> Mapping[Watcher, Sequence[Change]]:
        if len(changes) == 1:
            # All watchers get the same list, which lets their receivers encode it once.
            return dict.fromkeys(self._watchers_of(changes[0]), changes)
        given: dict[Watcher, list[Change]] = {}
        for change in changes:
            for watcher in self._watchers_of(change):
                given.setdefault(watcher, []).append(change)
        return given

    def _watchers_of(self, change: Change) -> list[Watcher]:
        key = change.key
        covering = list(self._by_key.get(key, ()))
        for (start, end), group in self._by_range.items():
            if start <= key and (key < end or end == FROM_KEY):
                covering += group
        if change.deleted:
            return [watcher for watcher in covering if not watcher.no_delete]
        return [watcher for watcher in covering if not watcher.no_put]

    def replace_store(self, store: Store) -> None:
        """Switch to a store restored from a snapshot. Each watcher resumes from history where it stopped."""
        for group in [*self._by_key.values(), *self._by_range.values()]:
            for watcher in group:
                # The watcher has seen all of the old store, so it misses nothing if those revisions are compacted.
                watcher.next_revision = max(watcher.next_revision, self.store.current + 1)
                self._unsynced[watcher] = None
        self.store = store
        self._by_key = {}
        self._by_range = {}

    def has_unsynced(self) -> bool:
        return bool(self._unsynced)

    def backlog(self) -> int:
        """Revisions that the unsynced watchers have yet to look at."""
        return sum(max(0, self.store.current + 1 - watcher.next_revision) for watcher in self._unsynced)

    def sync(self) -> bool:
        """Feed the unsynced watchers in turn from history, about one batch in total. Return whether any advanced."""
        progressed = False
        fed = 0
        for watcher in list(self._unsynced):
            if fed >= BATCH_BYTES:
                break
            if watcher.next_revision <= self.store.current:
                if not watcher.has_room():
                    continue
                try:
                    changes, following, size = self._batch(watcher.next_revision)
                except CompactedError:
                    del self._unsynced[watcher]
                    watcher.compacted(self.store.compacted)
                    progressed = True
                    continue
                wanted = [change for change in changes if watcher.covers(change.key) and watcher.wants(change)]
                if wanted and not watcher.deliver(following - 1, wanted):
                    continue
                progressed = True
                fed += size
                watcher.next_revision = following
            # The watcher either becomes synced, or goes to the end of the queue.
            del self._unsynced[watcher]
            self.add(watcher)
        return progressed

    def _batch(self, start: int) -> tuple[list[Change], int, int]:
        """Return the changes from revision `start` on, the next revision and their size. Raises CompactedError."""
        changes: list[Change] = []
        size = 0
        following = start
        while size < BATCH_BYTES and following <= self.store.current:
            more, following = self.store.changes_since(following, 1)  # one revision at a time
            changes += more
            for change in more:
                size += CHANGE_BYTES + len(change.record)
        return changes, following, size


def _remove(groups: dict, key: object, watcher: Watcher) -> None:  # type: ignore[type-arg]
    group = groups.get(key)
    if group is None or watcher not in group:
        return
    del group[watcher]
    if not group:
        del groups[key]
