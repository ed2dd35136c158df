"""Proposes the removal of expired leases and of expired keys in the v2 store. Only the leader does this."""

import asyncio

from kubette.component_base import logs
from kubette.etcd.member.proposals import Proposals
from kubette.etcd.state.apply import State
from kubette.etcd.wire import int_field
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.stdx import cluster_time
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

LEASE_REVOKE_BATCH = 500  # upstream revokes at most 1000 leases a second
SKIP_S_MIN = 1.0  # TTLs are whole seconds, and a skip walks all leases


class LeaseExpirer:
    """Revokes the leases whose time is over. `wake` is set when a lease may end sooner than was known."""

    def __init__(self, state: State, clock: Clock, proposals: Proposals, election_s: float) -> None:
        self._state = state
        self._clock = clock
        self._proposals = proposals
        self._election_s = election_s
        self._is_leader = False
        self._term_led = 0  # the last term in which this member was the leader
        self._lead_s = cluster_time.lead_s()
        self.wake = asyncio.Event()
        self.expired = 0
        self.renewed = 0

    def promote(self, term: int) -> None:
        self._is_leader = True
        self._term_led = term
        self._lead_s = cluster_time.lead_s()
        self._state.lessor.promote(self._clock.monotonic(), self._election_s)

    def demote(self) -> None:
        self._is_leader = False
        self._state.lessor.demote()

    def follow_cluster_clock(self) -> None:
        """Shorten the leases by the time that the cluster's clock has gained.

        This is called periodically, and before a lease's TTL starts or is reported.
        """
        lead_s = cluster_time.lead_s()
        if lead_s - self._lead_s >= SKIP_S_MIN:
            self._state.lessor.skip(lead_s - self._lead_s, cluster_time.SILENCE_S_MIN)
            self._lead_s = lead_s
            self.wake.set()

    async def revoke_expired(self) -> None:
        """Propose the end of leases whose time is over, as long as this member leads."""
        while True:
            self.wake.clear()
            now = self._clock.monotonic()
            if self._is_leader:
                for lease_id in self._state.lessor.expired(now, LEASE_REVOKE_BATCH):
                    try:
                        # Never forward this to a new leader. It has extended the lease, which would then end early.
                        self._proposals.propose(9, int_field(1, lease_id), as_root=True, as_leader_of=self._term_led)
                    except RpcError:
                        break
                    self.expired += 1
            pause = min(max(self._state.lessor.next_expiry() - now, 0.05), 3600.0) if self._is_leader else 3600.0
            try:
                async with asyncio.timeout(pause):
                    await self.wake.wait()
            except TimeoutError:
                pass

    def expire_v2(self) -> None:
        """If this member is the leader, propose to remove expired v2 nodes. This is called about once per tick."""
        due = self._state.v2.next_expiration
        now = int(self._clock.wall() * 1e9)
        if self._is_leader and due and due <= now:
            try:
                self._proposals.propose(2, V2Request(Method="SYNC", Time=now).SerializeToString())
            except RpcError as error:
                log.v(1, "Could not expire keys of the v2 store yet", err=error)
