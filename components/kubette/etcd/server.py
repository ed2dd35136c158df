"""The server between the API and Raft: propose and wait, read index, limits, leases of the leader, snapshots.

Counterpart of etcd's EtcdServer. It owns the state; the Raft loop calls it to apply.
"""

import asyncio
import errno
import json
import random
from collections import deque
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path

from google.protobuf.message import DecodeError, Message

from kubette.component_base import logs
from kubette.component_base.run import StartupError
from kubette.etcd import membership, passwords, raft_codec, snapshotter, v2_apply
from kubette.etcd.apply import NOSPACE, Applier, State
from kubette.etcd.auth import NEVER_OLD, READ, ROOT, Caller
from kubette.etcd.departure import Departure
from kubette.etcd.disk import SYSTEM_DISK, Disk
from kubette.etcd.jwt_tokens import JwtTokens
from kubette.etcd.lessor import Lessor
from kubette.etcd.linearizable_reads import LinearizableReads
from kubette.etcd.measures import Measures
from kubette.etcd.mvcc.store import Store
from kubette.etcd.mvcc.watchers import WatcherHub
from kubette.etcd.raft_loop import RaftLoop
from kubette.etcd.wire import bytes_field, int_field, varint
from kubette.etcd_api import errors
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.etcd_api.rpc_pb2 import AlarmRequest
from kubette.raft.confchange import ConfChangeError
from kubette.raft.messages import NO_NODE, ConfChange, Entry, EntryType, ProposalDropped, ReadState, Snapshot
from kubette.raft.node import Node
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

MAX_GAP = 5000  # entries waiting to be applied, beyond which requests are refused (upstream's maxGapBetweenApplyAndCommitIndex)
MAX_QUEUED_BYTES = 64 << 20  # of requests that wait to be proposed: there is no leader, or the disk is slow
LEADER_LOOK_S = 0.01
FULL_DISK = (errno.ENOSPC, errno.EDQUOT)  # the log goes on in its segment, and the next snapshot may find room
LEASE_REVOKE_BATCH = 500  # upstream revokes at most 1000 leases a second
REQUEST_OVERHEAD_BYTES = 512 * 1024  # gRPC's allowance beyond --max-request-bytes


@dataclass(frozen=True, slots=True)
class Limits:
    """What a member accepts."""

    max_request_bytes: int = 1536 * 1024
    max_txn_ops: int = 128
    quota_bytes: int = 2 << 30
    snapshot_count: int = 10000
    catch_up_entries: int = 5000  # kept behind a snapshot for slow members
    max_snapshots: int = 5
    token_ttl_s: float = 300.0  # of a token that is not used
    request_timeout_s: float = 7.0  # 5 s for the disk, and two election timeouts
    slow_apply_s: float = 0.1  # entries that take longer to apply are told of


@dataclass(frozen=True, slots=True)
class Credentials:
    """What a call came with."""

    token: str = ""
    common_name: str = ""  # of the client's certificate, where those are asked for


class ReplayingError(ValueError):
    """A member that has just started cannot give its state to another one yet."""


