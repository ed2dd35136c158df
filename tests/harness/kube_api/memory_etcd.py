"""What the API server asks of etcd, answered from a dict: for tests of the server in one process.

It reads the present only and grants leases that never end.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb

Response = pb.WatchResponse


class MemoryEtcd:
    """In the place of `etcd_client.Client`."""

    def __init__(self, *_: Any, **__: Any) -> None:
        self.revision = 1
        self._pairs: dict[bytes, kv_pb2.KeyValue] = {}
        self._responses: list[Response] = []  # one for each revision
        self._watchers: list[_Watcher] = []

    async def close(self) -> None: ...

    def _header(self) -> pb.ResponseHeader:
        return pb.ResponseHeader(cluster_id=1, revision=self.revision)

    async def range(self, key: bytes, range_end: bytes = b"", *, limit: int = 0, **_: Any) -> pb.RangeResponse:
        if not range_end:
            found = [self._pairs[key]] if key in self._pairs else []
        else:
            found = [
                self._pairs[one]
                for one in sorted(self._pairs)
                if one >= key and (range_end == b"\0" or one < range_end)
            ]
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
        return await self.responses.get()
