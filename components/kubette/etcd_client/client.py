"""One client for all endpoints of a cluster.

Requests go to the endpoint that answered last; when it cannot be reached, to the next. A read is retried whenever the
server was unavailable. A write is retried only if it was certainly never sent (EtcdError.never_sent). This is the one
place that repeats a call: for `patience_s` from the first failure, or until the caller's own deadline
(`asyncio.timeout`) cancels it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from google.protobuf.message import Message

from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import Code
from kubette.etcd_client.channels import Channels
from kubette.etcd_client.errors import EtcdError
from kubette.etcd_client.watch import Watcher
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import SYSTEM_CLOCK

PATIENCE_S = 3.0  # enough for a restart of the only member, or an election
_RETRY = Backoff(base_s=0.025, cap_s=0.25)
REQUEST_TIMEOUT_S = 10.0  # longer than an election: a leader change is waited out by the server

Answer = TypeVar("Answer", bound=Message)


class Client:
    """etcd's KV, Lease, Watch, Cluster and Maintenance. Close it when done."""

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        timeout_s: float = REQUEST_TIMEOUT_S,
        patience_s: float = PATIENCE_S,
        logs_outages: bool = False,
    ) -> None:
        self._channels = Channels(endpoints, ca_file, cert_file, key_file, logs_outages)
        self._timeout_s = timeout_s
        self._patience_s = patience_s

    async def close(self) -> None:
        await self._channels.close()

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _call(
        self,
        method: str,
        request: Message,
        response: type[Answer],
        *,
        idempotent: bool,
        patience_s: float | None = None,
    ) -> Answer:
        """Make a unary call, and retry it whenever that is safe."""
        body = request.SerializeToString()
        failures = 0
        failing_since = 0.0
        while True:
            at = await self._channels.choose(self._timeout_s)
            try:
                answer: Answer = response.FromString(await self._channels.unary(at, method, body, self._timeout_s))
                return answer
            except EtcdError as failure:
                if failure.code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED):
                    self._channels.leave(at)
                if not _may_repeat(failure, idempotent):
                    raise
                now = SYSTEM_CLOCK.monotonic()
                failing_since = failing_since or now
                if now >= failing_since + (self._patience_s if patience_s is None else patience_s):
                    raise
            failures += 1
            if failures >= len(self._channels):
                # Every endpoint has had its turn: a member that restarts needs a moment.
                await asyncio.sleep(_RETRY.delay(failures - len(self._channels)))

    async def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        limit: int = 0,
        revision: int = 0,
        keys_only: bool = False,
        patience_s: float | None = None,
    ) -> pb.RangeResponse:
        """Read a key or a range with a linearizable read."""
        request = pb.RangeRequest(key=key, range_end=range_end, limit=limit, revision=revision, keys_only=keys_only)
        return await self._call(
            "/etcdserverpb.KV/Range", request, pb.RangeResponse, idempotent=True, patience_s=patience_s
        )

    async def range_as_is(self, key: bytes, range_end: bytes = b"") -> pb.RangeResponse:
        """Read a key or a range with a serializable read, at whatever revision the member has reached."""
        request = pb.RangeRequest(key=key, range_end=range_end, serializable=True)
        return await self._call("/etcdserverpb.KV/Range", request, pb.RangeResponse, idempotent=True)

    async def put(self, key: bytes, value: bytes, *, lease: int = 0) -> pb.PutResponse:
        request = pb.PutRequest(key=key, value=value, lease=lease)
        return await self._call("/etcdserverpb.KV/Put", request, pb.PutResponse, idempotent=False)

    async def delete(self, key: bytes, range_end: bytes = b"") -> pb.DeleteRangeResponse:
        request = pb.DeleteRangeRequest(key=key, range_end=range_end)
        return await self._call("/etcdserverpb.KV/DeleteRange", request, pb.DeleteRangeResponse, idempotent=False)

    async def txn(self, request: pb.TxnRequest) -> pb.TxnResponse:
        """Run a transaction that is given as etcd's own TxnRequest."""
        return await self._call("/etcdserverpb.KV/Txn", request, pb.TxnResponse, idempotent=False)

    async def put_if(self, key: bytes, value: bytes, mod_revision: int, *, lease: int = 0) -> pb.TxnResponse:
        """Put the key if its mod_revision still matches (0: absent). Otherwise the response has its current value."""
        request = _guarded(key, mod_revision)
        put = request.success.add().request_put
        put.key = key
        put.value = value
        put.lease = lease
        return await self.txn(request)

    async def delete_if(self, key: bytes, mod_revision: int) -> pb.TxnResponse:
        """Delete if the key's mod_revision is still this one; otherwise the response carries the key as it is."""
        request = _guarded(key, mod_revision)
        delete = request.success.add().request_delete_range
        delete.key = key
        delete.prev_kv = True
        return await self.txn(request)

    async def compact(self, revision: int) -> pb.CompactionResponse:
        request = pb.CompactionRequest(revision=revision)
        return await self._call("/etcdserverpb.KV/Compact", request, pb.CompactionResponse, idempotent=False)

    def watch(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        start_revision: int = 0,
        on_created: Callable[[pb.WatchResponse], Awaitable[None]] | None = None,
    ) -> Watcher:
        """Watch from `start_revision` (0: from now). Events come in order and only once, even if servers fail."""
        request = pb.WatchCreateRequest(key=key, range_end=range_end, start_revision=start_revision)
        return Watcher(self._channels, request, on_created)

    async def lease_grant(self, ttl_s: int) -> pb.LeaseGrantResponse:
        request = pb.LeaseGrantRequest(TTL=ttl_s)
        # clientv3 repeats this call too. A lease that is granted twice has no keys, and expires.
        return await self._call("/etcdserverpb.Lease/LeaseGrant", request, pb.LeaseGrantResponse, idempotent=True)

    async def member_list(self, *, linearizable: bool = True) -> pb.MemberListResponse:
        return await self._call(
            "/etcdserverpb.Cluster/MemberList",
            pb.MemberListRequest(linearizable=linearizable),
            pb.MemberListResponse,
            idempotent=True,
        )

    async def member_add(self, peer_urls: Sequence[str], *, is_learner: bool = False) -> pb.MemberAddResponse:
        request = pb.MemberAddRequest(peerURLs=list(peer_urls), isLearner=is_learner)
        return await self._call("/etcdserverpb.Cluster/MemberAdd", request, pb.MemberAddResponse, idempotent=False)

    async def member_promote(self, member_id: int) -> pb.MemberPromoteResponse:
        request = pb.MemberPromoteRequest(ID=member_id)
        return await self._call(
            "/etcdserverpb.Cluster/MemberPromote", request, pb.MemberPromoteResponse, idempotent=False
        )

    async def member_remove(self, member_id: int) -> pb.MemberRemoveResponse:
        request = pb.MemberRemoveRequest(ID=member_id)
        return await self._call(
            "/etcdserverpb.Cluster/MemberRemove", request, pb.MemberRemoveResponse, idempotent=False
        )

    async def hash_kv(self, revision: int) -> pb.HashKVResponse:
        """Return the current endpoint's checksum of all keys up to `revision`."""
        return await self._call(
            "/etcdserverpb.Maintenance/HashKV", pb.HashKVRequest(revision=revision), pb.HashKVResponse, idempotent=True
        )

    async def status(self) -> pb.StatusResponse:
        """Return the status of the endpoint that is in use."""
        return await self._call(
            "/etcdserverpb.Maintenance/Status", pb.StatusRequest(), pb.StatusResponse, idempotent=True
        )


def _may_repeat(failure: EtcdError, idempotent: bool) -> bool:
    """Return whether to try a call again. A member that stops may cancel the calls that it cannot finish."""
    if idempotent:
        return failure.code in (Code.UNAVAILABLE, Code.CANCELLED)
    return failure.never_sent


def _guarded(key: bytes, mod_revision: int) -> pb.TxnRequest:
    """Return a transaction that reads the key if it has changed. The caller adds what happens otherwise.

    The parts are filled in place, because a constructor copies every message that it is given.
    """
    request = pb.TxnRequest()
    request.compare.add(result=pb.Compare.EQUAL, target=pb.Compare.MOD, key=key, mod_revision=mod_revision)
    request.failure.add().request_range.key = key
    return request
