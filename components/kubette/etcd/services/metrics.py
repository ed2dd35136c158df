"""Exposes `/metrics` under upstream's names. Other modules keep the counts, which are read here at each scrape."""

import sys
from collections.abc import Callable, Mapping, Sequence

from kubette.component_base.monitoring import process_metrics
from kubette.component_base.monitoring.metrics import Registry, Table
from kubette.etcd.member.server import Server
from kubette.etcd_api import rpc_pb2 as pb

_V2_WRITES = {"create": "create", "set": "sets", "update": "update", "delete": "delete"}
_V2_WRITES |= {name: name for name in ("compareAndSwap", "compareAndDelete")}
_BETA = frozenset({"AllBeta", "TxnModeWriteWithSharedBuffer"})


def register(registry: Registry, server: Server, version: str, watches: Callable[[], Mapping[str, int]]) -> None:
    """Register all metrics except those of the network (see network_metrics)."""
    _register_server_tables(registry, server, version)
    _register_server_gauges(registry, server)
    _register_server_counters(registry, server)
    _register_store(registry, server, watches)
    _register_v2(registry, server)
    _register_process(registry)
    for histogram in (*server.measures.histograms.values(), server.measures.applies, server.measures.ranges):
        registry.add(histogram)

    def synced(write_s: float, fsync_s: float) -> None:
        server.measures.observe("wal_write", write_s)
        server.measures.observe("wal_fsync", fsync_s)

    server.raft.on_synced = synced


def register_features(registry: Registry, features: Mapping[str, bool]) -> None:
    gauge = registry.gauge(
        "etcd_server_feature_enabled",
        "1 for each feature gate that is on, and 0 for each that is off.",
        ("name", "stage"),
    )
    for name, is_on in features.items():
        gauge.set(float(is_on), name, "BETA" if name in _BETA else "ALPHA")


def _register_server_tables(registry: Registry, server: Server, version: str) -> None:
    state = server.state
    for label, value, meaning in (
        ("server_version", version, "this member's release"),
        ("server_id", f"{server.member_id:x}", "this member's ID, as etcdctl prints it"),
        ("server_go_version", f"python{sys.version.split()[0]}", "the release of Python, which takes the place of Go"),
    ):
        help_text = f"Always 1. The label has {meaning}."
        registry.gauge(f"etcd_{label}", help_text, (label,)).set(1.0, value)
    alarms = Table(
        "etcd_debugging_server_alarms",
        "1 for each alarm that is raised, with the member that it concerns.",
        ("server_id", "alarm_type"),
        "gauge",
        lambda: {(f"{member:x}", pb.AlarmType.Name(kind)): 1.0 for kind, member in state.alarms},
    )
    promotions = Table(
        "etcd_server_learner_promote_failures",
        "Promotions of learners that this member has refused as the leader.",
        ("Reason",),
        "counter",
        lambda: {(reason,): float(count) for reason, count in server.measures.failed_promotions.items()},
    )
    cluster_version = Table(
        "etcd_cluster_version",
        "Always 1. The label has the minor release that the members have agreed on.",
        ("cluster_version",),
        "gauge",
        lambda: {(state.membership.version.rpartition(".")[0],): 1.0} if state.membership.version else {},
    )
    for table in (alarms, promotions, cluster_version):
        registry.add(table)


