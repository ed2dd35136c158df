"""Decides the cluster version. The leader polls the members' versions, and the oldest one wins.

This is the counterpart of upstream's monitorVersions, with one difference. Upstream lowers the version only for
`etcdctl downgrade`, while we also lower it when a member of an older release joins. That member must not receive newer
entries, because it would treat an unknown entry as corruption and exit. So it is admitted only when the version has
been lowered and the log begins after that point. It gets the earlier state as a snapshot.

etcd 3.6 sets the version and a member's attributes with v3 requests, which etcd 3.4 does not know. So we write v2
requests in the company of 3.4. A member that has never started does not count as such company, because it is admitted
in the same way. Only one that starts in the very moment in which a v3 request is on its way would still get it.
"""

import asyncio
import json
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence

from kubette.component_base import logs
from kubette.etcd import version
from kubette.etcd.member.server import LEADER_LOOK_S, Server
from kubette.etcd.peers import peer_http
from kubette.etcd.state import v2_apply
from kubette.etcd.state.membership import Member
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd_api import errors
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.raft.messages import EntryType
from kubette.stdx import polling

log = logs.logger(__name__)
INTERVAL_S = 5.0  # upstream's monitorVersionInterval
_FIRST_TO_READ_V3 = "3.5"
_FIRST_TO_WRITE_V3 = "3.6"

Ask = Callable[[Member], Awaitable[str]]  # returns a member's version, or "" if it reports none


