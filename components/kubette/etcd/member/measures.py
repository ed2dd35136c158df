"""Records the histograms and counters of `/metrics` that cannot be derived from the state afterwards."""

from collections import Counter as Tally
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from kubette.component_base.monitoring.metrics import Histogram, exponential

_SHORT = exponential(0.001, 2, 14)
# Attribute, name, help and buckets. The names and buckets are upstream's.
_HISTOGRAMS = (
    (
        "wal_fsync",
        "etcd_disk_wal_fsync_duration_seconds",
        "Seconds that syncing the write-ahead log took. Every write waits for this, so a slow disk shows here first.",
        _SHORT,
    ),
    (
        "wal_write",
        "etcd_disk_wal_write_duration_seconds",
        "Seconds that appending to the write-ahead log took, without the sync.",
        _SHORT,
    ),
    (
        "commit",
        "etcd_disk_backend_commit_duration_seconds",
        "Seconds that saving a batch of changes in the database file took.",
        _SHORT,
    ),
    (
        "commit_write",
        "etcd_debugging_disk_backend_commit_write_duration_seconds",
        "Seconds of each database commit that went into writing.",
        _SHORT,
    ),
    (
        "defragment",
        "etcd_disk_backend_defrag_duration_seconds",
        "Seconds that defragmenting the database took.",
        exponential(0.1, 2, 13),
    ),
    (
        "backup",
        "etcd_disk_backend_snapshot_duration_seconds",
        "Seconds that sending a backup to a client took.",
        exponential(0.01, 2, 17),
    ),
    (
        "snap_save",
        "etcd_debugging_snap_save_total_duration_seconds",
        "Seconds that saving a Raft snapshot took.",
        _SHORT,
    ),
    (
        "snap_marshal",
        "etcd_debugging_snap_save_marshalling_duration_seconds",
        "Seconds that encoding a Raft snapshot took.",
        _SHORT,
    ),
    ("snap_fsync", "etcd_snap_fsync_duration_seconds", "Seconds that syncing a Raft snapshot's file took.", _SHORT),
    (
        "received_fsync",
        "etcd_snap_db_fsync_duration_seconds",
        "Seconds that syncing a database from the leader took.",
        _SHORT,
    ),
    (
        "received_save",
        "etcd_snap_db_save_total_duration_seconds",
        "Seconds that storing a database from the leader took.",
        exponential(0.1, 2, 10),
    ),
    (
        "hash",
        "etcd_mvcc_hash_duration_seconds",
        "Seconds that a checksum of the whole database took.",
        exponential(0.01, 2, 15),
    ),
    (
        "hash_revision",
        "etcd_mvcc_hash_rev_duration_seconds",
        "Seconds that a checksum of the keys up to a revision took.",
        exponential(0.01, 2, 15),
    ),
    (
        "lease_ttl",
        "etcd_debugging_lease_ttl_total",
        "The seconds for which leases were granted.",
        exponential(1.0, 2, 24),
    ),
)
_MILLISECONDS = (
    (
        "compaction_total",
        "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
        "Milliseconds that a compaction took from start to end.",
        exponential(100.0, 2, 14),
    ),
    (
        "compaction_pause",
        "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
        "Milliseconds for which compacting the database held up other work.",
        exponential(1.0, 2, 13),
    ),
    (
        "index_pause",
        "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
        "Milliseconds for which compacting the index of keys held up other work.",
        exponential(0.5, 2, 14),
    ),
)


class Measures:
    """The histograms and counters of one server. `monotonic` is its clock."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self.histograms = {
            short: Histogram(name, help_text, buckets=buckets)
            for short, name, help_text, buckets in (*_HISTOGRAMS, *_MILLISECONDS)
        }
        buckets = exponential(0.0001, 2, 20)
        help_text = "Seconds that applying a committed request took."  # This includes v3 requests.
        self.applies = Histogram("etcd_server_apply_duration_seconds", help_text, ("version", "op", "success"), buckets)
        self.ranges = Histogram(
            "etcd_server_range_duration_seconds", "Seconds that reading a range of keys took.", ("success",), buckets
        )
        self.failed_promotions: Tally[str] = Tally()  # by their reasons
        self.counts: Tally[str] = Tally()

    def observe(self, short: str, value: float) -> None:
        self.histograms[short].observe(value)

    @contextmanager
    def timed(self, *shorts: str) -> Iterator[None]:
        """Record the duration of the block, in seconds, in each of the named histograms."""
        began = self._monotonic()
        try:
            yield
        finally:
            took = self._monotonic() - began
            for short in shorts:
                self.observe(short, took)

    def compacted(self, seconds: float) -> None:
        """Record a compaction's duration. It runs in one step, so its pause is as long as its total time."""
        for short, *_ in _MILLISECONDS:
            self.observe(short, seconds * 1000)
