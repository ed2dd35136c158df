"""Pure: builds the response to a RangeRequest, with its filters, order, limit and choice of fields."""

from collections.abc import Callable

from kubette.etcd.field_heads import field_head
from kubette.etcd.mvcc.store import RangeResult
from kubette.etcd.wire import int_field
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.kv_pb2 import KeyValue

_SORT_KEYS: dict[int, Callable[[KeyValue], int | bytes]] = {
    pb.RangeRequest.KEY: lambda pair: pair.key,
    pb.RangeRequest.VERSION: lambda pair: pair.version,
    pb.RangeRequest.CREATE: lambda pair: pair.create_revision,
    pb.RangeRequest.MOD: lambda pair: pair.mod_revision,
    pb.RangeRequest.VALUE: lambda pair: pair.value,
}


def encode_range(read: Callable[..., RangeResult], request: pb.RangeRequest) -> bytes:
    """Encode the fields of a RangeResponse after its header. `read` is a store's or a transaction's `range`."""
    filtered = bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )
    # Records already ascend by key. Any other target without an order means ascending (upstream, since 2016).
    reordered = request.sort_target != pb.RangeRequest.KEY or request.sort_order == pb.RangeRequest.DESCEND
    # Without an explicit order, only the first `limit` + 1 records are sorted. The extra one shows that there are more.
    needs_all = filtered or (reordered and request.sort_order != pb.RangeRequest.NONE)
    limit = 0 if needs_all or request.limit <= 0 else request.limit + 1
    result = read(request.key, request.range_end, request.revision, limit, request.count_only)
    records = result.records
    more = 0 < request.limit < len(records)
    if filtered or reordered or request.keys_only:
        pairs = [KeyValue.FromString(record) for record in records]
        if filtered:
            pairs = [pair for pair in pairs if _passes(pair, request)]
            more = 0 < request.limit < len(pairs)
        if reordered:
            pairs.sort(key=_SORT_KEYS[request.sort_target], reverse=request.sort_order == pb.RangeRequest.DESCEND)
        if more:
            del pairs[request.limit :]
        if request.keys_only:
            for pair in pairs:
                pair.ClearField("value")
        records = [pair.SerializeToString() for pair in pairs]
    elif more:
        records = records[: request.limit]
    parts: list[bytes] = []
    for record in records:
        parts += (field_head(2, len(record)), record)
    parts.append(int_field(3, more) + int_field(4, result.count))
    return b"".join(parts)


def _passes(pair: KeyValue, request: pb.RangeRequest) -> bool:
    return (
        (not request.min_mod_revision or pair.mod_revision >= request.min_mod_revision)
        and (not request.max_mod_revision or pair.mod_revision <= request.max_mod_revision)
        and (not request.min_create_revision or pair.create_revision >= request.min_create_revision)
        and (not request.max_create_revision or pair.create_revision <= request.max_create_revision)
    )