def _register_server_gauges(registry: Registry, server: Server) -> None:
    state = server.state
    node = server.node
    gauges: tuple[tuple[str, str, Callable[[], float]], ...] = (
        (
            "etcd_server_has_leader",
            "1 while this member knows a leader. At 0, it cannot serve writes.",
            lambda: bool(server.lead),
        ),
        (
            "etcd_server_is_leader",
            "1 on the leader, and 0 on all other members.",
            lambda: server.is_leader,
        ),
        (
            "etcd_disk_defrag_inflight",
            "1 during a defragmentation. Ours takes no time, so no scrape sees one.",
            lambda: 0,
        ),
        (
            "etcd_server_is_learner",
            "1 while this member is a learner, which has no vote.",
            lambda: server.is_learner,
        ),
        (
            "etcd_server_proposals_committed_total",
            "The index of the last log entry that is known to be on a majority.",
            lambda: node.committed,
        ),
        (
            "etcd_server_proposals_applied_total",
            (
                "The index of the last log entry that this member has carried out. It should stay close to the "
                "committed one."
            ),
            lambda: state.applied_index,
        ),
        (
            "etcd_server_proposals_pending",
            "Writes through this member that are waiting for Raft.",
            lambda: server.proposals.pending,
        ),
        (
            "etcd_server_quota_backend_bytes",
            "The database size in bytes beyond which the alarm NOSPACE is raised.",
            lambda: server.limits.quota_bytes,
        ),
        (
            "etcd_server_snapshot_apply_in_progress_total",
            "1 while this member replaces its data with a snapshot from the leader.",
            lambda: server.snapshots.installing,
        ),
        (
            "etcd_disk_wal_write_bytes_total",
            "Bytes that were appended to the write-ahead log.",
            lambda: server.raft.written_bytes,
        ),
        (
            "etcd_debugging_auth_revision",
            "A number that rises with each change of users or roles.",
            lambda: state.auth.revision,
        ),
    )
    _functions(registry, gauges, "gauge")


def _register_server_counters(registry: Registry, server: Server) -> None:
    counters: tuple[tuple[str, str, Callable[[], float]], ...] = (
        (
            "etcd_server_leader_changes_seen_total",
            "How often this member has learnt of a new leader. Frequent changes point to a slow disk or network.",
            lambda: server.leader_changes,
        ),
        (
            "etcd_server_proposals_failed_total",
            "Writes that did not get through Raft, as happens in an election or without a quorum.",
            lambda: server.proposals.failed,
        ),
        (
            "etcd_server_read_indexes_failed_total",
            "How often the leader's confirmation for linearizable reads could not be had.",
            lambda: server.reads.failed,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "How often the leader's confirmation for linearizable reads was late.",
            lambda: server.measures.counts["slow_read_indexes"],
        ),
        (
            "etcd_server_slow_apply_total",
            "Requests that took longer to apply than --warning-apply-duration.",
            lambda: server.slow_applies,
        ),
        (
            "etcd_server_heartbeat_send_failures_total",
            "Heartbeats that this member sent late as the leader.",
            lambda: server.raft.late_heartbeats,
        ),
        (
            "etcd_server_learner_promote_successes",
            "Learners that this member has promoted as the leader.",
            lambda: server.measures.counts["learner_promotions"],
        ),
        (
            "etcd_debugging_server_lease_expired_total",
            "Leases that ran out because nobody renewed them.",
            lambda: server.leases.expired,
        ),
    )
    _functions(registry, counters, "counter")


