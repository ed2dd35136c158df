"""`/metrics` in upstream's names: what is counted where it happens is read here, when it is scraped."""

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
    """Everything but what belongs to the network (see network_metrics)."""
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
        "etcd_server_feature_enabled", "Whether or not a feature is enabled. 1 is enabled, 0 is not.", ("name", "stage")
    )
    for name, is_on in features.items():
        gauge.set(float(is_on), name, "BETA" if name in _BETA else "ALPHA")


def _register_server_tables(registry: Registry, server: Server, version: str) -> None:
    state = server.state
    for label, value, meaning, what in (
        ("server_version", version, "Which version is running", "version"),
        ("server_id", f"{server.member_id:x}", "Server or member ID in hexadecimal format", "ID"),
        ("server_go_version", f"python{sys.version.split()[0]}", "Which Go version server is running with", "version"),
    ):
        help_text = f"{meaning}. 1 for '{label}' label with current {what}."
        registry.gauge(f"etcd_{label}", help_text, (label,)).set(1.0, value)
    alarms = Table(
        "etcd_debugging_server_alarms",
        "Alarms for every member in cluster. 1 for 'server_id' label with current ID. 2 for 'alarm_type' label "
        "with type of this alarm",
        ("server_id", "alarm_type"),
        "gauge",
        lambda: {(f"{member:x}", pb.AlarmType.Name(kind)): 1.0 for kind, member in state.alarms},
    )
    promotions = Table(
        "etcd_server_learner_promote_failures",
        "The total number of failed learner promotions (likely learner not ready) while this member is leader.",
        ("Reason",),
        "counter",
        lambda: {(reason,): float(count) for reason, count in server.measures.failed_promotions.items()},
    )
    cluster_version = Table(
        "etcd_cluster_version",
        "Which version is running. 1 for 'cluster_version' label with current cluster version",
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
            "Whether or not a leader exists. 1 is existence, 0 is not.",
            lambda: bool(server.lead),
        ),
        (
            "etcd_server_is_leader",
            "Whether or not this member is a leader. 1 if is, 0 otherwise.",
            lambda: server.is_leader,
        ),
        (
            "etcd_server_is_learner",
            "Whether or not this member is a learner. 1 if is, 0 otherwise.",
            lambda: server.is_learner,
        ),
        (
            "etcd_server_proposals_committed_total",
            "The total number of consensus proposals committed.",
            lambda: node.committed,
        ),
        (
            "etcd_server_proposals_applied_total",
            "The total number of consensus proposals applied.",
            lambda: state.applied_index,
        ),
        (
            "etcd_server_proposals_pending",
            "The current number of pending proposals to commit.",
            lambda: server.proposals.pending,
        ),
        (
            "etcd_server_quota_backend_bytes",
            "Current backend storage quota size in bytes.",
            lambda: server.limits.quota_bytes,
        ),
        (
            "etcd_server_snapshot_apply_in_progress_total",
            "1 if the server is applying the incoming snapshot. 0 if none.",
            lambda: server.snapshots.installing,
        ),
        ("etcd_disk_wal_write_bytes_total", "Total number of bytes written in WAL.", lambda: server.raft.written_bytes),
        ("etcd_debugging_auth_revision", "The current revision of auth store.", lambda: state.auth.revision),
    )
    _functions(registry, gauges, "gauge")


