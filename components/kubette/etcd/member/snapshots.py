"""When a running member writes its database or takes a snapshot, and how it takes over the leader's snapshot.

The files are those of `database_file` and `snapshotter`.
"""

import asyncio
import errno
import functools
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from kubette.component_base import logs
from kubette.etcd.member.departure import Departure
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.measures import Measures
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.state import v2_apply
from kubette.etcd.state.apply import State, empty_state
from kubette.etcd.storage import snapshotter
from kubette.etcd.storage.database_file import DatabaseFile
from kubette.etcd.storage.disk import Disk
from kubette.raft.messages import Snapshot
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

# With a full disk, the log can continue in its current segment, and the next snapshot may find room.
FULL_DISK = (errno.ENOSPC, errno.EDQUOT)
# These failures of a commit do not mean that the disk is faulty, and the log still has everything.
_SURVIVABLE = (*FULL_DISK, errno.EMFILE, errno.ENFILE, errno.ENOENT, errno.ESTALE)
RETRY_PAUSES = 10  # The pause after a failed commit is this many times as long.
# A commit that must write more old records or leases than this waits longer, to keep its share of the CPU small.
REWRITTEN_PER_S = 20_000
# A member that was sent a snapshot has this long to fetch the entries after it (upstream's releaseDelayAfterSnapshot).
_CATCH_UP_S = 30.0

_Write = Callable[[snapshotter.Image], None]


class _Position(NamedTuple):
    """How far a state has come."""

    applied_index: int
    revision: int
    compacted: int


class ReplayingError(ValueError):
    """A member that has just started cannot give its state to another one yet."""