def _register_store(registry: Registry, server: Server, watches: Callable[[], Mapping[str, int]]) -> None:
    state = server.state
    counts = server.applier.counts
    gauges: tuple[tuple[str, str, Callable[[], float]], ...] = (
        (
            "etcd_mvcc_db_total_size_in_bytes",
            "Bytes in the database, including free space. The quota applies to this size.",
            lambda: state.size,
        ),
        (
            "etcd_debugging_mvcc_db_total_size_in_bytes",
            "Bytes in the database, including free space. The quota applies to this size.",
            lambda: state.size,
        ),
        (
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            "Bytes of keys and values that puts have written.",
            lambda: counts["put_bytes"],
        ),
        (
            "etcd_debugging_mvcc_pending_events_total",
            "Changes that watchers have yet to receive.",
            lambda: state.hub.backlog(),
        ),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "Bytes of the database that hold data. Defragmenting frees the rest.",
            lambda: state.size_in_use,
        ),
        ("etcd_debugging_mvcc_keys_total", "How many keys the store holds.", lambda: state.store.key_count),
        (
            "etcd_debugging_mvcc_current_revision",
            "The newest revision. Each change of keys raises it by one.",
            lambda: state.store.current,
        ),
        (
            "etcd_debugging_mvcc_db_compaction_last",
            "When this process last compacted, as a Unix time, or 0 if it has not.",
            lambda: server.measures.counts["last_compaction"],
        ),
        (
            "etcd_debugging_mvcc_compact_revision",
            "The revision before which the history is discarded.",
            lambda: state.store.compacted,
        ),
        (
            "etcd_debugging_mvcc_watch_stream_total",
            "Open Watch calls, each of which may carry many watches.",
            lambda: watches()["streams"],
        ),
        ("etcd_debugging_mvcc_watcher_total", "Watches that are open on this member.", lambda: len(state.hub)),
        (
            "etcd_debugging_mvcc_slow_watcher_total",
            "Watches that are still catching up with the newest revision.",
            lambda: state.hub.statistics()["unsynced"],
        ),
    )
    _functions(registry, gauges, "gauge")
    for kind, help_text in (
        ("put", "Writes of a key that this member has applied."),
        ("delete", "Deletions that this member has applied."),
        ("range", "Reads of keys that this member has served."),
        ("txn", "Transactions that this member has run."),
    ):
        for prefix in ("etcd_mvcc", "etcd_debugging_mvcc"):
            registry.function(f"{prefix}_{kind}_total", help_text, lambda kind=kind: float(counts[kind]), "counter")  # type: ignore[misc]
    counters: tuple[tuple[str, str, Callable[[], float]], ...] = (
        (
            "etcd_debugging_mvcc_db_compaction_keys_total",
            "Old versions of keys that compactions have discarded.",
            lambda: counts["compacted"],
        ),
        (
            "etcd_debugging_mvcc_events_total",
            "Changes that were delivered to watchers.",
            lambda: watches()["events"],
        ),
        ("etcd_debugging_lease_granted_total", "Leases that were started.", lambda: counts["granted"]),
        ("etcd_debugging_lease_revoked_total", "Leases that were ended.", lambda: counts["revoked"]),
        (
            "etcd_debugging_lease_renewed_total",
            "Keep-alives that this member has accepted as the leader.",
            lambda: server.leases.renewed,
        ),
    )
    _functions(registry, counters, "counter")


def _register_v2(registry: Registry, server: Server) -> None:
    def asked(name: str) -> float:
        """Return how often this v2 operation was requested, whether it succeeded or failed."""
        stats = server.state.v2.stats
        return float(stats[f"{name}Success"] + stats[f"{name}Fail"])

    writes = Table(
        "etcd_debugging_store_writes_total",
        "Changes to the v2 store, by action.",
        ("action",),
        "counter",
        lambda: {(action,): asked(name) for action, name in _V2_WRITES.items()},
    )
    reads = Table(
        "etcd_debugging_store_reads_total",
        "Reads of the v2 store, by action.",
        ("action",),
        "counter",
        lambda: {("get",): asked("gets")},
    )
    registry.add(writes)
    registry.add(reads)
    registry.function(
        "etcd_debugging_store_expires_total",
        "v2 keys whose TTL ran out.",
        lambda: float(server.state.v2.stats["expireCount"]),
        "counter",
    )
    requests = "v2 watches that clients have started."
    registry.function(
        "etcd_debugging_store_watch_requests_total", requests, lambda: float(server.state.v2.watch_requests), "counter"
    )
    registry.function(
        "etcd_debugging_store_watchers",
        "v2 watches that are open now.",
        lambda: float(server.state.v2.watcher_count),
    )


def _register_process(registry: Registry) -> None:
    process_metrics.register(registry)
    registry.function("os_fd_used", "Files and sockets that the process has open.", process_metrics.open_files)
    registry.function(
        "os_fd_limit", "How many files and sockets the process may have open.", process_metrics.file_limit
    )


def _functions(registry: Registry, metrics: Sequence[tuple[str, str, Callable[[], float]]], kind: str) -> None:
    for name, help_text, read in metrics:
        registry.function(name, help_text, lambda read=read: float(read()), kind)  # type: ignore[misc]
