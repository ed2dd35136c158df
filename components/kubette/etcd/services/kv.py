"""The KV service: reads from the state, writes through the log."""

import asyncio
import functools
from collections.abc import Coroutine, Iterable, Sequence

from kubette.component_base import logs
from kubette.etcd.member.server import Server
from kubette.etcd.services import slow_reads
from kubette.etcd.serving.grpc import MessageStream, Method
from kubette.etcd.state import auth
from kubette.etcd.wire import bytes_field
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb

log = logs.logger(__name__)
# fields of InternalRaftRequest
PUT = 4
DELETE_RANGE = 5
TXN = 6
COMPACTION = 7
# protobuf refuses messages nested 100 deep, and a request must stay readable inside its envelope in the log.
_MAX_TXN_LEVELS = 40
_PIECE_BYTES = 1 << 20


class KV:
    """Serves the calls of the KV service."""

    def __init__(self, server: Server) -> None:
        self._server = server

    def methods(self) -> dict[bytes, Method]:
        return {
            b"/etcdserverpb.KV/Range": Method(self.range),
            b"/etcdserverpb.KV/Put": Method(self.put),
            b"/etcdserverpb.KV/DeleteRange": Method(self.delete_range),
            b"/etcdserverpb.KV/Txn": Method(self.txn),
            b"/etcdserverpb.KV/Compact": Method(self.compact),
        }

    def methods_since_3_7(self) -> dict[bytes, Method]:
        return {b"/etcdserverpb.KV/RangeStream": Method(streaming=self.range_stream, is_download=True)}

    async def range_stream(self, call: MessageStream) -> None:
        """Send the result of one read in pieces. Only the last piece has the header and the count."""
        body = await call.receive() or b""
        _check_streamable(pb.RangeRequest.FromString(body))
        answer = self.range(body)
        whole = pb.RangeResponse.FromString(answer if isinstance(answer, bytes) else await answer)
        piece = pb.RangeResponse()
        size = 0
        for pair in whole.kvs:
            if size >= _PIECE_BYTES:
                call.send(bytes_field(1, piece.SerializeToString()))
                await call.wait_drained()
                piece = pb.RangeResponse()
                size = 0
            piece.kvs.append(pair)
            size += pair.ByteSize()
        piece.MergeFrom(pb.RangeResponse(header=whole.header, more=whole.more, count=whole.count))
        call.send(bytes_field(1, piece.SerializeToString()))
        await call.wait_drained()

    def range(self, body: bytes) -> "bytes | asyncio.Future[bytes]":
        request = pb.RangeRequest.FromString(body)
        asked = self._server.clock.monotonic()
        if request.serializable:
            _check_range(request)
            return self._read(request, asked)
        self._refuse_learner()
        _check_range(request)
        return self._server.reads.run(functools.partial(self._read, request, asked))

    def _read(self, request: pb.RangeRequest, asked: float) -> bytes:
        """Run a read, and log it if it is slow. Its time counts from `asked`, to include the read index wait."""
        server = self._server
        if server.state.auth.enabled:
            server.callers.check_readable(request.key, request.range_end)
        began = server.clock.monotonic()
        answer: bytes | None = None
        try:
            answer = server.applier.read(request)
            return answer
        finally:
            now = server.clock.monotonic()
            server.measures.ranges.observe(now - began, "false" if answer is None else "true")
            if now - asked > server.limits.slow_apply_s:
                server.slow_applies += 1
                log.warning(
                    slow_reads.MESSAGE, **slow_reads.fields(request, answer, now - asked, server.limits.slow_apply_s)
                )

    def _refuse_learner(self) -> None:
        if self._server.is_learner:
            raise errors.error(errors.NOT_SUPPORTED_FOR_LEARNER)

    def put(self, body: bytes) -> "asyncio.Future[bytes]":
        self._refuse_learner()
        request = pb.PutRequest.FromString(body)
        _check_put(request)
        self._server.proposals.check_quota()
        return self._server.proposals.propose(PUT, body)

    def delete_range(self, body: bytes) -> "asyncio.Future[bytes]":
        self._refuse_learner()
        request = pb.DeleteRangeRequest.FromString(body)
        if not request.key:
            raise errors.error(errors.EMPTY_KEY)
        return self._server.proposals.propose(DELETE_RANGE, body)

    def txn(self, body: bytes) -> "asyncio.Future[bytes] | Coroutine[object, object, bytes]":
        self._refuse_learner()
        request = pb.TxnRequest.FromString(body)
        _check_txn(request, self._server.limits.max_txn_ops, 1)
        _check_overlaps(request.success)
        _check_overlaps(request.failure)
        operations = list(_operations(request))
        if all(each.WhichOneof("request") == "request_range" for each in operations):
            # A transaction that changes nothing needs no place in the log.
            return self._read_txn(
                request, all(each.request_range.serializable for each in operations) and bool(operations)
            )
        if any(each.WhichOneof("request") == "request_put" for each in operations):
            self._server.proposals.check_quota()
        return self._server.proposals.propose(TXN, body)

    async def _read_txn(self, request: pb.TxnRequest, serializable: bool) -> bytes:
        if not serializable:
            await self._server.linearizable()
        if self._server.state.auth.enabled:
            auth.check_txn(
                self._server.state.auth, self._server.callers.current(), request, self._server.applier.keys_of_lease
            )
        return self._server.applier.read_txn(request)

    def compact(self, body: bytes) -> "asyncio.Future[bytes]":
        self._refuse_learner()
        self._server.callers.check_admin()
        return self._server.proposals.propose_message(COMPACTION, pb.CompactionRequest, body)


