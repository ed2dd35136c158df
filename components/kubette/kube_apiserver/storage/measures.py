"""Measures the stores' requests to etcd, and the size of its database (upstream's storage/etcd3/metrics)."""

import asyncio
from collections.abc import Awaitable, Coroutine
from time import perf_counter
from typing import Any, TypeVar

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Counter, Histogram, Registry, Table
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_client import Client, EtcdError
from kubette.kube_apiserver.storage.values import Values

log = logs.logger(__name__)

T = TypeVar("T")

_BELOW_A_SECOND = (0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8)
REQUEST_BUCKETS = (*_BELOW_A_SECOND, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60)
_SIZE_TIMEOUT_S = 1.0
GROUP_LABELS_SINCE_MINOR = 34  # Before, one label had both the resource and its group.


class Measures:
    """The metrics of the server's storage."""

    def __init__(self, registry: Registry, client: Client, minor: int = NEWEST_MINOR) -> None:
        self._client = client
        self._names_groups = minor >= GROUP_LABELS_SINCE_MINOR
        labels = ("group", "operation", "resource") if self._names_groups else ("operation", "type")
        self._durations = registry.histogram(
            "etcd_request_duration_seconds",
            "[ALPHA] Seconds that the API server waited for etcd to read or write objects.",
            labels,
            REQUEST_BUCKETS,
        )
        self._errors = registry.counter(
            "etcd_request_errors_total", "[ALPHA] Requests to etcd that failed or were given up.", labels
        )
        text = "[ALPHA] Reads and writes of objects that the API server has sent to etcd."
        registry.add(Table("etcd_requests_total", text, labels, "counter", self._durations.counts))
        self._size = registry.gauge(
            "apiserver_storage_size_bytes",
            "[STABLE] Bytes in etcd's database, including free space. It is absent while etcd does not respond.",
            ("storage_cluster_id",),
        )

    def values_of(self, kind: Kind) -> Values:
        """Return access to etcd whose requests are counted for this kind."""
        labels: dict[str, tuple[str, ...]] = {}
        for operation in ("create", "delete", "get", "list", "update"):
            if self._names_groups:
                labels[operation] = (kind.group, operation, kind.resource)
            else:
                labels[operation] = (operation, kind.group_resource)
        return _MeasuredValues(self._client, labels, self._durations, self._errors)

    async def refresh_size(self) -> None:
        try:
            async with asyncio.timeout(_SIZE_TIMEOUT_S):
                self._size.set((await self._client.status()).dbSize, "etcd-0")
        except (EtcdError, TimeoutError) as error:
            log.info("Failed to get storage metrics", err=error)
            self._size.clear()


class _MeasuredValues:
    """A client that times its requests. `labels` has the values of the labels for each operation."""

    def __init__(
        self, client: Values, labels: dict[str, tuple[str, ...]], durations: Histogram, errors: Counter
    ) -> None:
        self._client = client
        self._labels = labels
        self._errors = errors
        self._observers = {operation: durations.observer(*values) for operation, values in labels.items()}

    def range(
        self, key: bytes, range_end: bytes = b"", *, limit: int = 0, revision: int = 0
    ) -> Coroutine[Any, Any, pb.RangeResponse]:
        request = self._client.range(key, range_end, limit=limit, revision=revision)
        return self._timed("list" if range_end else "get", request)

    def put_if(
        self, key: bytes, value: bytes, mod_revision: int, *, lease: int = 0
    ) -> Coroutine[Any, Any, pb.TxnResponse]:
        request = self._client.put_if(key, value, mod_revision, lease=lease)
        return self._timed("update" if mod_revision else "create", request)

    def delete_if(self, key: bytes, mod_revision: int) -> Coroutine[Any, Any, pb.TxnResponse]:
        return self._timed("delete", self._client.delete_if(key, mod_revision))

    async def _timed(self, operation: str, request: Awaitable[T]) -> T:
        began = perf_counter()
        try:
            return await request
        except (EtcdError, asyncio.CancelledError):
            self._errors.inc(*self._labels[operation])
            raise
        finally:
            self._observers[operation](perf_counter() - began)
