"""What locks and elections are made of: a key under a name, on a lease, and waiting for those that came before.

Counterpart of clientv3/concurrency, on the server's side. The oldest key under a name owns it.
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
from kubette.etcd_api.kv_pb2 import KeyValue

SESSION_TTL_S = 60  # of a lease that is made because the request names none (upstream's default)


class Sessions:
    """One instance a server."""

    def __init__(self, server: Server, kv: KV, lease: Lease) -> None:
        self._server = server
        self._kv = kv
        self._lease = lease

    async def lease(self, wanted: int) -> int:
        """The lease of a request, made if it names none."""
        if wanted:
            return wanted
        request = pb.LeaseGrantRequest(TTL=SESSION_TTL_S).SerializeToString()
        with _as_a_client():
            return int(pb.LeaseGrantResponse.FromString(await self._lease.grant(request)).ID)

    async def txn(
        self, key: bytes, created_at: int, success: Sequence[pb.RequestOp], failure: Sequence[pb.RequestOp] = ()
    ) -> pb.TxnResponse:
        """A transaction that asks whether `key` was created at that revision (0: is not there)."""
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
        """Put a key under a prefix unless it is there;
        the response holds it if it was, and the oldest one behind that.
        """
        first = pb.RequestOp(request_range=oldest(prefix, pb.RangeRequest.ASCEND))
        with _as_a_client():
            claiming = self._kv.txn(_if_created(key, 0, [put(key, value, lease), first], [get(key), first]))
            assert isinstance(claiming, asyncio.Future)  # what puts goes through the log
            try:
                return pb.TxnResponse.FromString(await asyncio.shield(claiming))
            except asyncio.CancelledError:
                claiming.add_done_callback(lambda _: self._abandon_claimed(key, claiming))
                raise

    def _abandon(self, key: bytes, claimed: pb.TxnResponse) -> None:
        """Whoever waited has left: so must the key that was put for this call, for the sake of those behind it."""
        if not claimed.succeeded:
            return  # it serves another call of this client
        delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))
        try:
            deleting = self._kv.txn(_if_created(key, created_by(claimed), [delete]))
            assert isinstance(deleting, asyncio.Future)  # as above
            deleting.add_done_callback(asyncio.Future.exception)  # or asyncio would complain that nobody looked at it
        except RpcError:
            pass  # then it goes with its lease

    def _abandon_claimed(self, key: bytes, claimed: "asyncio.Future[bytes]") -> None:
        """The same for somebody who left while the claim was in the log already."""
        if claimed.exception() is None:
            self._abandon(key, pb.TxnResponse.FromString(claimed.result()))

    async def wait_turn(self, prefix: bytes, key: bytes, claimed: pb.TxnResponse) -> pb.ResponseHeader:
        """Until nothing under the prefix is older than `key`, which is the client's to keep alive.

        Raises RpcError when it is lost.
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
            raise RpcError(Code.UNKNOWN, "mutex: session is expired")  # and if the key is there, it serves another call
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
    """Of the keys under a prefix, the first in the order of creation (or the last, descending), none younger than
    `until`.
    """
    return pb.RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        limit=1,
        sort_target=pb.RangeRequest.CREATE,
        sort_order=order,
        max_create_revision=until,
    )


def prefix_end(prefix: bytes) -> bytes:
    """The first key after all that begin with a prefix (which ends with a slash here)."""
    return prefix[:-1] + bytes([prefix[-1] + 1])


@contextlib.contextmanager
def _as_a_client() -> Iterator[None]:
    """Upstream's services ask by a client of their own: what is refused comes back without its code."""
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
    """The create revision of the key after a claim."""
    if answer.succeeded:
        return int(answer.header.revision)
    pair: KeyValue = answer.responses[0].response_range.kvs[0]
    return int(pair.create_revision)