def _check_streamable(request: pb.RangeRequest) -> None:
    is_by_key = request.sort_target == pb.RangeRequest.KEY and request.sort_order == pb.RangeRequest.ASCEND
    if request.sort_order != pb.RangeRequest.NONE and not is_by_key:
        raise errors.RpcError(errors.Code.UNIMPLEMENTED, "RangeStream does not support custom sort orders")
    limits = (request.min_mod_revision, request.max_mod_revision)
    if any((*limits, request.min_create_revision, request.max_create_revision)):
        raise errors.RpcError(errors.Code.UNIMPLEMENTED, "RangeStream does not support revision filters")


def _check_range(request: pb.RangeRequest) -> None:
    if not request.key:
        raise errors.error(errors.EMPTY_KEY)
    if request.sort_order not in (0, 1, 2) or request.sort_target not in (0, 1, 2, 3, 4):
        raise errors.error(errors.INVALID_SORT_OPTION)


def _check_put(request: pb.PutRequest) -> None:
    if not request.key:
        raise errors.error(errors.EMPTY_KEY)
    if request.ignore_value and request.value:
        raise errors.error(errors.VALUE_PROVIDED)
    if request.ignore_lease and request.lease:
        raise errors.error(errors.LEASE_PROVIDED)


def _check_txn(request: pb.TxnRequest, max_ops: int, level: int) -> None:
    size = max(len(request.compare), len(request.success), len(request.failure))
    if size > max_ops or level > _MAX_TXN_LEVELS:
        raise errors.error(errors.TOO_MANY_OPS)
    for compare in request.compare:
        if not compare.key:
            raise errors.error(errors.EMPTY_KEY)
    for operation in (*request.success, *request.failure):
        kind = operation.WhichOneof("request")
        if kind == "request_range":
            _check_range(operation.request_range)
        elif kind == "request_put":
            _check_put(operation.request_put)
        elif kind == "request_delete_range":
            if not operation.request_delete_range.key:
                raise errors.error(errors.EMPTY_KEY)
        elif kind == "request_txn":
            _check_txn(operation.request_txn, max_ops - size, level + 1)
        else:
            raise errors.error(errors.KEY_NOT_FOUND)


def _check_overlaps(operations: Sequence[pb.RequestOp]) -> tuple[set[bytes], list[tuple[bytes, bytes]]]:
    """Return the keys put and the ranges deleted. No path of a transaction may put a key twice, or also delete it.

    Upstream lets a nested transaction delete what one before it has put.
    """
    puts: set[bytes] = set()
    deletes = [
        (each.request_delete_range.key, each.request_delete_range.range_end)
        for each in operations
        if each.HasField("request_delete_range")
    ]

    def add(keys: set[bytes]) -> None:
        if puts & keys or any(_inside(key, each) for key in keys for each in deletes):
            raise errors.error(errors.DUPLICATE_KEY)
        puts.update(keys)

    for operation in operations:
        if operation.HasField("request_txn"):
            # Only one of its branches runs: both may put the same key.
            then_puts, then_deletes = _check_overlaps(operation.request_txn.success)
            else_puts, else_deletes = _check_overlaps(operation.request_txn.failure)
            add(then_puts | else_puts)
            deletes += then_deletes + else_deletes
    for operation in operations:
        if operation.HasField("request_put"):
            add({operation.request_put.key})
    return puts, deletes


def _inside(key: bytes, interval: tuple[bytes, bytes]) -> bool:
    start, end = interval
    if not end:
        return key == start
    # An open-ended range (b"\0") never matches here, because upstream allows it beside any put.
    return start <= key < end


def _operations(request: pb.TxnRequest) -> Iterable[pb.RequestOp]:
    """Every operation of every branch."""
    for operation in (*request.success, *request.failure):
        if operation.WhichOneof("request") == "request_txn":
            yield from _operations(operation.request_txn)
        else:
            yield operation
