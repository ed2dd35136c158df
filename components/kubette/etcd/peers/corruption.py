"""Compares members by the hash of their keys: before serving, from time to time, and at each compaction.

Counterpart of upstream's corruptionChecker. If two members differ at the same revision and compaction, one of them is
corrupt. At startup, that ends the process. Later, the leader raises the CORRUPT alarm, which blocks all writes.
"""

import asyncio
import json
import ssl
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.component_base import error_text, logs
from kubette.component_base.run import StartupError
from kubette.etcd.member.server import Server
from kubette.etcd.peers import peer_http
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError

log = logs.logger(__name__)
HASH_PATH = "/members/hashkv"
ALARM = 10  # field of InternalRaftRequest


@dataclass(frozen=True, slots=True)
class KeysHash:
    """One member's hash of its keys. `current` is the revision that the member was at."""

    member: int
    hash: int
    revision: int
    compacted: int
    current: int


def suspects(own: KeysHash, current: int, compacted: int, others: Sequence[KeysHash]) -> list[int]:
    """Pure: return the followers that are ahead of the leader or whose hash differs from its own. `current` and
    `compacted` are the leader's revisions after it has asked them.
    """
    found = []
    for other in others:
        is_ahead = other.current > current or other.compacted > compacted
        differs = other.compacted == own.compacted and other.hash != own.hash
        if is_ahead or differs:
            found.append(other.member)
    return found


def outvoted(own: KeysHash, others: Sequence[KeysHash], member_count: int) -> list[int]:
    """Pure: return the members whose hash differs from the majority's. Without a majority, return the ID 0, which
    stands for the whole cluster.
    """
    groups: dict[int, list[int]] = {own.hash: [own.member]}
    for other in others:
        if other.compacted == own.compacted:
            groups.setdefault(other.hash, []).append(other.member)
    if len(groups) == 1:
        return []
    right = next((members for members in groups.values() if len(members) >= member_count // 2 + 1), None)
    if right is None:
        return [0]
    return [member for members in groups.values() if members is not right for member in members]


class Checker:
    """Compares this member's hash with those of its peers."""

    def __init__(self, server: Server, context: ssl.SSLContext | None) -> None:
        self._server = server
        self._context = context
        self._latest_checked = 0

    async def _own(self, revision: int = 0) -> KeysHash:
        store = self._server.state.store
        # Read these before the store advances.
        revisions = (revision or store.current, max(store.compacted, 0), store.current)
        return KeysHash(self._server.member_id, await asyncio.to_thread(store.hashing(revision)), *revisions)

    async def _others(self, revision: int) -> list[KeysHash]:
        """Fetch the hash at `revision` from each other member that responds."""
        found = []
        for member in self._server.state.membership.sorted():
            if member.id == self._server.member_id:
                continue
            for url in member.peer_urls:
                try:
                    found.append(await self._ask(member.id, url, revision))
                    break
                except (OSError, TimeoutError, ValueError, KeyError) as error:
                    log.warning(
                        "failed hash kv request",
                        remote_peer_id=f"{member.id:x}",
                        requested_revision=revision,
                        err=error_text.of_document(error),
                    )
        return found

    async def _ask(self, member: int, url: str, revision: int) -> KeysHash:
        body = json.dumps({"revision": revision}).encode()
        headers = {"X-Etcd-Cluster-ID": f"{self._server.cluster_id:x}"}
        status, _, answer = await peer_http.get(url, HASH_PATH, self._context, body, headers)
        if status != 200:
            raise ValueError(f"{status}: {answer.decode(errors='replace').strip()}")
        said = json.loads(answer)
        # etcd up to 3.4 writes no field that is 0.
        current = int(said["header"].get("revision", 0))
        return KeysHash(
            member, int(said.get("hash", 0)), revision, max(int(said.get("compact_revision", 0)), 0), current
        )

    async def initial(self) -> None:
        """Check for corruption before the member starts serving. Raises StartupError."""
        name = f"{self._server.member_id:x}"
        log.info("starting initial corruption check", local_member_id=name)
        own = await self._own()
        others = await self._others(own.revision)
        differing = [each for each in others if each.compacted == own.compacted and each.hash != own.hash]
        for each in differing:
            log.warning(
                "found different hash values from remote peer",
                remote_peer_id=f"{each.member:x}",
                local=own.hash,
                remote=each.hash,
            )
        if differing:
            raise StartupError(f"{name} found data inconsistency with peers")
        log.info("initial corruption checking passed; no corruption", local_member_id=name)

    async def periodically(self, interval_s: float) -> None:
        """Compare the members' hashes every `interval_s` while this member is the leader."""
        log.info("enabled corruption checking", interval=interval_s)
        while True:
            await asyncio.sleep(interval_s)
            if not self._server.is_leader:
                continue
            own = await self._own()
            others = await self._others(own.revision)
            try:
                await self._server.linearizable()
            except RpcError as error:
                log.warning("failed to check hash KV", err=error)
                continue
            store = self._server.state.store
            for member in suspects(own, store.current, max(store.compacted, 0), others)[:1]:
                log.warning("found a member whose data differs", remote_peer_id=f"{member:x}", revision=own.revision)
                self._raise_alarm(member)
            log.info("finished peer corruption check", number_of_peers_checked=len(others))

    async def at_compactions(self, interval_s: float) -> None:
        """Compare hashes at the last compacted revision while this member leads (the CompactHashCheck feature)."""
        while True:
            await asyncio.sleep(interval_s)
            revision = self._server.state.store.compacted
            if not self._server.is_leader or revision <= self._latest_checked:
                continue
            own = await self._own(revision)
            others = await self._others(revision)
            members = len(self._server.state.membership.members)
            wrong = outvoted(own, others, members)
            for member in wrong:
                log.error("Detected compaction hash mismatch", leader_compact_revision=revision, peer_id=f"{member:x}")
                self._raise_alarm(member)
            if wrong or sum(each.compacted == own.compacted for each in others) == members - 1:
                self._latest_checked = revision
                log.info("finished compaction hash check", revision=revision)

    def _raise_alarm(self, member: int) -> None:
        if (pb.CORRUPT, member) in self._server.state.alarms:
            return
        request = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=member, alarm=pb.CORRUPT)
        try:
            future = self._server.proposals.propose(ALARM, request.SerializeToString(), as_root=True)
        except RpcError as error:
            log.error("Could not raise the CORRUPT alarm", err=error)
            return
        future.add_done_callback(lambda done: done.cancelled() or done.exception())
