"""The one loop that drives Raft: tick, step, propose; then persist, send, apply, advance, in this order.

Everything that waits for the disk waits here, and only here: while one batch is being synced, the one before it is
applied and answered, and proposals and messages collect and make the next (group commit). Proposals wait while there is
no leader; whoever made them times out.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Sequence
from itertools import takewhile
from typing import Any, Protocol, TypeVar

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.etcd.member.disk_thread import DiskThread, DiskWorker
from kubette.etcd.member.handover import Handover
from kubette.etcd.storage.wal import Wal
from kubette.raft.log import LogLost
from kubette.raft.member import Role
from kubette.raft.messages import (
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    ProposalDropped,
    ReadState,
    Snapshot,
)
from kubette.raft.node import Node

log = logs.logger(__name__)
Result = TypeVar("Result")
SLOW_SYNC_S = 1.0  # upstream's warnSyncDuration
MAX_BATCH_BYTES = 4 << 20  # This limit on one batch of proposals bounds the size of a single write.
_TURNS_TO_RESPOND = 3  # turns of the event loop: a future's callback, its connection's flush, and the socket's write


class StateMachine(Protocol):
    """The interface through which the Raft loop calls the server."""

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries, in order."""

    async def install_snapshot(self, snapshot: Snapshot) -> None:
        """Replace the state by a snapshot received, durably (its files are on disk when this returns)."""

    def leader_changed(self, lead: int, is_leader: bool) -> None: ...

    def read_states(self, states: Sequence[ReadState]) -> None: ...

    def is_waiting(self, request_id: int) -> bool:
        """Return whether anyone still waits for a proposal that has not been made yet."""

    def proposed(self, request_ids: Sequence[int], term: int) -> None:
        """Record that these proposals have been handed to the leader of `term`."""


class Observer(Protocol):
    """Is notified whenever entries reach a new stage."""

    def reached(self, stage: str, entries: Sequence[Entry]) -> None:
        """Record that the entries have reached `stage`: appended, synced, committed or applied."""


