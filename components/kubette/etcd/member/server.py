"""The server between the API and Raft: it owns the state, applies what is committed, and knows who leads.

Counterpart of etcd's EtcdServer. Its parts: `callers`, `proposals`, `reads`, `leases` and `snapshots`.
"""

import asyncio
import json
import random
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.etcd.member import passwords
from kubette.etcd.member.callers import Callers
from kubette.etcd.member.departure import Departure
from kubette.etcd.member.lease_expiry import LeaseExpirer
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.linearizable_reads import LinearizableReads
from kubette.etcd.member.measures import Measures
from kubette.etcd.member.proposals import Proposals
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.snapshots import Snapshots
from kubette.etcd.state import membership, v2_apply
from kubette.etcd.state.apply import Applier, State
from kubette.etcd.storage import raft_codec
from kubette.etcd.storage.database_file import DatabaseFile
from kubette.etcd.storage.disk import SYSTEM_DISK, Disk
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd.version import cluster_version
from kubette.etcd.wire import int_field, varint
from kubette.etcd_api import errors
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.membership_pb2 import (
    Attributes,
    ClusterMemberAttrSetRequest,
    ClusterVersionSetRequest,
    DowngradeInfoSetRequest,
)
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.raft.confchange import ConfChangeError
from kubette.raft.messages import NO_NODE, ConfChangeType, Entry, EntryType, ReadState, Snapshot
from kubette.raft.node import Node
from kubette.stdx import polling
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

LEADER_LOOK_S = 0.01


def _succession(old: int, new: int) -> str:
    if old and new:
        return f"changed leader from {old:x} to {new:x}"
    return f"elected leader {new:x}" if new else f"lost leader {old:x}"


