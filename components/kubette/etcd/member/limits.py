"""Pure: the sizes, counts and times that a member keeps to."""

from dataclasses import dataclass

REQUEST_OVERHEAD_BYTES = 512 * 1024  # gRPC's allowance beyond --max-request-bytes


@dataclass(frozen=True, slots=True)
class Limits:
    """A member's configured limits, such as the request size and the storage quota."""

    max_request_bytes: int = 1536 * 1024
    max_txn_ops: int = 128
    quota_bytes: int = 2 << 30
    snapshot_count: int = 10000
    catch_up_entries: int = 5000  # kept behind a snapshot for slow members
    max_snapshots: int = 5
    token_ttl_s: float = 300.0  # the lifetime of an unused token
    request_timeout_s: float = 7.0  # 5 s for the disk, and two election timeouts
    slow_apply_s: float = 0.1  # Entries that take longer to apply are logged.
    commit_pause_s: float = 1.0  # between writes of the database; upstream's 0.1 would keep an idle cluster's disk busy