def _register_server_counters(registry: Registry, server: Server) -> None:
    counters: tuple[tuple[str, str, Callable[[], float]], ...] = (
        ("etcd_server_leader_changes_seen_total", "The number of leader changes seen.", lambda: server.leader_changes),
        (
            "etcd_server_proposals_failed_total",
            "The total number of failed proposals seen.",
            lambda: server.proposals.failed,
        ),
        (
            "etcd_server_read_indexes_failed_total",
            "The total number of failed read indexes seen.",
            lambda: server.reads.failed,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "The total number of pending read indexes not in sync with leader's or timed out read index requests.",
            lambda: server.measures.counts["slow_read_indexes"],
        ),
        (
            "etcd_server_slow_apply_total",
            "The total number of slow apply requests (likely overloaded from slow disk).",
            lambda: server.slow_applies,
        ),
        (
            "etcd_server_heartbeat_send_failures_total",
            "The total number of leader heartbeat send failures (likely overloaded from slow disk).",
            lambda: server.raft.late_heartbeats,
        ),
        (
            "etcd_server_learner_promote_successes",
            "The total number of successful learner promotions while this member is leader.",
            lambda: server.measures.counts["learner_promotions"],
        ),
        (
            "etcd_debugging_server_lease_expired_total",
            "The total number of expired leases.",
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
            "Total size of the underlying database physically allocated in bytes.",
            lambda: state.size,
        ),
        (
            "etcd_debugging_mvcc_db_total_size_in_bytes",
            "Total size of the underlying database physically allocated in bytes.",
            lambda: state.size,
        ),
        (
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            "The total size of put kv pairs seen by this member.",
            lambda: counts["put_bytes"],
        ),
        (
            "etcd_debugging_mvcc_pending_events_total",
            "Total number of pending events to be sent.",
            lambda: state.hub.backlog(),
        ),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "Total size of the underlying database logically in use in bytes.",
            lambda: state.size_in_use,
        ),
        ("etcd_debugging_mvcc_keys_total", "Total number of keys.", lambda: state.store.key_count),
        ("etcd_debugging_mvcc_current_revision", "The current revision of store.", lambda: state.store.current),
        (
            "etcd_debugging_mvcc_db_compaction_last",
            "The unix time of the last db compaction. Resets to 0 on start.",
            lambda: server.measures.counts["last_compaction"],
        ),
        (
            "etcd_debugging_mvcc_compact_revision",
            "The revision of the last compaction in store.",
            lambda: state.store.compacted,
        ),
        ("etcd_debugging_mvcc_watch_stream_total", "Total number of watch streams.", lambda: watches()["streams"]),
        ("etcd_debugging_mvcc_watcher_total", "Total number of watchers.", lambda: len(state.hub)),
        (
            "etcd_debugging_mvcc_slow_watcher_total",
            "Total number of unsynced slow watchers.",
            lambda: state.hub.statistics()["unsynced"],
        ),
    )
    _functions(registry, gauges, "gauge")
    for kind, help_text in (
        ("put", "Total number of puts seen by this member."),
        ("delete", "Total number of deletes seen by this member."),
        ("range", "Total number of ranges seen by this member."),
        ("txn", "Total number of txns seen by this member."),
    ):
        for prefix in ("etcd_mvcc", "etcd_debugging_mvcc"):
            registry.function(f"{prefix}_{kind}_total", help_text, lambda kind=kind: float(counts[kind]), "counter")  # type: ignore[misc]
    counters: tuple[tuple[str, str, Callable[[], float]], ...] = (
        (
            "etcd_debugging_mvcc_db_compaction_keys_total",
            "Total number of db keys compacted.",
            lambda: counts["compacted"],
        ),
        (
            "etcd_debugging_mvcc_events_total",
            "Total number of events sent by this member.",
            lambda: watches()["events"],
        ),
        ("etcd_debugging_lease_granted_total", "The total number of granted leases.", lambda: counts["granted"]),
        ("etcd_debugging_lease_revoked_total", "The total number of revoked leases.", lambda: counts["revoked"]),
        (
            "etcd_debugging_lease_renewed_total",
            "The number of renewed leases seen by the leader.",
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
        "Total number of writes (e.g. set/compareAndDelete) seen by this member.",
        ("action",),
        "counter",
        lambda: {(action,): asked(name) for action, name in _V2_WRITES.items()},
    )
    reads = Table(
        "etcd_debugging_store_reads_total",
        "Total number of reads action by (get/getRecursive), local to this member.",
        ("action",),
        "counter",
        lambda: {("get",): asked("gets")},
    )
    registry.add(writes)
    registry.add(reads)
    registry.function(
        "etcd_debugging_store_expires_total",
        "Total number of expired keys.",
        lambda: float(server.state.v2.stats["expireCount"]),
        "counter",
    )
    requests = "Total number of incoming watch requests (new or reestablished)."
    registry.function(
        "etcd_debugging_store_watch_requests_total", requests, lambda: float(server.state.v2.watch_requests), "counter"
    )
    registry.function(
        "etcd_debugging_store_watchers",
        "Count of currently active watchers.",
        lambda: float(server.state.v2.watcher_count),
    )


def _register_process(registry: Registry) -> None:
    process_metrics.register(registry)
    registry.function("os_fd_used", "The number of used file descriptors.", process_metrics.open_files)
    registry.function("os_fd_limit", "The file descriptor limit.", process_metrics.file_limit)


def _functions(registry: Registry, metrics: Sequence[tuple[str, str, Callable[[], float]]], kind: str) -> None:
    for name, help_text, read in metrics:
        registry.function(name, help_text, lambda read=read: float(read()), kind)  # type: ignore[misc]