class Server:
    """One member. It works once the Raft loop is attached."""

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
        database: DatabaseFile | None = None,
    ) -> None:
        self.member_id = member_id
        self.cluster_id = cluster_id
        self.state = state
        self.limits = limits
        self.clock = clock
        self._election_s = election_s
        # Every response begins with these two fields and the revision's tag, so they are encoded once.
        self._header_prefix = int_field(1, cluster_id) + int_field(2, member_id) + varint(3 << 3)
        self._prepare_auth()
        self.applier = Applier(state, self.header, clock.wall)
        # The loop needs this server before it can exist, so `attach` sets these two.
        self.raft: RaftLoop
        self.node: Node
        self.lead = NO_NODE
        self.is_leader = False
        self.leader_changes = 0
        self.led_since = clock.wall()  # when the current leader took over
        self.slow_applies = 0
        self.measures = Measures(clock.monotonic)
        self.callers = Callers(state, clock, self.linearizable)
        self.proposals = Proposals(member_id, state, limits, clock, self.callers, lambda: bool(self.lead), rng)
        self.leases = LeaseExpirer(state, clock, self.proposals, election_s)
        self.reads = LinearizableReads(
            state,
            clock,
            self.measures,
            limits.request_timeout_s,
            self.proposals.next_id,
            lambda context: self.raft.read_index(context),
        )
        self.on_members_changed: list[Callable[[], None]] = []
        self.departure = Departure(member_id, state)
        self.snapshots = Snapshots(state, snap_directory, disk, limits, clock, self.measures, self.departure, database)
        self.sync_watchers = asyncio.Event()
        self.published = asyncio.Event()  # Set once this process has published its name and client URLs.
        self.version_wake = asyncio.Event()  # triggers a check of the cluster's version

    def _prepare_auth(self) -> None:
        self.state.auth.hash_password = passwords.hash_password
        self.state.auth.token_ttl_s = self.limits.token_ttl_s

    def attach(self, raft: RaftLoop) -> None:
        self.raft = self.proposals.raft = self.snapshots.raft = raft
        self.node = raft.node

    @property
    def term(self) -> int:
        return self.node.term

    @property
    def applied_index(self) -> int:
        return self.state.applied_index

    @property
    def is_learner(self) -> bool:
        return self.node.is_learner

    def storage_version(self, own: str) -> str:
        """Return the oldest release that can use the files of this member, which runs version `own`."""
        return self.state.downgrade if self.snapshots.is_downgraded else cluster_version(own)

    def header(self, revision: int) -> bytes:
        """Return a serialized ResponseHeader for this revision."""
        return self._header_prefix + varint(revision) + int_field(4, self.node.term)

    def header_now(self) -> bytes:
        return self.header(self.state.store.current)

    def linearizable(self) -> "asyncio.Future[None]":
        """Return a future that completes once a read would see everything acknowledged before this call."""
        return self.reads.wait()

    def read_states(self, states: Sequence[ReadState]) -> None:
        self.reads.indexed(states)

    def is_waiting(self, request_id: int) -> bool:
        return self.proposals.is_waiting(request_id)

    def proposed(self, request_ids: Sequence[int], term: int) -> None:
        self.proposals.proposed(request_ids, term)

    def apply(self, entries: Sequence[Entry]) -> None:
        state = self.state
        # This comes first, so that a lease that is granted now does not count a step that came before it.
        self.leases.follow_cluster_clock()
        now = self.clock.monotonic()
        for entry in entries:
            if entry.type is not EntryType.NORMAL:
                self._apply_conf_change(entry)
            elif entry.data and entry.index > state.applied_index:
                self._apply_normal(entry.data, now)
            elif entry.data:
                # After a restart, the database has this entry already. The v2 store is only as new as its snapshot.
                state.v2.now = int(self.clock.wall() * 1e9)
                v2_apply.replay(state.v2, request_of(entry.data))
            else:
                # A new leader's first entry is empty. Proposals of earlier terms that still wait are probably lost.
                self.proposals.fail_lost(entry.term)
            if entry.index >= state.applied_index:  # A database of etcd 3.4 has no term.
                state.applied_index = entry.index
                state.applied_term = entry.term
        if state.hub.has_unsynced():
            self.sync_watchers.set()
        took = self.clock.monotonic() - now
        if took > self.limits.slow_apply_s:
            self.slow_applies += 1
            log.warning(
                "apply request took too long",
                took=format_duration(took),
                expected_duration=format_duration(self.limits.slow_apply_s),
                requests=len(entries),
            )
        self.snapshots.passed(entries[-1].index)
        # Linearizable reads wait for an index, which may have been reached now.
        self.reads.applied()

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
            if not isinstance(result, RpcError):
                revision = request.compaction.revision
                log.info("finished scheduled compaction", compact_revision=revision, took=format_duration(took))
        # Every member applies the entry, but only the one that proposed it has a client waiting.
        self.proposals.answer(request.header.ID, result)
        if operation == "DowngradeInfoSet":
            self.version_wake.set()
        if operation == "LeaseGrant":
            self.leases.wake.set()
            self.measures.observe("lease_ttl", request.lease_grant.TTL)

    def _apply_conf_change(self, entry: Entry) -> None:
        change, context, change_id = raft_codec.conf_change_of(entry)
        result: bytes | RpcError = b""
        members = self.state.members_before(entry.index)
        try:
            # Raft must not learn of a change that the members refuse, and all of them refuse the same ones.
            members.check_change(change, context)
            self.node.apply_conf_change(change)
        except membership.MembershipError as error:
            result = errors.error(getattr(errors, error.kind))
        except ConfChangeError as error:
            result = RpcError(errors.Code.FAILED_PRECONDITION, f"etcdserver: {error}")
        else:
            members.apply_change(change, context)
            v2_apply.record_change(self.state.v2, change, members.members.get)
            for kind, node in change.changes:
                self._log_change(kind, node)
            self._members_changed()
        self.proposals.answer(change_id, result)

    def _log_change(self, kind: ConfChangeType, node: int) -> None:
        who = {"cluster_id": f"{self.cluster_id:x}", "local_member_id": f"{self.member_id:x}"}
        if kind is ConfChangeType.REMOVE_NODE:
            log.info("removed member", **who, removed_remote_peer_id=f"{node:x}")
        elif kind is not ConfChangeType.UPDATE_NODE:
            is_learner = kind is ConfChangeType.ADD_LEARNER_NODE
            log.info("added member", **who, added_peer_id=f"{node:x}", added_peer_is_learner=is_learner)

    async def install_snapshot(self, snapshot: Snapshot) -> None:
        await self.snapshots.install(snapshot)
        # The snapshot has replaced the users and roles, and with them these local settings.
        self._prepare_auth()
        self.sync_watchers.set()
        self.reads.applied()
        self._members_changed()

    def _members_changed(self) -> None:
        for callback in self.on_members_changed:
            callback()
        self.departure.members_changed()

    def leader_changed(self, lead: int, is_leader: bool) -> None:
        if lead != self.lead:
            log.info(f"raft.node: {self.member_id:x} {_succession(self.lead, lead)} at term {self.node.term}")
        if lead != self.lead and lead:
            self.leader_changes += 1
            self.led_since = self.clock.wall()
        if is_leader and not self.is_leader:
            # Only the leader decides on the cluster's version, and only it lets leases expire.
            self.version_wake.set()
            self.leases.promote(self.node.term)
        elif self.is_leader and not is_leader:
            self.leases.demote()
        self.lead = lead
        self.is_leader = is_leader
        self.leases.wake.set()

    async def move_leader(self, target: int, is_in_vain: Callable[[], bool] = lambda: False) -> None:
        """Transfer leadership to another voter. Raises RpcError if the transfer fails."""
        who = {"local_member_id": f"{self.member_id:x}", "transferee_member_id": f"{target:x}"}
        log.info("leadership transfer starting", **who)
        self.node.transfer_leadership(target)
        self.raft.nudge()
        deadline = self.clock.monotonic() + self.limits.request_timeout_s
        await polling.until(
            lambda: self.lead == target or self.clock.monotonic() > deadline or is_in_vain(), pause=LEADER_LOOK_S
        )
        if self.lead != target:
            raise errors.error(errors.TIMEOUT)
        log.info("leadership transfer finished", **who)

    async def feed_watchers(self) -> None:
        """Send unsynced watchers the events that they missed, yielding to other tasks in between."""
        while True:
            await self.sync_watchers.wait()
            self.sync_watchers.clear()
            if self.state.hub.has_unsynced() and self.state.hub.sync():
                # More events may remain, but let the other tasks run first.
                self.sync_watchers.set()
                await asyncio.sleep(0)

    async def publish(
        self, name: str, client_urls: Sequence[str], may_use_v3: Callable[[], Awaitable[bool]] | None = None
    ) -> None:
        """Propose this member's name and client URLs until that succeeds.

        The request is that of etcd 3.6 if `may_use_v3` says so, and otherwise one that etcd 3.4 understands.
        """
        attributes = f"{{Name:{name} ClientURLs:[{' '.join(client_urls)}]}}"
        who = {"local_member_id": f"{self.member_id:x}", "local_member_attributes": attributes}
        timeout = format_duration(self.limits.request_timeout_s)
        async for _ in polling.Attempts(pause=self._election_s):
            try:
                is_v3 = may_use_v3 is not None and await may_use_v3()
                await self._set_attributes(name, client_urls, is_v3)
                log.info("published local member to cluster through raft", **who)
                self.published.set()
                return
            except RpcError as error:
                log.warning(
                    "failed to publish local member to cluster through raft",
                    **who,
                    publish_timeout=timeout,
                    err=error.message,
                )

    async def _set_attributes(self, name: str, client_urls: Sequence[str], is_v3: bool) -> None:
        if not is_v3:
            value = json.dumps({"name": name, "clientURLs": list(client_urls)}, separators=(",", ":"))
            await self._put_v2(f"/0/members/{self.member_id:x}/attributes", value)
            return
        attributes = Attributes(name=name, client_urls=client_urls)
        request = ClusterMemberAttrSetRequest(member_ID=self.member_id, member_attributes=attributes)
        await self.proposals.propose(
            InternalRaftRequest.CLUSTER_MEMBER_ATTR_SET_FIELD_NUMBER, request.SerializeToString()
        )

    async def _put_v2(self, path: str, value: str) -> None:
        request = V2Request(Method="PUT", Path=path, Val=value)
        await self.proposals.propose(InternalRaftRequest.V2_FIELD_NUMBER, request.SerializeToString())

    async def set_downgrade(self, target: str) -> None:
        """Start a downgrade to this version, or end the downgrade if the version is empty. Raises RpcError."""
        request = DowngradeInfoSetRequest(enabled=bool(target), ver=target)
        await self.proposals.propose(
            InternalRaftRequest.DOWNGRADE_INFO_SET_FIELD_NUMBER, request.SerializeToString(), as_root=True
        )

    async def set_cluster_version(self, version: str, is_v3: bool = False) -> None:
        """Set the cluster version on all members, with the request of etcd 3.6 if `is_v3`. Raises RpcError."""
        if not is_v3:
            await self._put_v2("/0/version", version)
            return
        request = ClusterVersionSetRequest(ver=version)
        await self.proposals.propose(InternalRaftRequest.CLUSTER_VERSION_SET_FIELD_NUMBER, request.SerializeToString())
