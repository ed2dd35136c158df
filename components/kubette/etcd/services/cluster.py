"""The Cluster service, which lists the members and changes them one at a time."""

import math
from collections.abc import Awaitable, Callable, Sequence

from kubette.component_base import logs
from kubette.etcd.member.server import Server
from kubette.etcd.serving.grpc import Method
from kubette.etcd.state import membership, reconfiguration
from kubette.etcd.state.membership import Member, MembershipError
from kubette.etcd.wire import bytes_field
from kubette.etcd_api import errors, raft_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.program_options.etcd import url_rules
from kubette.raft.messages import ConfChangeType
from kubette.stdx import polling

log = logs.logger(__name__)
_UNHEALTHY_ADD = (
    "rejecting member add request; local member has not been connected to majority peers, "
    "reconfigure breaks active quorum"
)
_UNHEALTHY_REMOVE = (
    "rejecting member remove request; local member has not been connected to all peers, "
    "reconfigure breaks active quorum"
)
LEARNER_READY = 0.9  # the share of the leader's log that a learner must have (upstream's readyPercentThreshold)


class Cluster:
    """Lists, adds, removes, updates and promotes members.

    `forward` sends a path and a body to the leader. `connected_s` returns how long a member has been connected.
    """

    def __init__(
        self,
        server: Server,
        token: str,
        forward: Callable[[str, bytes], Awaitable[bytes]],
        strict: bool,
        connected_s: Callable[[int], float] = lambda node: math.inf,
    ) -> None:
        self._server = server
        self._token = token
        self._forward = forward
        self._strict = strict
        self._others_connected_s = connected_s

    def methods(self) -> dict[bytes, Method]:
        return {
            b"/etcdserverpb.Cluster/MemberAdd": Method(self.add),
            b"/etcdserverpb.Cluster/MemberRemove": Method(self.remove),
            b"/etcdserverpb.Cluster/MemberUpdate": Method(self.update),
            b"/etcdserverpb.Cluster/MemberList": Method(self.list),
            b"/etcdserverpb.Cluster/MemberPromote": Method(self.promote),
        }

    def _connected_s(self, node: int) -> float:
        return math.inf if node == self._server.member_id else self._others_connected_s(node)

    def _members(self) -> list[pb.Member]:
        return [_message(member) for member in self._server.state.membership.sorted()]

    def _with_members(self) -> bytes:
        return bytes_field(1, self._server.header_now()) + b"".join(
            bytes_field(2, each.SerializeToString()) for each in self._members()
        )

    async def list(self, body: bytes) -> bytes:
        if pb.MemberListRequest.FromString(body).linearizable:
            await self._server.linearizable()
        self._server.callers.check_authenticated()
        return self._with_members()

    async def add(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        request = pb.MemberAddRequest.FromString(body)
        urls = _checked_urls(request.peerURLs)
        now = int(self._server.clock.wall())
        member = Member(membership.member_id(urls, self._token, now), urls, is_learner=request.isLearner)
        members = self._server.state.membership
        if self._strict:
            _checked(
                lambda: reconfiguration.check_add(members.voters(), member.is_learner, self._connected_s),
                _UNHEALTHY_ADD,
            )
        _checked(lambda: members.check_add(member))
        kind = ConfChangeType.ADD_LEARNER_NODE if member.is_learner else ConfChangeType.ADD_NODE
        await self._change(kind, member.id, membership.to_json(member))
        answer = pb.MemberAddResponse(member=_message(member), members=self._members())
        return bytes_field(1, self._server.header_now()) + answer.SerializeToString()

    async def remove(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        node = pb.MemberRemoveRequest.FromString(body).ID
        members = self._server.state.membership
        known = members.members.get(node)
        if self._strict and not (known is not None and known.is_learner):
            is_self = node == self._server.member_id
            _checked(
                lambda: reconfiguration.check_remove(members.voters(), node, is_self, self._connected_s),
                _UNHEALTHY_REMOVE,
            )
        _checked(lambda: members.check_remove(node))
        await self._change(ConfChangeType.REMOVE_NODE, node, b"")
        return self._with_members()

    async def update(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        request = pb.MemberUpdateRequest.FromString(body)
        _checked(lambda: self._server.state.membership.check_update(request.ID, ()))
        urls = _checked_urls(request.peerURLs)
        _checked(lambda: self._server.state.membership.check_update(request.ID, urls))
        is_learner = self._server.state.membership.members[request.ID].is_learner
        await self._change(
            ConfChangeType.UPDATE_NODE, request.ID, membership.to_json(Member(request.ID, urls, is_learner=is_learner))
        )
        return self._with_members()

    async def promote(self, body: bytes) -> bytes:
        self._server.callers.check_admin()
        node = pb.MemberPromoteRequest.FromString(body).ID
        if not self._server.is_leader:
            if not self._server.lead:
                raise errors.error(errors.NO_LEADER)
            # Only the leader knows how far the learner is.
            try:
                await self._forward(f"/members/promote/{node}", b"")
            except (OSError, TimeoutError) as error:
                raise errors.error(errors.TIMEOUT) from error
            async for _ in polling.Attempts(pause=0.02, count_max=100):
                known = self._server.state.membership.members.get(node)
                if known is not None and not known.is_learner:
                    break

            return self._with_members()
        await self.promote_as_leader(node)
        return self._with_members()

    async def promote_as_leader(self, node: int) -> None:
        """Promote a learner that has caught up."""
        try:
            await self._promote(node)
        except errors.RpcError as error:
            self._server.measures.failed_promotions[error.message] += 1
            raise
        self._server.measures.counts["learner_promotions"] += 1

    async def _promote(self, node: int) -> None:
        members = self._server.state.membership
        _checked(lambda: members.check_promote(node))
        leader = self._server.node.match(self._server.member_id)
        learner = self._server.node.match(node)
        if leader is None or learner is None or learner < leader * LEARNER_READY:
            raise errors.error(errors.LEARNER_NOT_READY)
        if self._strict:
            _checked(lambda: reconfiguration.check_promote(members.voters()))
        await self._change(ConfChangeType.ADD_NODE, node, membership.promotion_context(members.members[node]))

    async def _change(self, kind: ConfChangeType, node: int, context: bytes) -> None:
        change_id = self._server.proposals.next_id()
        message = raft_pb2.ConfChange(id=change_id, type=int(kind), node_id=node)  # type: ignore[arg-type]
        if context:
            message.context = context
        await self._server.proposals.propose_conf_change(message.SerializeToString(), change_id)


def _message(member: Member) -> pb.Member:
    return pb.Member(
        ID=member.id,
        name=member.name,
        peerURLs=member.peer_urls,
        clientURLs=member.client_urls,
        isLearner=member.is_learner,
    )


def _checked_urls(urls: Sequence[str]) -> tuple[str, ...]:
    try:
        return tuple(sorted(url_rules.checked(urls)))
    except ValueError:
        raise errors.error(errors.MEMBER_BAD_URLS) from None


def _checked(check: Callable[[], None], unhealthy_warning: str = "") -> None:
    try:
        check()
    except MembershipError as error:
        if error.kind == "UNHEALTHY":
            log.warning(unhealthy_warning, err=errors.UNHEALTHY[1])
        raise errors.error(getattr(errors, error.kind)) from None
