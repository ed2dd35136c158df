"""Decides the cluster version. The leader polls the members' versions, and the oldest one wins.

This is the counterpart of upstream's monitorVersions, with one difference. Upstream lowers the version only for
`etcdctl downgrade`, while we also lower it when a member of an older release joins. That member must not receive newer
entries, because it would treat an unknown entry as corruption and exit. So it is admitted only when the version has
been lowered and the log begins after that point. It gets the earlier state as a snapshot.
"""

import asyncio
import json
import ssl
from collections.abc import Awaitable, Callable

from kubette.component_base import logs
from kubette.etcd import version
from kubette.etcd.member.server import Server
from kubette.etcd.peers import peer_http
from kubette.etcd.state import v2_apply
from kubette.etcd.state.membership import Member
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd_api.errors import RpcError
from kubette.raft.messages import EntryType

log = logs.logger(__name__)
INTERVAL_S = 5.0  # upstream's monitorVersionInterval

Ask = Callable[[Member], Awaitable[str]]  # returns a member's version, or "" if it reports none


class VersionMonitor:
    """Keeps the cluster version up to date. `own` is the version that this member runs."""

    def __init__(self, server: Server, own: str, ask: Ask) -> None:
        self._server = server
        self.own = own
        self._ask = ask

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
        others = [member for member in members.sorted() if member.id != self._server.member_id]
        found = await asyncio.gather(*(self._ask(member) for member in others))
        running = [self.own, *found]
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
            await self._server.set_cluster_version(decided)
        except RpcError as error:
            log.warning("failed to update cluster version", err=error)
            return
        told = decided.rpartition(".")[0]
        if before:
            log.info("updated cluster version", **{"from": before.rpartition(".")[0], "to": told})
        else:
            log.info("set initial cluster version", cluster_version=told)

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
        if (member is not None and member.started) or not version.is_before(theirs, self.own):
            return True
        # If the cluster has no version yet, no entry depends on one.
        if members.version and version.is_before(theirs, members.version):
            self._server.version_wake.set()
            return False
        if self._was_newer(theirs):
            self._server.snapshots.forget_log()
            return False
        return True

    def _was_newer(self, theirs: str) -> bool:
        """Return whether the log may hold entries from when the cluster version was newer than `theirs`."""
        entries = self._server.node.entries()
        versions = [
            said
            for entry in entries
            if entry.type is EntryType.NORMAL and (said := v2_apply.version_set(request_of(entry.data)))
        ]
        # In a compacted log, the version before the first of these changes is unknown.
        return any(version.is_before(theirs, each) for each in versions) or bool(
            versions and self._server.node.compacted
        )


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
