"""The Lease service.

Grants and revocations go through the log; renewals are forwarded to the leader.
"""

import asyncio
from collections.abc import Awaitable, Callable

from kubette.etcd.member.server import Server
from kubette.etcd.serving.grpc import MessageStream, Method
from kubette.etcd.state import auth
from kubette.etcd.state.lessor import MAX_TTL_S, LeaseNotFoundError
from kubette.etcd.wire import bytes_field, int_field
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.lease_pb2 import LeaseInternalRequest, LeaseInternalResponse
from kubette.stdx import polling

# fields of InternalRaftRequest
GRANT = 8
REVOKE = 9
END_LOOK_S = 0.01
Forward = Callable[[str, bytes], Awaitable[bytes]]  # sends a path and a body to the leader


class Lease:
    """Serves the calls of the Lease service."""

    def __init__(self, server: Server, forward: Forward) -> None:
        self._server = server
        self._forward = forward

    def methods(self) -> dict[bytes, Method]:
        return {
            b"/etcdserverpb.Lease/LeaseGrant": Method(self.grant),
            b"/etcdserverpb.Lease/LeaseRevoke": Method(self.revoke),
            b"/etcdserverpb.Lease/LeaseKeepAlive": Method(streaming=self.keep_alive),
            b"/etcdserverpb.Lease/LeaseTimeToLive": Method(self.time_to_live),
            b"/etcdserverpb.Lease/LeaseLeases": Method(self.leases),
        }

    def grant(self, body: bytes) -> "asyncio.Future[bytes]":
        self._server.callers.check_authenticated()
        request = pb.LeaseGrantRequest.FromString(body)
        if request.TTL > MAX_TTL_S:
            raise errors.error(errors.LEASE_TTL_TOO_LARGE)
        self._server.proposals.check_quota()
        while not request.ID:
            # Choose the ID before proposing, because every member must apply the same one.
            request.ID = self._server.proposals.next_id() & 0x7FFFFFFFFFFFFFFF
        return self._server.proposals.propose(GRANT, request.SerializeToString())

    def revoke(self, body: bytes) -> "asyncio.Future[bytes]":
        self._server.callers.check_authenticated()
        return self._server.proposals.propose_message(REVOKE, pb.LeaseRevokeRequest, body)

    async def keep_alive(self, call: MessageStream) -> None:
        while (body := await call.receive()) is not None:
            request = pb.LeaseKeepAliveRequest.FromString(body)
            if self._server.state.auth.enabled:
                await self._check_renewal(request)
            ttl = await self.renew(request.ID)
            call.send(bytes_field(1, self._server.header_now()) + int_field(2, request.ID) + int_field(3, ttl))
            await call.wait_drained()

    async def _check_renewal(self, request: pb.LeaseKeepAliveRequest) -> None:
        """Raise RpcError unless the caller may write all of the lease's keys, as revoking it would require."""
        await self._server.linearizable()
        self._server.callers.check_authenticated()
        auth.check_request(
            self._server.state.auth,
            self._server.callers.current(),
            "lease_revoke",
            request,
            self._server.applier.keys_of_lease,
        )

    async def renew(self, lease_id: int) -> int:
        """Renew a lease through the leader. Return the new TTL, or 0 if the lease is gone."""
        body = pb.LeaseKeepAliveRequest(ID=lease_id).SerializeToString()
        deadline = self._server.clock.monotonic() + self._server.limits.request_timeout_s
        async for _ in polling.Attempts(pause=0.05):
            try:
                if self._server.is_leader:
                    return await self.renew_as_leader(lease_id)
                return int(pb.LeaseKeepAliveResponse.FromString(await self._forward("/leases", body)).TTL)
            except (OSError, TimeoutError, RpcError) as error:
                if isinstance(error, RpcError) and error.message == errors.LEASE_NOT_FOUND[1]:
                    return 0
                if self._server.clock.monotonic() > deadline:
                    break
        raise errors.error(errors.TIMEOUT if self._server.lead else errors.NO_LEADER)

    async def renew_as_leader(self, lease_id: int) -> int:
        """Renew a lease once a quorum confirms this leader, because a newer leader may already have expired it."""
        server = self._server
        await server.linearizable()
        deadline = server.clock.monotonic() + server.limits.request_timeout_s
        async for _ in polling.Attempts(pause=END_LOOK_S):
            if not server.is_leader:
                break
            server.leases.follow_cluster_clock()
            now = server.clock.monotonic()
            try:
                ttl = server.state.lessor.renew(lease_id, now)
            except LeaseNotFoundError:
                if lease_id not in server.state.lessor.leases:
                    return 0
                if now > deadline:
                    raise errors.error(errors.TIMEOUT) from None
                # The lease has expired, but its end is not committed yet. Another leader would let it live on.
            else:
                server.leases.renewed += 1
                return ttl
        raise errors.error(errors.NOT_LEADER)

    async def time_to_live(self, body: bytes) -> bytes:
        self._server.callers.check_authenticated()
        request = pb.LeaseTimeToLiveRequest.FromString(body)
        if request.keys and self._server.state.auth.enabled:
            await self._server.linearizable()
            self._check_keys(request.ID)
        if not self._server.is_leader and self._server.lead:
            try:
                answer = await self._forward(
                    "/leases/internal", LeaseInternalRequest(LeaseTimeToLiveRequest=request).SerializeToString()
                )
            except (OSError, TimeoutError) as error:
                raise errors.error(errors.TIMEOUT) from error
            except RpcError as error:
                if error.message != errors.LEASE_NOT_FOUND[1]:
                    raise
                return bytes_field(1, self._server.header_now()) + _gone(request.ID)
            found = LeaseInternalResponse.FromString(answer).LeaseTimeToLiveResponse
            found.ClearField("header")
            return bytes_field(1, self._server.header_now()) + found.SerializeToString()
        await self._server.linearizable()
        return bytes_field(1, self._server.header_now()) + (self.time_to_live_as_leader(request) or _gone(request.ID))

    def time_to_live_as_leader(self, request: pb.LeaseTimeToLiveRequest) -> bytes:
        """Encode the response fields after the header. Return empty bytes if the lease does not exist."""
        lease = self._server.state.lessor.leases.get(request.ID)
        if lease is None:
            return b""
        self._server.leases.follow_cluster_clock()
        remaining = self._server.state.lessor.remaining(lease, self._server.clock.monotonic())
        parts = [int_field(2, lease.id), int_field(3, remaining), int_field(4, lease.ttl)]
        if request.keys:
            parts += [bytes_field(5, key) for key in sorted(lease.keys)]
        return b"".join(parts)

    def _check_keys(self, lease_id: int) -> None:
        """Raise RpcError unless the caller may read every key that is attached to the lease."""
        for key in self._server.applier.keys_of_lease(lease_id):
            self._server.callers.check_readable(key)

    async def leases(self, body: bytes) -> bytes:
        await self._server.linearizable()
        self._server.callers.check_authenticated()
        if self._server.state.auth.enabled:
            for lease_id in self._server.state.lessor.leases:
                self._check_keys(lease_id)
        parts = [bytes_field(1, self._server.header_now())]
        parts += [bytes_field(2, int_field(1, lease_id)) for lease_id in self._server.state.lessor.leases]
        return b"".join(parts)


def _gone(lease_id: int) -> bytes:
    """Encode the response fields which say that the lease does not exist."""
    return int_field(2, lease_id) + int_field(3, -1)
