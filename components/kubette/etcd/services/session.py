"""Implements the basis of locks and elections: put a leased key under a name, and wait for older keys to go.

This is the server-side counterpart of clientv3/concurrency. The oldest key under a name owns it.
"""

import asyncio
import contextlib
from collections.abc import Iterator, Sequence

from kubette.etcd.member.server import Server
from kubette.etcd.mvcc.store import Change
from kubette.etcd.mvcc.watchers import Watcher
from kubette.etcd.services.kv import KV
from kubette.etcd.services.lease import Lease
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import Code, RpcError
from kubette.etcd_api.key_ranges import prefix_end
from kubette.etcd_api.kv_pb2 import KeyValue
from kubette.stdx import tasks

SESSION_TTL_S = 60  # the TTL of the new lease if the request names none (upstream's default)


class Sessions:
    """The operations that locks and elections share."""

    def __init__(self, server: Server, kv: KV, lease: Lease) -> None:
        self._server = server
        self._kv = kv
        self._lease = lease

    async def lease(self, wanted: int) -> int:
        """Return the requested lease ID, or grant a new lease if the request names none."""
        if wanted:
            return wanted
        request = pb.LeaseGrantRequest(TTL=SESSION_TTL_S).SerializeToString()
        with _as_a_client():
            return int(pb.LeaseGrantResponse.FromString(await self._lease.grant(request)).ID)

    async def txn(
        self, key: bytes, created_at: int, success: Sequence[pb.RequestOp], failure: Sequence[pb.RequestOp] = ()
    ) -> pb.TxnResponse:
        """Run a transaction that tests whether `key` was created at `created_at` (0: the key does not exist)."""
        with _as_a_client():
            return pb.TxnResponse.FromString(await self._kv.txn(_if_created(key, created_at, success, failure)))

    async def range(self, request: pb.RangeRequest) -> pb.RangeResponse:
        with _as_a_client():
            answer = self._kv.range(request.SerializeToString())
            return pb.RangeResponse.FromString(answer if isinstance(answer, bytes) else await answer)

    async def delete(self, key: bytes) -> pb.DeleteRangeResponse:
        request = pb.DeleteRangeRequest(key=key).SerializeToString()
        with _as_a_client():
            return pb.DeleteRangeResponse.FromString(await self._kv.delete_range(request))

    async def claim(self, prefix: bytes, key: bytes, value: bytes, lease: int) -> pb.TxnResponse:
        """Put a key under a prefix unless it exists. The response has the key if it existed, then the oldest key."""
        first = pb.RequestOp(request_range=oldest(prefix, pb.RangeRequest.ASCEND))
        with _as_a_client():
            claiming = self._kv.txn(_if_created(key, 0, [put(key, value, lease), first], [get(key), first]))
            assert isinstance(claiming, asyncio.Future)  # A transaction with a put goes through the log.
            try:
                return pb.TxnResponse.FromString(await tasks.shielded(claiming))
            except asyncio.CancelledError:
                claiming.add_done_callback(lambda _: self._abandon_claimed(key, claiming))
                raise

    def _abandon(self, key: bytes, claimed: pb.TxnResponse) -> None:
        """Delete the key that was put for a call that has stopped waiting, so that later waiters can proceed."""
        if not claimed.succeeded:
            return  # The key belongs to another call of this client.
        delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))
        try:
            deleting = self._kv.txn(_if_created(key, created_by(claimed), [delete]))
            assert isinstance(deleting, asyncio.Future)  # as above
            # Otherwise asyncio would log an unretrieved exception.
            deleting.add_done_callback(asyncio.Future.exception)
        except RpcError:
            pass  # The key then expires with its lease.

    def _abandon_claimed(self, key: bytes, claimed: "asyncio.Future[bytes]") -> None:
        """Delete the key of a client that disconnected while its claim was already in the log."""
        if claimed.exception() is None:
            self._abandon(key, pb.TxnResponse.FromString(claimed.result()))

    async def wait_turn(self, prefix: bytes, key: bytes, claimed: pb.TxnResponse) -> pb.ResponseHeader:
        """Wait until `key` is the oldest key under the prefix. The client must keep its lease alive.

        Raises RpcError if the key is lost.
        """
        created = created_by(claimed)
        if claimed.responses[1].response_range.kvs[0].create_revision == created:
            return claimed.header
        try:
            while (found := await self.range(oldest(prefix, pb.RangeRequest.DESCEND, created - 1))).kvs:
                await self._wait_deleted(found.kvs[0].key, found.header.revision)
            own = await self.range(pb.RangeRequest(key=key))
        except BaseException:
            self._abandon(key, claimed)
            raise
        if not own.kvs or own.kvs[0].create_revision != created:
            raise RpcError(Code.UNKNOWN, "mutex: session is expired")  # If the key exists, it belongs to another call.
        return own.header

    async def _wait_deleted(self, key: bytes, seen: int) -> None:
        gone = asyncio.Event()

        def deliver(at: int, changes: Sequence[Change]) -> bool:
            gone.set()
            return True

        watcher = Watcher(key, b"", seen + 1, deliver, lambda compacted: gone.set(), no_put=True, no_delete=False)
        hub = self._server.state.hub
        hub.add(watcher)
        self._server.sync_watchers.set()
        try:
            await gone.wait()
        finally:
            hub.remove(watcher)


def oldest(prefix: bytes, order: "pb.RangeRequest.SortOrder", until: int = 0) -> pb.RangeRequest:
    """Build a request for the oldest key under a prefix (the newest if descending), created no later than `until`."""
    return pb.RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        limit=1,
        sort_target=pb.RangeRequest.CREATE,
        sort_order=order,
        max_create_revision=until,
    )


@contextlib.contextmanager
def _as_a_client() -> Iterator[None]:
    """Drop the code of any RpcError, as happens upstream, where these services use an internal client."""
    try:
        yield
    except RpcError as error:
        raise RpcError(Code.UNKNOWN, error.message) from None


def _if_created(
    key: bytes, created_at: int, success: Sequence[pb.RequestOp], failure: Sequence[pb.RequestOp] = ()
) -> bytes:
    compare = pb.Compare(key=key, target=pb.Compare.CREATE, result=pb.Compare.EQUAL, create_revision=created_at)
    return pb.TxnRequest(compare=[compare], success=success, failure=failure).SerializeToString()


def put(key: bytes, value: bytes, lease: int) -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, lease=lease))


def get(key: bytes) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key))


def created_by(answer: pb.TxnResponse) -> int:
    """Return the create revision of the key after a claim."""
    if answer.succeeded:
        return int(answer.header.revision)
    pair: KeyValue = answer.responses[0].response_range.kvs[0]
    return int(pair.create_revision)