class Server:
    """One member. `start` after the Raft loop is attached."""

    def __init__(
        self,
        member_id: int,
        cluster_id: int,
        state: State,
        snap_directory: Path,
        limits: Limits,
        clock: Clock,
        election_s: float,
        disk: Disk = SYSTEM_DISK,
        rng: random.Random | None = None,
    ) -> None:
        self.member_id = member_id
        self.cluster_id = cluster_id
        self.state = state
        self.limits = limits
        self.clock = clock
        self._election_s = election_s
        self._snap_directory = snap_directory
        self._disk = disk
        self._header_prefix = int_field(1, cluster_id) + int_field(2, member_id)
        self.jwt: JwtTokens | None = None
        self._credentials: ContextVar[Credentials | None] = ContextVar("credentials", default=None)
        self._false_token = ""  # the last one that was found out
        self._prepare_auth()
        self.applier = Applier(state, self.header, clock.wall)
        self.raft: RaftLoop
        self.node: Node
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._deadlines: deque[tuple[float, int]] = deque()
        self._proposed: deque[tuple[int, Sequence[int]]] = deque()  # (term of the leader they went to, request ids)
        self._request_id = (member_id & 0xFFFF) << 48 | (rng or random.SystemRandom()).getrandbits(40) << 8
        self._snapshot_running: asyncio.Future[None] | None = None
        self._snapshot_index = state.applied_index
        self._passed_index = 0  # of the last entry that was applied, or replayed for what the database does not hold
        self.lead = NO_NODE
        self.is_leader = False
        self._term_led = 0  # the last one that this member knew itself to lead in
        self.leader_changes = 0
        self.led_since = clock.wall()  # by whoever leads
        self.proposals_failed = 0
        self.leases_expired = 0
        self.leases_renewed = 0
        self.slow_applies = 0
        self.installing = False  # a snapshot of the leader's
        self.measures = Measures(clock.monotonic)
        self.reads = LinearizableReads(
            state, clock, self.measures, limits.request_timeout_s, self._next_id, lambda context: self.raft.read_index(context)
        )
        self.on_members_changed: list[Callable[[], None]] = []
        self.departure = Departure(member_id, state)
        self.sync_watchers = asyncio.Event()
        self.lease_wake = asyncio.Event()
        self.published = asyncio.Event()  # the cluster has heard this member's name and client URLs, from this process
        self.version_wake = asyncio.Event()  # the cluster's version is to be looked at now

    def _prepare_auth(self) -> None:
        self.state.auth.hash_password = passwords.hash_password
        self.state.auth.token_ttl_s = self.limits.token_ttl_s

    def attach(self, raft: RaftLoop) -> None:
        self.raft = raft
        self.node = raft.node

    # Facts

    @property
    def term(self) -> int:
        return self.node.term

    @property
    def applied_index(self) -> int:
        return self.state.applied_index

    @property
    def pending(self) -> int:
        """Requests that wait for their answer from the log."""
        return len(self._waiting)

    @property
    def is_learner(self) -> bool:
        return self.node.is_learner

    def header(self, revision: int) -> bytes:
        """The bytes of an answer's ResponseHeader."""
        return self._header_prefix + int_field(3, revision) + int_field(4, self.node.term)

    def header_now(self) -> bytes:
        return self.header(self.state.store.current)

    # Who asks

    def identify(self, credentials: Credentials) -> "asyncio.Future[None] | None":
        """What the task of this call, and the tasks it starts, come with; `Credentials()` is nobody's.

        Answers what the call has to wait for where the token may be so new that this member has yet to apply, or to hear of, the entry which made it.
        """
        self._credentials.set(credentials)
        token = credentials.token.removeprefix("Bearer ")
        if not token or not self.state.auth.enabled or self.jwt is not None or token == self._false_token or not self._may_be_new(token):
            return None
        caught_up = self.linearizable()
        caught_up.add_done_callback(lambda done: self._judge(token, done))
        return caught_up

    def _may_be_new(self, token: str) -> bool:
        return self.state.auth.made_at(token) >= self.state.applied_index  # members of 3.5.4 and later name the entry before

    def _judge(self, token: str, caught_up: "asyncio.Future[None]") -> None:
        """What is still not known was made by nobody, or by a cluster before this one: the call, which is about to come back, does not wait again."""
        if not caught_up.cancelled() and caught_up.exception() is None and self._may_be_new(token):
            self._false_token = token

    def caller(self) -> Caller | None:
        """Who makes the call under way; None when nobody said. Raises RpcError for a token that is not valid (any more)."""
        credentials, auth = self._credentials.get(), self.state.auth
        if credentials is None or not auth.enabled:
            return None
        if token := credentials.token.removeprefix("Bearer "):
            return self.jwt.caller_of(token) if self.jwt is not None else auth.caller_of(token, self.clock.monotonic())
        return Caller(credentials.common_name, auth.revision) if credentials.common_name else None

    def check_readable(self, key: bytes, range_end: bytes = b"") -> None:
        """Raises RpcError unless the call under way may read the range."""
        if self.state.auth.enabled:
            self.state.auth.check(self.caller(), key, range_end, READ)

    def check_authenticated(self) -> None:
        """Raises RpcError unless the call under way says who makes it, whatever he may do."""
        if self.state.auth.enabled and self.caller() is None:
            raise errors.error(errors.USER_EMPTY)

    def check_admin(self) -> None:
        """Raises RpcError unless the call under way is made with root's role."""
        if self.state.auth.enabled:
            self.state.auth.check_admin(self.caller())

    # Proposing

    def propose(self, number: int, body: bytes, as_root: bool = False, as_leader_of: int = 0) -> "asyncio.Future[bytes]":
        """Put a request (field `number` of InternalRaftRequest, encoded) into the log; the future is its answer, applied. Raises RpcError.

        With `as_leader_of` a term it is void once this member leads no more in that term.
        """
        if len(body) > self.limits.max_request_bytes:
            raise errors.error(errors.REQUEST_TOO_LARGE)
        if self.node.committed > self.state.applied_index + MAX_GAP or self.raft.queued > MAX_GAP or self.raft.queued_bytes > MAX_QUEUED_BYTES:
            raise errors.error(errors.TOO_MANY_REQUESTS)
        request_id = self._next_id()
        header = int_field(1, request_id)
        if self.state.auth.enabled:
            caller = Caller(ROOT, NEVER_OLD) if as_root else self.caller()
            if caller is not None:
                header += bytes_field(2, caller.name.encode()) + int_field(3, caller.revision)
        data = bytes_field(number, body) + _HEADER_TAG + varint(len(header)) + header
        return self._enqueue(request_id, data, as_leader_of)

    def check_quota(self) -> None:
        """Refuse what would grow a full database, and say so to all members (upstream's quota). Raises RpcError."""
        quota, state = self.limits.quota_bytes, self.state
        if quota <= 0 or state.size <= quota:
            return
        if (NOSPACE, self.member_id) not in state.alarms:
            alarm = AlarmRequest(action=AlarmRequest.ACTIVATE, memberID=self.member_id, alarm=NOSPACE)
            self.propose(10, alarm.SerializeToString(), as_root=True).add_done_callback(_forget)
        raise errors.error(errors.NO_SPACE)

    def propose_message(self, number: int, kind: type[Message], body: bytes) -> "asyncio.Future[bytes]":
        """The same for a request that came encoded and goes on so: what cannot be read must not get into the log. Raises DecodeError as well."""
        kind.FromString(body)
        return self.propose(number, body)

    def _next_id(self) -> int:
        self._request_id += 1
        return self._request_id

    def _enqueue(self, request_id: int, data: bytes, as_leader_of: int = 0) -> "asyncio.Future[bytes]":
        future: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._waiting[request_id] = future
        self._deadlines.append((self.clock.monotonic() + self.limits.request_timeout_s, request_id))
        self.raft.propose(request_id, data, as_leader_of)
        return future

    def is_waiting(self, request_id: int) -> bool:
        return request_id in self._waiting

    def proposed(self, request_ids: Sequence[int], term: int) -> None:
        self._proposed.append((term, request_ids))
        while self._proposed and not any(each in self._waiting for each in self._proposed[0][1]):
            self._proposed.popleft()

    def _fail_lost(self, term: int) -> None:
        """The first entry of `term` is applied: what went to an earlier leader and is not applied by now is lost with it.

        Or nearly so (a deposed leader may pass it on): the error is not definite. Upstream lets the client wait for its timeout.
        """
        while self._proposed and self._proposed[0][0] < term:
            for request_id in self._proposed.popleft()[1]:
                future = self._waiting.pop(request_id, None)
                if future is not None and not future.done():
                    self.proposals_failed += 1
                    future.set_exception(errors.error(errors.LEADER_CHANGED))

    async def propose_conf_change(self, change: ConfChange, data: bytes, change_id: int) -> None:
        """Propose a configuration change and wait until it is in force. Raises RpcError."""
        if not self.lead:
            raise errors.error(errors.NO_LEADER)
        future: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._waiting[change_id] = future
        self._deadlines.append((self.clock.monotonic() + self.limits.request_timeout_s, change_id))
        try:
            self.node.propose_conf_change(data, EntryType.CONF_CHANGE)
        except ProposalDropped:
            self._waiting.pop(change_id, None)
            raise errors.error(errors.NO_LEADER) from None
        self.raft.nudge()
        await future

    def new_change_id(self) -> int:
        return self._next_id()

    def expire_requests(self) -> None:
        """Answer those whose time is over; called every tick or so."""
        now = self.clock.monotonic()
        while self._deadlines and self._deadlines[0][0] <= now:
            _, request_id = self._deadlines.popleft()
            future = self._waiting.pop(request_id, None)
            if future is not None and not future.done():
                self.proposals_failed += 1
                future.set_exception(errors.error(errors.TIMEOUT if self.lead else errors.TIMEOUT_LEADER_FAIL))

    # Reading

    def linearizable(self) -> "asyncio.Future[None]":
        """Done when a read from the state sees everything acknowledged before this call."""
        return self.reads.wait()

    def read_states(self, states: Sequence[ReadState]) -> None:
        self.reads.indexed(states)

    # Applying (called by the Raft loop)

    def apply(self, entries: Sequence[Entry]) -> None:
        state = self.state
        now = self.clock.monotonic()
        for entry in entries:
            if entry.type is not EntryType.NORMAL:
                self._apply_conf_change(entry)
            elif entry.data and entry.index > state.applied_index:
                self._apply_normal(entry.data, now)
            elif entry.data:
                state.v2.now = int(self.clock.wall() * 1e9)
                v2_apply.replay(state.v2, request_of(entry.data))
            else:
                self._fail_lost(entry.term)
            if entry.index >= state.applied_index:  # the database of a 3.4 has no term
                state.applied_index, state.applied_term = entry.index, entry.term
        self._passed_index = entries[-1].index
        self.reads.applied()
        if state.hub.has_unsynced():
            self.sync_watchers.set()
        took = self.clock.monotonic() - now
        if took > self.limits.slow_apply_s:
            self.slow_applies += 1
            log.warning(
                "apply request took too long", took=f"{took * 1000:.3f}ms", expected_duration=f"{self.limits.slow_apply_s:g}s", requests=len(entries)
            )
        if state.applied_index - self._snapshot_index >= self.limits.snapshot_count:
            self._start_snapshot(self.limits.catch_up_entries)

    def _apply_normal(self, data: bytes, now: float) -> None:
        request = request_of(data)
        began = self.clock.monotonic()
        result = self.applier.apply(request, now)
        took = self.clock.monotonic() - began
        version, operation = self.applier.operation
        self.measures.applies.observe(took, version, operation, "false" if isinstance(result, RpcError) else "true")
        if operation == "Compaction":
            self.measures.compacted(took)
            self.measures.counts["last_compaction"] = int(self.clock.wall())
        future = self._waiting.pop(request.header.ID, None)
        if future is not None and not future.done():
            if isinstance(result, RpcError):
                future.set_exception(result)
            else:
                future.set_result(result)
        if operation == "LeaseGrant":
            self.lease_wake.set()
            self.measures.observe("lease_ttl", request.lease_grant.TTL)

    def _apply_conf_change(self, entry: Entry) -> None:
        change, context, change_id = raft_codec.conf_change_of(entry)
        result: RpcError | None = None
        members = self.state.members_before(entry.index)
        try:
            members.check_change(change, context)
            self.node.apply_conf_change(change)
        except membership.MembershipError as error:
            result = errors.error(getattr(errors, error.kind))
        except ConfChangeError as error:
            result = RpcError(errors.Code.FAILED_PRECONDITION, f"etcdserver: {error}")
        else:
            members.apply_change(change, context)
            v2_apply.record_change(self.state.v2, change, members.members.get)
            self._members_changed()
        future = self._waiting.pop(change_id, None)
        if future is not None and not future.done():
            if result is not None:
                future.set_exception(result)
            else:
                future.set_result(b"")

    def _members_changed(self) -> None:
        for callback in self.on_members_changed:
            callback()
        self.departure.members_changed()

    def leader_changed(self, lead: int, is_leader: bool) -> None:
        if lead != self.lead and lead:
            self.leader_changes += 1
            self.led_since = self.clock.wall()
        if is_leader and not self.is_leader:
            self._term_led = self.node.term
            self.version_wake.set()
            self.state.lessor.promote(self.clock.monotonic(), self._election_s)
        elif self.is_leader and not is_leader:
            self.state.lessor.demote()
        self.lead, self.is_leader = lead, is_leader
        self.lease_wake.set()

    async def move_leader(self, target: int) -> None:
        """Have another voter lead instead of this one. Raises RpcError when it does not come to that."""
        who = {"local_member_id": f"{self.member_id:x}", "transferee_member_id": f"{target:x}"}
        log.info("leadership transfer starting", **who)
        self.node.transfer_leadership(target)
        self.raft.nudge()
        deadline = self.clock.monotonic() + self.limits.request_timeout_s
        while self.lead != target:
            if self.clock.monotonic() > deadline:
                raise errors.error(errors.TIMEOUT)
            await asyncio.sleep(LEADER_LOOK_S)
        log.info("leadership transfer finished", **who)

    # Leases of the leader

    async def revoke_expired(self) -> None:
        """Propose the end of leases whose time is over, as long as this member leads."""
        while True:
            self.lease_wake.clear()
            now = self.clock.monotonic()
            if self.is_leader:
                for lease_id in self.state.lessor.expired(now, LEASE_REVOKE_BATCH):
                    try:
                        # Never by way of another leader, which has extended the lease (INV-L1).
                        future = self.propose(9, int_field(1, lease_id), as_root=True, as_leader_of=self._term_led)
                    except RpcError:
                        break
                    self.leases_expired += 1
                    future.add_done_callback(_forget)
            pause = min(max(self.state.lessor.next_expiry() - now, 0.05), 3600.0) if self.is_leader else 3600.0
            try:
                async with asyncio.timeout(pause):
                    await self.lease_wake.wait()
            except TimeoutError:
                pass

    def expire_v2(self) -> None:
        """As leader, let the nodes of the v2 store expire whose time is over; called every tick or so."""
        due = self.state.v2.next_expiration
        now = int(self.clock.wall() * 1e9)
        if self.is_leader and due and due <= now:
            try:
                self.propose(2, V2Request(Method="SYNC", Time=now).SerializeToString()).add_done_callback(_forget)
            except RpcError as error:
                log.v(1, "Could not expire keys of the v2 store yet", err=error)

    # Watchers that lag

    async def feed_watchers(self) -> None:
        """Give unsynced watchers what they missed, in turns with everything else."""
        while True:
            await self.sync_watchers.wait()
            self.sync_watchers.clear()
            if self.state.hub.has_unsynced() and self.state.hub.sync():
                # More may be left: after everything else that is waiting has had its turn.
                self.sync_watchers.set()
                await asyncio.sleep(0)

    # Snapshots

    @property
    def is_replaying(self) -> bool:
        """Whether the database is ahead of the log, as it may be after a start: the configuration and the v2 store are still those of an older index."""
        return self.state.applied_index > max(self._passed_index, self.node.applied)

    def forget_log(self) -> None:
        """Let the log begin anew, with what is applied now (or at the end of a snapshot that is being written or installed: ask again then)."""
        self._start_snapshot(kept_entries=0)

    def _start_snapshot(self, kept_entries: int) -> None:
        if (self._snapshot_running is not None and not self._snapshot_running.done()) or self.installing or self.is_replaying:
            return
        if self.departure.removed.is_set():
            return  # the entry that says so stays in the log, and Raft knows after a restart too how to vote
        self._snapshot_index = self.state.applied_index
        image = snapshotter.capture(self.state, self.node.conf_state)
        began = self.clock.monotonic()
        running = asyncio.get_running_loop().run_in_executor(None, snapshotter.save, self._snap_directory, image, self._disk)
        running.add_done_callback(lambda done: self._snapshot_done(image.snapshot, kept_entries, began, done))
        self._snapshot_running = running

    def _snapshot_done(self, snapshot: Snapshot, kept_entries: int, began: float, done: "asyncio.Future[None]") -> None:
        error = done.exception()
        if error is not None:
            log.error("Failed to save a snapshot", err=error, index=snapshot.index)
            if not (isinstance(error, OSError) and error.errno in FULL_DISK):
                # What the disk has lost, a second attempt would not find.
                self.raft.fail(error)
            return
        for short in ("commit", "commit_write", "snap_save", "snap_marshal"):  # the database is written with each snapshot, and only then
            self.measures.observe(short, self.clock.monotonic() - began)
        log.info("Saved snapshot", index=snapshot.index, term=snapshot.term)
        compact_to = max(snapshot.index - kept_entries, 0)
        self.raft.snapshot_saved(snapshot, compact_to, lambda: snapshotter.purge(self._snap_directory, self.limits.max_snapshots, self._disk))

    def capture(self) -> snapshotter.Image:
        """The state now, for a member that needs it. Raises ReplayingError."""
        if self.is_replaying:
            raise ReplayingError("the log has not caught up with the database yet")
        return self.backup()

    def backup(self) -> snapshotter.Image:
        """The state now, for somebody who takes the data alone."""
        return snapshotter.capture(self.state, self.node.conf_state)

    def received_path(self, index: int) -> Path:
        """Where the transport puts the database of a snapshot on its way."""
        return self._snap_directory / f"{index:016x}.snap.db"

    async def install_snapshot(self, snapshot: Snapshot) -> None:
        received = self.received_path(snapshot.index)
        self.installing = True
        try:
            if self._snapshot_running is not None:
                # One writer of the database at a time, or the older could replace the newer.
                await asyncio.wait([self._snapshot_running])
            fresh = await asyncio.get_running_loop().run_in_executor(None, self._load_received, received, snapshot)
        finally:
            self.installing = False
        state = self.state
        state.store, state.lessor.leases, state.membership.members = fresh.store, fresh.lessor.leases, fresh.membership.members
        state.lessor._lease_of, state.lessor._expiries = fresh.lessor._lease_of, []
        state.membership.removed, state.membership.version = fresh.membership.removed, fresh.membership.version
        state.alarms, state.applied_index, state.applied_term = fresh.alarms, snapshot.index, snapshot.term
        state.high_water = state.size_in_use
        fresh.auth.keep_tokens(state.auth)
        state.auth = fresh.auth
        self._prepare_auth()
        snapshotter.load_v2(state, snapshot)
        state.membership = v2_apply.corrected(state.membership, state.v2)
        state.hub.replace_store(state.store)
        self.sync_watchers.set()
        self._snapshot_index = self._passed_index = snapshot.index
        self.reads.applied()
        self._members_changed()
        log.info("Installed snapshot", index=snapshot.index, term=snapshot.term)

    def _load_received(self, received: Path, snapshot: Snapshot) -> State:
        fresh = empty_state(self.state.lessor.min_ttl)
        snapshotter.load_database(received, fresh, self._disk)
        assert fresh.applied_index == snapshot.index, f"database at {fresh.applied_index}, snapshot at {snapshot.index}"
        self._disk.rename(received, self._snap_directory / "db")
        snapshotter.save_snap(self._snap_directory, snapshot, self._disk)
        return fresh

    # Members

    async def publish(self, name: str, client_urls: Sequence[str]) -> None:
        """Tell the cluster this member's name and client URLs, until it is heard (in the form that etcd 3.4 understands too)."""
        value = json.dumps({"name": name, "clientURLs": list(client_urls)}, separators=(",", ":"))
        request = V2Request(Method="PUT", Path=f"/0/members/{self.member_id:x}/attributes", Val=value)
        while True:
            try:
                await self.propose(2, request.SerializeToString())
                attributes = f"{{Name:{name} ClientURLs:[{' '.join(client_urls)}]}}"
                log.info("published local member to cluster through raft", local_member_id=f"{self.member_id:x}", local_member_attributes=attributes)
                self.published.set()
                return
            except RpcError as error:
                log.v(1, "Could not publish the member's attributes yet", err=error)
                await asyncio.sleep(self._election_s)

    async def set_cluster_version(self, version: str) -> None:
        """Have all members work as that one. Raises RpcError."""
        await self.propose(2, V2Request(Method="PUT", Path="/0/version", Val=version).SerializeToString())