class VersionMonitor:
    """Keeps the cluster version up to date. `own` is the version that this member runs.

    `seeds` are the members that the cluster has named when this one joined.
    """

    def __init__(self, server: Server, own: str, ask: Ask, seeds: Sequence[Member] = ()) -> None:
        self._seeds = seeds
        self._server = server
        self.own = own
        self._ask = ask
        self._found: dict[int, str] = {}  # the versions of the other members at the last check

    async def run(self) -> None:
        """Check the members' versions periodically while this member is the leader."""
        wake = self._server.version_wake
        while True:
            wake.clear()
            if self._server.is_leader:
                await self._check()
            try:
                async with asyncio.timeout(INTERVAL_S):
                    await wake.wait()
            except TimeoutError:
                pass

    async def _check(self) -> None:
        members = self._server.state.membership
        found = self._found = await self._ask_others()
        running = [self.own, *found.values()]
        target = self._server.state.downgrade
        if (
            target
            and target == members.version
            and all(each and version.cluster_version(each) == target for each in running)
        ):
            await self._end_downgrade()
        # The target of a downgrade counts as one more member.
        before = members.version
        decided = version.decide(members.version, [*running, target or self.own])
        if decided == before or not self._server.is_leader:
            return
        try:
            await self._server.set_cluster_version(decided, self._suits_v3(decided, found))
        except RpcError as error:
            log.warning("failed to update cluster version", err=error)
            return
        told = decided.rpartition(".")[0]
        if before:
            log.info("updated cluster version", **{"from": before.rpartition(".")[0], "to": told})
        else:
            log.info("set initial cluster version", cluster_version=told)

    async def _ask_others(self) -> dict[int, str]:
        """Return the version that each other member runs, by its ID."""
        others = [member for member in self._server.state.membership.sorted() if member.id != self._server.member_id]
        found = await asyncio.gather(*(self._ask(member) for member in others))
        return {member.id: running for member, running in zip(others, found, strict=True)}

    async def may_use_v3(self) -> bool:
        """Return whether this member may publish itself as etcd 3.6 does. Raises RpcError without a quorum."""
        if version.is_before(self.own, _FIRST_TO_WRITE_V3):
            return False
        try:
            await self._wait_caught_up()  # An older member may have joined while this one was down.
        except RpcError:
            # As upstream, a newcomer publishes itself even while its snapshot does not arrive.
            running = await self._ask_seeds()
            if not running or not all(running):
                raise
            return not any(version.is_before(each, _FIRST_TO_READ_V3) for each in running)
        members = self._server.state.membership
        found = {} if _is_decided(members.version) else await self._ask_others()
        return self._suits_v3(members.version, found)

    async def _ask_seeds(self) -> list[str]:
        """Return the versions of the members that have run, if this one has a leader and has got nothing from it."""
        if not self._server.lead or self._server.state.applied_index:
            return []
        return await asyncio.gather(*(self._ask(member) for member in self._seeds if member.client_urls))

    async def _wait_caught_up(self) -> None:
        server = self._server

        def follows_leader() -> bool:
            return bool(server.lead) and server.state.applied_term == server.term

        # Before that, the read's request would be lost, and repeated only after half a second.
        if not await polling.until(follows_leader, server.limits.request_timeout_s, LEADER_LOOK_S):
            raise errors.error(errors.TIMEOUT)
        await server.linearizable()

    def _suits_v3(self, cluster: str, found: Mapping[int, str]) -> bool:
        """Return whether to write v3 requests, by the cluster's version or else by those found of its members."""
        if version.is_before(self.own, _FIRST_TO_WRITE_V3):
            return False
        if _is_decided(cluster):
            return not version.is_before(cluster, _FIRST_TO_READ_V3)
        members = self._server.state.membership.members
        for node, running in found.items():
            if running and version.is_before(running, _FIRST_TO_READ_V3):
                return False
            if not running and node in members and members[node].client_urls:
                return False  # It may be of any release, and will not have to be admitted again.
        return True

    async def _end_downgrade(self) -> None:
        log.info("the cluster has been downgraded", cluster_version=self._server.state.downgrade)
        try:
            await self._server.set_downgrade("")
        except RpcError as error:
            log.warning("failed to cancel downgrade", err=error)

    def joining(self) -> str:
        """Return the cluster version that a joining member must support. This is the current version, or the one that
        the cluster would step down to for a new member.
        """
        members = self._server.state.membership
        expects = any(not member.started for member in members.members.values())
        return (
            version.OLDEST_SPOKEN
            if expects and version.is_before(version.OLDEST_SPOKEN, members.version)
            else members.version
        )

    def admits(self, node: int, theirs: str) -> bool:
        """Return whether a member that runs version `theirs` may receive our log.

        If it may not yet, start lowering the cluster version or compacting the log. The member will retry.
        """
        members = self._server.state.membership
        member = members.members.get(node)
        # A founding member has a name from the beginning, but client URLs only once it has run.
        if (member is not None and member.client_urls) or not version.is_before(theirs, self.own):
            return True
        # If the cluster has no version yet, no entry depends on one.
        if members.version and version.is_before(theirs, members.version):
            self._server.version_wake.set()
            return False
        if self._was_newer(theirs):
            self._server.snapshots.forget_log()
            return False
        return True

    def admits_unasked(self, member: Member) -> bool:
        """Return whether a member may be sent our log although it has not asked for it, and so named no version."""
        if member.client_urls:
            return True
        theirs = self._found.get(member.id, "")
        return bool(theirs) and self.admits(member.id, theirs)

    def _was_newer(self, theirs: str) -> bool:
        """Return whether the log may hold entries that a member of version `theirs` does not understand."""
        requests = [request_of(entry.data) for entry in self._server.node.entries() if entry.type is EntryType.NORMAL]
        if version.is_before(theirs, _FIRST_TO_READ_V3) and any(map(_is_v3_about_cluster, requests)):
            return True
        versions = [said for request in requests if (said := v2_apply.version_set(request))]
        # In a compacted log, the version before the first of these changes is unknown.
        return any(version.is_before(theirs, each) for each in versions) or bool(
            versions and self._server.node.compacted
        )


def _is_decided(cluster: str) -> bool:
    return cluster not in ("", version.MIN_CLUSTER_VERSION)


def _is_v3_about_cluster(request: InternalRaftRequest) -> bool:
    return request.HasField("cluster_member_attr_set") or request.HasField("cluster_version_set")


async def ask(member: Member, context: ssl.SSLContext | None) -> str:
    """Fetch the version that a member runs. Return an empty string if it does not report one."""
    for url in member.peer_urls:
        try:
            _, _, body = await peer_http.get(url, "/version", context)
            said = json.loads(body)["etcdserver"]
            if version.is_version(said):
                return str(said)
        except (OSError, TimeoutError, ValueError, KeyError, TypeError) as error:
            address = f"{url}/version"
            cause = f'Get "{address}": {peer_http.failure(url, error)}'
            log.warning("failed to reach the peer URL", address=address, remote_member_id=f"{member.id:x}", err=cause)
            log.warning("failed to get version", remote_member_id=f"{member.id:x}", err=cause)
    return ""
