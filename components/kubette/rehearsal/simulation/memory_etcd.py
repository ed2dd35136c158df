"""Takes the place of `etcd_client.Client`, as far as the API server's stores use it. It keeps no history."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import Self

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb

_FIRST_REVISION = 2


class MemoryEtcd:
    def __init__(self, values: Mapping[bytes, bytes]) -> None:
        self._pairs = {key: (value, _FIRST_REVISION) for key, value in values.items()}
        self._revision = _FIRST_REVISION
        self._watcher = _Watcher()

    async def range(self, key: bytes, range_end: bytes = b"", **_: object) -> pb.RangeResponse:
        """Return all keys of a range at once, whatever the limit. A second page would need the history."""
        keys = sorted(one for one in self._pairs if key <= one < range_end) if range_end else [key]
        return pb.RangeResponse(header=self._header(), kvs=[self._pair(one) for one in keys if one in self._pairs])

    async def put_if(self, key: bytes, value: bytes, mod_revision: int, **_: object) -> pb.TxnResponse:
        if self._mod_revision(key) != mod_revision:
            return await self._conflict(key)
        self._revision += 1
        self._pairs[key] = (value, self._revision)
        return self._announce(kv_pb2.Event(type=kv_pb2.Event.PUT, kv=self._pair(key)))

    async def delete_if(self, key: bytes, mod_revision: int) -> pb.TxnResponse:
        if self._mod_revision(key) != mod_revision:
            return await self._conflict(key)
        self._revision += 1
        del self._pairs[key]
        pair = kv_pb2.KeyValue(key=key, mod_revision=self._revision)
        return self._announce(kv_pb2.Event(type=kv_pb2.Event.DELETE, kv=pair))

    def watch(self, *_: object, **__: object) -> "_Watcher":
        """Return the one watch, which has every change since the start."""
        return self._watcher

    def _mod_revision(self, key: bytes) -> int:
        return self._pairs[key][1] if key in self._pairs else 0

    def _pair(self, key: bytes) -> kv_pb2.KeyValue:
        value, revision = self._pairs[key]
        return kv_pb2.KeyValue(key=key, value=value, mod_revision=revision)

    def _header(self) -> pb.ResponseHeader:
        return pb.ResponseHeader(revision=self._revision)

    async def _conflict(self, key: bytes) -> pb.TxnResponse:
        current = pb.ResponseOp(response_range=await self.range(key))
        return pb.TxnResponse(header=self._header(), succeeded=False, responses=[current])

    def _announce(self, event: kv_pb2.Event) -> pb.TxnResponse:
        header = self._header()
        self._watcher.responses.put_nowait(pb.WatchResponse(header=header, events=[event]))
        return pb.TxnResponse(header=header, succeeded=True)


class _Watcher(contextlib.AbstractAsyncContextManager["_Watcher"]):
    is_open = True

    def __init__(self) -> None:
        self.responses: asyncio.Queue[pb.WatchResponse] = asyncio.Queue()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None: ...

    async def __aiter__(self) -> AsyncIterator[pb.WatchResponse]:
        while True:
            yield await self.responses.get()
