"""What the API server asks of etcd, answered from a dict: for tests of the server in one process.

Its leases never end.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import FUTURE_REV
from kubette.etcd_client.errors import CompactedError, EtcdError

Response = pb.WatchResponse


class MemoryEtcd:
    """In the place of `etcd_client.Client`."""

    def __init__(self, *_: Any, **__: Any) -> None:
        self.revision = 1
        self.cluster_id = 1
        self.compacted = 0
        self.failure: EtcdError | None = None  # Every call raises it.
        self._pairs: dict[bytes, kv_pb2.KeyValue] = {}
        self._responses: list[Response] = []  # one for each revision
        self._watchers: list[_Watcher] = []

    async def close(self) -> None: ...

    def restore(self, revision: int) -> None:
        """Go back to a backup. The watches stay silent until `reconnect`."""
        self._pairs = self._pairs_at(revision)
        self._responses = [one for one in self._responses if one.header.revision <= revision]
        self.revision = revision
        for watcher in self._watchers:
            watcher.is_open = False

    def reconnect(self) -> None:
        for watcher in self._watchers:
            watcher.responses.put_nowait(pb.WatchResponse(header=self._header(), created=True))

    def _pairs_at(self, revision: int) -> dict[bytes, kv_pb2.KeyValue]:
        if revision < self.compacted:
            raise CompactedError(self.compacted)
        if revision > self.revision:
            raise EtcdError(*FUTURE_REV, definite=True)
        last = {one.events[0].kv.key: one.events[0] for one in self._responses if one.header.revision <= revision}
        return {key: event.kv for key, event in last.items() if event.type == kv_pb2.Event.PUT}

    def _header(self) -> pb.ResponseHeader:
        if self.failure is not None:
            raise self.failure
        return pb.ResponseHeader(cluster_id=self.cluster_id, revision=self.revision)

    async def range(
        self, key: bytes, range_end: bytes = b"", *, limit: int = 0, revision: int = 0, **_: Any
    ) -> pb.RangeResponse:
        pairs = self._pairs_at(revision) if revision else self._pairs
        if not range_end:
            found = [pairs[key]] if key in pairs else []
        else:
            found = [pairs[one] for one in sorted(pairs) if one >= key and (range_end == b"\0" or one < range_end)]
        shown = found[:limit] if limit else found
        return pb.RangeResponse(header=self._header(), kvs=shown, count=len(found), more=len(shown) < len(found))

    async def put(self, key: bytes, value: bytes, **_: Any) -> pb.PutResponse:
        self._write(key, value)
        return pb.PutResponse(header=self._header())

    async def put_if(self, key: bytes, value: bytes, mod_revision: int, **_: Any) -> pb.TxnResponse:
        return self._guarded(key, mod_revision, value)

    async def delete_if(self, key: bytes, mod_revision: int) -> pb.TxnResponse:
        return self._guarded(key, mod_revision, None)

    async def delete(self, key: bytes, **_: Any) -> pb.DeleteRangeResponse:
        self._write(key, None)
        return pb.DeleteRangeResponse(header=self._header())

    async def status(self) -> pb.StatusResponse:
        header = self._header()
        size = sum(pair.ByteSize() for pair in self._pairs_at(header.revision).values())
        return pb.StatusResponse(header=header, dbSize=size)

    async def lease_grant(self, ttl_s: int, lease_id: int = 0) -> pb.LeaseGrantResponse:
        return pb.LeaseGrantResponse(header=self._header(), ID=lease_id or 1, TTL=ttl_s)

    def _guarded(self, key: bytes, mod_revision: int, value: bytes | None) -> pb.TxnResponse:
        current = self._pairs.get(key)
        succeeded = (current.mod_revision if current is not None else 0) == mod_revision
        if succeeded:
            self._write(key, value)
            return pb.TxnResponse(header=self._header(), succeeded=True)
        found = pb.RangeResponse(kvs=[current] if current is not None else [])
        return pb.TxnResponse(header=self._header(), succeeded=False, responses=[pb.ResponseOp(response_range=found)])

    def _write(self, key: bytes, value: bytes | None) -> None:
        if self.failure is not None:
            raise self.failure
        self.revision += 1
        event = kv_pb2.Event(type=kv_pb2.Event.DELETE if value is None else kv_pb2.Event.PUT)
        event.kv.key, event.kv.mod_revision = key, self.revision
        if value is None:
            self._pairs.pop(key, None)
        else:
            event.kv.value = value
            self._pairs[key] = event.kv
        self._responses.append(pb.WatchResponse(header=self._header(), events=[event]))
        for watcher in self._watchers:
            if watcher.is_open:
                watcher.responses.put_nowait(self._responses[-1])

    def watch(
        self, *_: Any, start_revision: int, on_created: Callable[[Response], Awaitable[None]], **__: Any
    ) -> "_Watcher":
        watcher = _Watcher(on_created, pb.WatchResponse(header=self._header(), created=True))
        for response in self._responses:
            if response.header.revision >= start_revision:
                watcher.responses.put_nowait(response)
        self._watchers.append(watcher)
        return watcher


class _Watcher:
    is_open = True

    def __init__(self, on_created: Callable[[Response], Awaitable[None]], created: Response) -> None:
        self.responses: asyncio.Queue[Response] = asyncio.Queue()
        self._on_created, self._created = on_created, created

    async def __aenter__(self) -> "_Watcher":
        await self._on_created(self._created)
        return self

    async def __aexit__(self, *_: object) -> None: ...

    def __aiter__(self) -> "_Watcher":
        return self

    async def __anext__(self) -> Response:
        while (response := await self.responses.get()).created:
            await self._on_created(response)
            self.is_open = True
        return response