class Snapshots:
    """Writes or installs one snapshot at a time. `raft` must be set before the first one."""

    raft: RaftLoop

    def __init__(
        self,
        state: State,
        directory: Path,
        disk: Disk,
        limits: Limits,
        clock: Clock,
        measures: Measures,
        departure: Departure,
        database: DatabaseFile | None,
    ) -> None:
        self._state = state
        self._directory = directory
        self._disk = disk
        self._limits = limits
        self._clock = clock
        self._measures = measures
        self._departure = departure
        self.database = database or DatabaseFile(directory / "db", disk)
        self._written = self._position()  # the position of the database on disk
        self._written_at = clock.monotonic()
        self._has_failed = False  # The last write of the database has failed.
        self._is_broken = False  # The disk has failed, and must not be tried again.
        self._running: asyncio.Future[float] | None = None
        self._snapshot_index = 0  # of the last snapshot that this process began
        self._passed_index = 0  # of the last entry that was applied, or replayed for what the database does not hold
        self._lowered_index = 0  # the index from which the cluster runs at its downgrade's target version
        self.installing = False  # A snapshot from the leader is being installed.
        self._transfers = 0  # the snapshots that are being sent to other members
        self._keeps_log_until = 0.0

    def passed(self, index: int) -> None:
        """Record that the log has been processed up to `index`, and start a snapshot if one is due."""
        self._passed_index = index
        self._start_if_due()
        self.follow_downgrade()

    def _start_if_due(self) -> None:
        # Count from the log's snapshot and not from the database, or frequent restarts would let the log grow forever.
        last_index = max(self._snapshot_index, self.raft.node.snapshot_index)
        if self._state.applied_index - last_index >= self._limits.snapshot_count:
            self._start()

    def _position(self) -> _Position:
        return _Position(self._state.applied_index, self._state.store.current, self._state.store.compacted)

    def maybe_commit(self) -> bool:
        """Start to bring the database up to date, if that is due. This is called about once per tick."""
        if not self._may_commit:
            return False
        rewritten = len(self._state.lessor.leases)
        if not self._can_append:
            rewritten += self._state.store.record_count
        pause_s = self._limits.commit_pause_s * (RETRY_PAUSES if self._has_failed else 1)
        if self._clock.monotonic() - self._written_at < max(pause_s, rewritten / REWRITTEN_PER_S):
            return False
        self._commit()
        return True

    async def flush(self) -> None:
        """Bring the database up to date at once. A failure is logged."""
        await self._wait_written()
        if self._may_commit:
            self._commit()
            await self._wait_written()

    async def _wait_written(self) -> None:
        while self._running is not None:
            await asyncio.wait([self._running])

    @property
    def _may_write(self) -> bool:
        # Raft takes over the configuration of the leader's snapshot before the state is replaced.
        is_outdated = self.installing or self.raft.node.snapshot_index > self._state.applied_index
        return self._running is None and not self._is_broken and not is_outdated

    @property
    def _may_commit(self) -> bool:
        return self._may_write and self._state.applied_index > self._written.applied_index

    @property
    def _can_append(self) -> bool:
        if self._has_failed:
            return False  # It is not known how far the file has come.
        return self.database.can_append and self._written.compacted == self._state.store.compacted

    def _next_write(self) -> tuple[_Write, int]:
        """Return the cheapest write that brings the database up to date, and the revision that its image follows."""
        if self._can_append:
            return self.database.append, self._written.revision
        return self.database.rewrite, 0

    def _commit(self) -> None:
        write, after = self._next_write()
        image = snapshotter.capture_database(self._state, self.raft.node.conf_state, after)
        self._write(write, image, self._committed)

    def _committed(self, error: BaseException | None) -> None:
        if isinstance(error, OSError) and error.errno in _SURVIVABLE:
            log.warning("failed to commit tx", err=error)
        elif error is not None:
            log.error("failed to commit tx", err=error)
            self._fail(error)
        self._start_if_due()  # It had to wait for this commit.

    def _write(self, write: _Write, image: snapshotter.Image, ended: Callable[[BaseException | None], None]) -> None:
        """Write an image of the current state in a thread, and then call `ended` with the error, if there is one."""
        position = self._position()

        def timed_write() -> float:
            # The thread takes the time, so that the wait for a busy event loop does not look like a slow disk.
            began = self._clock.monotonic()
            write(image)
            return self._clock.monotonic() - began

        def finish(done: "asyncio.Future[float]") -> None:
            error = done.exception()
            self._running = None
            self._written_at = self._clock.monotonic()
            self._has_failed = error is not None
            if error is None:
                self._written = position
                for short in ("commit", "commit_write"):
                    self._measures.observe(short, done.result())
            ended(error)

        self._running = asyncio.get_running_loop().run_in_executor(None, timed_write)
        self._running.add_done_callback(finish)

    def _fail(self, error: BaseException) -> None:
        """Stop the member, because a second attempt would not reveal what the disk has lost."""
        self._is_broken = True
        self.raft.fail(error)

    def follow_downgrade(self) -> None:
        """Take the snapshot that a downgrade needs. This is called about once per tick.

        The older release must find a database in its own layout, and no entries from before the downgrade to replay.
        """
        state = self._state
        if not state.downgrade or state.membership.version != state.downgrade:
            self._lowered_index = 0
            return
        self._lowered_index = self._lowered_index or state.applied_index
        if not self.is_downgraded:
            self._start()

    @property
    def is_downgraded(self) -> bool:
        """Return whether the files are ready for the release that the cluster is downgrading to."""
        return 0 < self._lowered_index <= self.raft.node.snapshot_index

    @property
    def is_replaying(self) -> bool:
        """Return whether the database is ahead of the log, as it may be after a start. The configuration and the v2
        store are then still at an older index.
        """
        return self._state.applied_index > max(self._passed_index, self.raft.node.applied)

    def forget_log(self) -> None:
        """Take a snapshot and drop all applied entries from the log. If a snapshot is already being written or
        installed, call this again when it has finished.
        """
        self._start(forgets_log=True)

    def _start(self, forgets_log: bool = False) -> None:
        if not self._may_write or self.is_replaying:
            return
        if self._departure.removed.is_set():
            return  # Keep the removal's entry in the log, so that Raft still knows how to vote after a restart.
        self._snapshot_index = self._state.applied_index
        write, after = self._next_write()
        image = snapshotter.capture(self._state, self.raft.node.conf_state, after)
        save = functools.partial(self._save, write)
        began = self._clock.monotonic()
        self._write(save, image, lambda error: self._saved(image.snapshot, forgets_log, began, error))

    def _save(self, write: _Write, image: snapshotter.Image) -> None:
        # The database comes first, because it must never be older than the newest snapshot.
        write(image)
        snapshotter.save_snap(self._directory, image.snapshot, self._disk)

    def _saved(self, snapshot: Snapshot, forgets_log: bool, began: float, error: BaseException | None) -> None:
        if error is not None:
            log.error("Failed to save a snapshot", err=error, index=snapshot.index)
            if not (isinstance(error, OSError) and error.errno in FULL_DISK):
                self._fail(error)
            return
        for short in ("snap_save", "snap_marshal"):
            self._measures.observe(short, self._clock.monotonic() - began)
        log.info("saved snapshot to disk", snapshot_index=snapshot.index)
        compact_to = snapshot.index if forgets_log else self._compaction_index(snapshot)
        self.raft.snapshot_saved(
            snapshot, compact_to, lambda: snapshotter.purge(self._directory, self._limits.max_snapshots, self._disk)
        )

    def _compaction_index(self, snapshot: Snapshot) -> int:
        """Return the index up to which entries may be dropped, now that a snapshot covers them."""
        if self._transfers or self._clock.monotonic() < self._keeps_log_until:
            # Otherwise the receiver would find the entries after its snapshot gone, and need the next one at once.
            log.info("skip compaction since there is an inflight snapshot")
            return 0
        return max(snapshot.index - self._limits.catch_up_entries, 0)

    def transfer_began(self) -> None:
        """Keep the whole log, because a snapshot is being sent. Call `transfer_ended` afterwards."""
        self._transfers += 1

    def transfer_ended(self, failed: bool) -> None:
        self._transfers -= 1
        if not failed:
            self._keeps_log_until = self._clock.monotonic() + _CATCH_UP_S

    def capture(self) -> snapshotter.Image:
        """Capture the current state for a member that needs a snapshot. Raises ReplayingError."""
        if self.is_replaying:
            raise ReplayingError("the log has not caught up with the database yet")
        return self.backup()

    def backup(self) -> snapshotter.Image:
        """Capture the current state for a caller that needs only the data, even during a replay."""
        return snapshotter.capture(self._state, self.raft.node.conf_state)

    def received_path(self, index: int) -> Path:
        """Return the path where the transport stores the database of an incoming snapshot."""
        return self._directory / f"{index:016x}.snap.db"

    async def install(self, snapshot: Snapshot) -> None:
        """Replace the state by that of a snapshot whose database has arrived."""
        received = self.received_path(snapshot.index)
        self.installing = True
        try:
            # Only one write of the database may run at a time, or an older one could replace a newer one.
            await self._wait_written()
            fresh = await asyncio.get_running_loop().run_in_executor(None, self._load_received, received, snapshot)
        finally:
            self.installing = False
        state = self._state
        state.store = fresh.store
        state.lessor.take_over(fresh.lessor)
        state.membership.members = fresh.membership.members
        state.membership.removed = fresh.membership.removed
        state.membership.version = fresh.membership.version
        state.alarms = fresh.alarms
        state.applied_index = snapshot.index
        state.applied_term = snapshot.term
        state.downgrade = fresh.downgrade
        state.high_water = state.size_in_use
        fresh.auth.keep_tokens(state.auth)
        state.auth = fresh.auth
        snapshotter.load_v2(state, snapshot)
        state.membership = v2_apply.corrected(state.membership, state.v2)
        state.hub.replace_store(state.store)
        self._snapshot_index = self._passed_index = snapshot.index
        self._written = self._position()
        log.info("Installed snapshot", index=snapshot.index, term=snapshot.term)

    def _load_received(self, received: Path, snapshot: Snapshot) -> State:
        fresh = empty_state(self._state.lessor.min_ttl)
        snapshotter.load_database(received, fresh, self._disk)
        assert fresh.applied_index == snapshot.index, f"database at {fresh.applied_index}, snapshot at {snapshot.index}"
        self.database.replace_by(received)
        snapshotter.save_snap(self._directory, snapshot, self._disk)
        return fresh