def request_of(data: bytes) -> InternalRaftRequest:
    """What a normal entry asks for. Raises StartupError when it cannot be read: whoever went on without it would differ from the others for good."""
    try:
        request = InternalRaftRequest.FromString(data)
    except DecodeError:
        request = _unusual_request(data)
    if request.HasField("v2"):
        _make_text(request.v2)
    return request


def _unusual_request(data: bytes) -> InternalRaftRequest:
    """One that only members of other makes put into the log."""
    try:
        # etcd up to 3.4 writes some v2 requests without the envelope.
        bare = V2Request.FromString(data)
        if bare.Method in v2_apply.METHODS:
            return InternalRaftRequest(v2=bare)
        # Upstream's transactions may be nested as deep as --max-txn-ops allows, which is more than protobuf reads of its own accord.
        from google._upb import _message as protobuf  # type: ignore[import-not-found]  # of the limits nothing public tells

        protobuf.SetAllowOversizeProtos(True)
        try:
            return InternalRaftRequest.FromString(data)
        finally:
            protobuf.SetAllowOversizeProtos(False)
    except DecodeError as error:
        raise StartupError(f"cannot read a request of the log, and must not go on without it: {error}") from error


def _make_text(request: V2Request) -> None:
    """Clients may send any bytes: what is no UTF-8 reads as U+FFFD, as in upstream's answers."""
    for name in ("Path", "Val", "PrevValue"):
        said = getattr(request, name)
        if isinstance(said, bytes):
            setattr(request, name, said.decode(errors="replace"))


def empty_state(min_ttl: int) -> State:
    """The state before the first entry."""
    store = Store()
    return State(store, WatcherHub(store), Lessor(min_ttl), membership.Membership())


def _forget(future: "asyncio.Future[bytes]") -> None:
    if not future.cancelled():
        future.exception()  # what is still to be done will be asked for again


_HEADER_TAG = varint(100 << 3 | 2)