class RaftLoop:
    """Runs a node on a log. `send` hands messages to the transport and returns those it had to drop."""

    def __init__(
        self,
        node: Node,
        wal: Wal,
        machine: StateMachine,
        send: Callable[[Sequence[Message]], Sequence[Message]],
        tick_s: float,
        disk: DiskWorker | None = None,
    ) -> None:
        self.node = node
        self._wal = wal
        self._machine = machine
        self._send = send
        self._tick_s = tick_s
        self._wake = asyncio.Event()
        # Called after each sync with the durations of the write and the fsync.
        self.on_synced: Callable[[float, float], None] = lambda write, fsync: None
        self.observer: Observer | None = None
        self.late_heartbeats = 0  # Counts a leader's late ticks, which show that the machine is overloaded.
        self._proposals: deque[tuple[int, bytes, int]] = deque()  # (request id, data, term or 0)
        self._queued_bytes = 0  # the total size of the queued proposals
        self.handover = Handover(2 * node.options.election_ticks)
        self._campaign_alone = False
        self._held = False  # the last attempt to propose was dropped: wait for a tick
        self._deferred_state: HardState | None = None
        self._finished_snapshot: tuple[Snapshot, int, Callable[[], None]] | None = None
        self._failure: BaseException | None = None
        self._disk = disk or DiskThread()
        self._disk_work: asyncio.Future[Any] | None = None  # the disk thread's latest job
        self._disk_ticks = 0  # ticks since that job was submitted
        self._stalled_reads: Sequence[ReadState] = ()  # They wait until the disk responds again.

    def begin(self, advance_ticks: int) -> None:
        """Start right away: apply what is committed, and let the first election come soon.

        A member that starts has waited long enough: its first election timeout is cut to the random part, and a single
        voter needs none at all.
        """
        self.node.advance_election(max(0, advance_ticks - 1))
        self._campaign_alone = True
        self._wake.set()

    @property
    def queued(self) -> int:
        return len(self._proposals)

    @property
    def queued_bytes(self) -> int:
        return self._queued_bytes

    def propose(self, request_id: int, data: bytes, as_leader_of: int = 0) -> None:
        """Queue a proposal. If `as_leader_of` names a term, only this member may append it, as the leader of that term.
        Otherwise such a proposal is dropped, and never forwarded.
        """
        self._proposals.append((request_id, data, as_leader_of))
        self._queued_bytes += len(data)
        self._wake.set()

    def step(self, messages: Sequence[Message]) -> None:
        """Feed messages from other members to the node."""
        for message in messages:
            self.handover.observe(message)
            try:
                self._step(message)
            except LogLost as error:
                self.fail(error)
                return
        self._after_input()

    def _step(self, message: Message) -> None:
        try:
            self.node.step(message)
        except ProposalDropped as error:
            if not (self._is_handing_over and self.handover.maybe_keep(message)):
                log.v(2, "Dropped a forwarded proposal", err=error)

    @property
    def _is_handing_over(self) -> bool:
        node = self.node
        return node.is_transferring or (not node.lead and node.term == self.handover.term + 1)

    def read_index(self, context: bytes) -> None:
        self.node.read_index(context)
        self._after_input()

    def nudge(self) -> None:
        """Wake the loop after a caller has given input directly to the node."""
        self._after_input()

    def snapshot_saved(self, snapshot: Snapshot, compact_to: int, purge: Callable[[], None]) -> None:
        """Have the loop record a saved snapshot in the WAL, drop the entries up to `compact_to`, and then `purge` older
        snapshots in a thread.
        """
        self._finished_snapshot = (snapshot, compact_to, purge)
        self._wake.set()

    def fail(self, error: BaseException) -> None:
        """Report a failed disk or a lost log, which `run` then raises."""
        self._failure = error
        self._wake.set()

    def _after_input(self) -> None:
        if self.handover.kept and not self._is_handing_over:
            for proposal in self.handover.take():
                self._step(proposal)
        # Messages that do not depend on the disk are sent at once, even while a batch is being synced.
        messages, states = self.node.take_immediate()
        if messages:
            self._send(messages)
        if states or self._stalled_reads:
            self._release_reads(states)
        if self.node.has_ready():
            self._wake.set()

    def _release_reads(self, states: Sequence[ReadState]) -> None:
        """Let linearizable reads go on, unless the disk has been busy with one job for a whole tick.

        Upstream's reads wait behind every sync, and that is how its health checks notice a disk that hangs.
        """
        if self._is_disk_busy_beyond(ticks=1):
            # Only one request for a read index is open at a time, so the older states are of no use.
            self._stalled_reads = states or self._stalled_reads
            return
        stalled = self._stalled_reads
        self._stalled_reads = ()
        self._machine.read_states([*stalled, *states])

    def _is_disk_busy_beyond(self, ticks: int) -> bool:
        return self._disk_ticks > ticks and self._disk_work is not None and not self._disk_work.done()

    async def tick_forever(self) -> None:
        """Tick the node regularly. A late tick counts only once, so that a pause does not force an election."""
        loop = asyncio.get_running_loop()
        following = loop.time()
        while True:
            following = max(following + self._tick_s, loop.time())
            await asyncio.sleep(following - loop.time())
            if loop.time() - following > self._tick_s and self.node.is_leader:
                self.late_heartbeats += 1
                self._log_late_heartbeat(loop.time() - following - self._tick_s)
            self.node.tick()
            self.handover.tick()
            self._watch_disk()
            self._held = False
            self._after_input()
            if self._proposals or self._deferred_state is not None:
                self._wake.set()

    def _log_late_heartbeat(self, exceeded_s: float) -> None:
        if not self.node.has_one_voter:
            log.warning(
                "leader failed to send out heartbeat on time; took too long, "
                "leader is overloaded likely from slow disk",
                heartbeat_interval=format_duration(self._tick_s),
                expected_duration=format_duration(2 * self._tick_s),
                exceeded_duration=format_duration(exceeded_s),
            )

    def _watch_disk(self) -> None:
        """Step down as leader if the disk has hung for two election timeouts. This is called once per tick.

        Heartbeats do not wait for the disk, so no other member would start an election. Vote requests do wait, so this
        member cannot lead again until the disk responds.
        """
        self._disk_ticks += 1
        node = self.node
        hangs = self._is_disk_busy_beyond(2 * node.options.election_ticks)
        if hangs and node.is_leader and not node.has_one_voter:
            log.warning(f"{node.options.id:x} stepped down to follower since its disk does not answer")
            node.step_down()

    async def run(self) -> None:
        """Run the loop until it is cancelled or the disk fails. An OSError from here must end the process."""
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                while True:
                    # Check this before each Ready, because under load there is always another Ready.
                    if self._failure is not None:
                        raise self._failure
                    # After a start the state, and a snapshot of it, may be ahead of the log.
                    if self._finished_snapshot is not None and self._finished_snapshot[0].index <= self.node.applied:
                        await self._record_snapshot()
                    self._propose_batch()
                    if not self.node.has_ready():
                        break
                    await self._carry_out()
                if self._campaign_alone and self.node.applied == self.node.committed:
                    self._campaign_alone = False
                    if self.node.has_one_voter:
                        self.node.campaign()
                        self._wake.set()
                if self._deferred_state is not None and not self._proposals:
                    await self._write_commit_index()
        finally:
            self._disk.shutdown()

    async def _write_commit_index(self) -> None:
        """Write the commit index without syncing it, because a lost commit index can be learnt again."""
        for _ in range(_TURNS_TO_RESPOND):  # The responses and the events of what was just applied leave first.
            await asyncio.sleep(0)
            if self._wake.is_set():
                return  # The next write may take the commit index along.
        self._wal.save(self._deferred_state, ())
        self._wal.flush()
        self._deferred_state = None

    def _propose_batch(self) -> None:
        # Do this even without a leader, so that timed-out proposals do not count as waiting.
        while self._proposals and not self._machine.is_waiting(self._proposals[0][0]):
            self._queued_bytes -= len(self._proposals.popleft()[1])
        if not self._proposals or self._held or not self.node.lead:
            return
        datas: list[bytes] = []
        taken: list[tuple[int, bytes, int]] = []
        size = 0
        while self._proposals and size < MAX_BATCH_BYTES:
            request_id, data, term = self._proposals.popleft()
            self._queued_bytes -= len(data)
            if term and not self._leads(term):
                continue
            if self._machine.is_waiting(request_id):
                taken.append((request_id, data, term))
                datas.append(data)
                size += len(data)
        if not datas:
            return
        try:
            self.node.propose(datas)
            messages, _ = self.node.take_immediate()
            dropped = self._send(messages) if messages else ()
            is_lost = any(message.type is MessageType.PROP for message in dropped)
        except ProposalDropped:
            is_lost = True
        if is_lost:
            # No leader, or no way to it yet (a member that has just started): the leader has not seen these.
            self._proposals.extendleft(reversed(taken))
            self._queued_bytes += size
            self._held = True
            return
        self._machine.proposed([request_id for request_id, _, _ in taken], self.node.term)

    def _leads(self, term: int) -> bool:
        return self.node.is_leader and self.node.term == term

    async def _carry_out(self) -> None:
        ready = self.node.ready()
        committed: Sequence[Entry] = ready.committed_entries
        self._observe("appended", ready.entries)
        self._observe("committed", committed)
        for note in ready.notes:
            log.info(note)
        if ready.soft_state is not None:
            self._machine.leader_changed(ready.soft_state.lead, ready.soft_state.role is Role.LEADER)
        # A leader writes its own log while the others write theirs (diss. §10.2.1).
        if ready.messages:
            self._send(ready.messages)
        if ready.snapshot is not None:
            await self._machine.install_snapshot(ready.snapshot)
            self._wal.save_snapshot(ready.snapshot.index, ready.snapshot.term)
        if ready.must_sync or ready.snapshot is not None:
            self._wal.save(ready.hard_state or self._deferred_state, ready.entries)
            self._deferred_state = None
            syncing = self._sync()
            # Entries that are committed and already on disk need not wait for the current write. A configuration change
            # and the entries after it must wait. Its client may request the next change at once, which Raft refuses
            # until `advance`.
            durable = self.node.stable
            early = list(takewhile(lambda entry: entry.index <= durable and entry.type is EntryType.NORMAL, committed))
            self._apply(early)
            committed = committed[len(early) :]
            # Sync before sending a vote or an acknowledgement, because these promises must survive a crash.
            self.on_synced(*await syncing)
            self._observe("synced", ready.entries)
        elif ready.hard_state is not None:
            self._deferred_state = ready.hard_state
        if ready.messages_after_persist:
            self._send(ready.messages_after_persist)
        if ready.read_states:
            self._machine.read_states(ready.read_states)
        self._apply(committed)
        self.node.advance()
        # Reads and messages that the advance released (a first commit of the term, for one).
        self._after_input()

    def _apply(self, entries: Sequence[Entry]) -> None:
        if self.observer is not None:
            for entry in entries:  # one by one: each has a revision of its own
                self._machine.apply([entry])
                self._observe("applied", [entry])
        elif entries:
            self._machine.apply(entries)

    def _observe(self, stage: str, entries: Sequence[Entry]) -> None:
        if self.observer is not None:
            self.observer.reached(stage, entries)

    def _sync(self) -> "asyncio.Future[tuple[float, float]]":
        """Start syncing all that was saved. The future returns the write and sync times once it is durable."""
        return self._on_disk(self._timed_sync)

    def _on_disk(self, work: Callable[..., Result], *args: object) -> "asyncio.Future[Result]":
        """Submit `work` at once to the disk thread, which runs its jobs in order."""
        self._disk_ticks = 0
        self._disk_work = working = self._disk.submit(work, *args)
        return working

    @property
    def written_bytes(self) -> int:
        """Return how many bytes have been written to the WAL since the start."""
        return self._wal.written_bytes

    def _timed_sync(self) -> tuple[float, float]:
        # uvloop's own clock would not do in this thread, because it moves only when the loop wakes up.
        began = time.monotonic()
        self._wal.flush()
        written = time.monotonic()
        self._wal.sync()
        sync_s = time.monotonic() - written
        if sync_s > SLOW_SYNC_S:
            log.warning("slow fdatasync", took=format_duration(sync_s), expected_duration=format_duration(SLOW_SYNC_S))
        return written - began, sync_s

    async def _record_snapshot(self) -> None:
        assert self._finished_snapshot is not None
        (snapshot, compact_to, purge) = self._finished_snapshot
        self._finished_snapshot = None
        # A snapshot is trusted only when the log says that its index is committed.
        self._wal.save(self._deferred_state, ())
        self._deferred_state = None
        self._wal.save_snapshot(snapshot.index, snapshot.term)
        # Entries may be dropped only after the snapshot that covers them is durable and recorded in the log.
        self.on_synced(*await self._sync())
        if snapshot.index < self.node.snapshot_index:
            return  # The leader has sent a newer snapshot meanwhile, possibly while the disk was busy.
        self.node.compact(max(compact_to, self.node.compacted), snapshot)
        await self._on_disk(self._wal.release_to, snapshot.index)
        await self._on_disk(purge)

    def close(self) -> None:
        self._wal.close()
