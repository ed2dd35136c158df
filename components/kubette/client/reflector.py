"""Keeps a sink equal to a resource on the server: list at a revision, then watch from it (client-go's Reflector).

The watch is resumed from the last revision seen (bookmarks move it on while nothing happens). When the server no longer
knows that revision (410), or not yet, everything is listed again. The list is always a consistent one: a cache
restarted against a lagging API server must not travel back in time.

As in client-go, a watch that has broken, or whose server refuses connections, is resumed without a list. So after a
restore of etcd, it waits for a revision of the lost history. Any other failure leads to a new list.
"""

import asyncio
import errno
import random
from collections.abc import Callable
from typing import Generic, Protocol

from kubette.apimachinery.objects import Kind
from kubette.apimachinery.status import ApiError
from kubette.client.resources import Resource
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.stdx.backoff import Backoff

log = logs.logger(__name__)

# Upstream backs off from 0.8 to 30 s. Our clusters start in seconds, and are small enough to afford faster retries.
RETRY = Backoff(base_s=0.1, cap_s=5.0, factor=2.0, jitter=0.5)
# Each watch lasts between this and twice as long, so that the watches do not all reconnect at once.
WATCH_TIMEOUT_S_MIN = 300.0


class Sink(Protocol[Kind]):
    """Receives the lists and events of a reflector."""

    def replace(self, objects: list[Kind]) -> None:
        """Replace all objects by those of a new list."""

    def apply(self, kind: str, obj: Kind) -> None:
        """Apply one event, whose kind is ADDED, MODIFIED or DELETED."""


class Reflector(Generic[Kind]):
    """Lists and watches one resource for ever; `run` is a task's whole work."""

    def __init__(
        self,
        client: Client,
        resource: Resource[Kind],
        sink: Sink[Kind],
        namespace: str = "",
        label_selector: str = "",
        field_selector: str = "",
        rng: random.Random | None = None,
        metadata_only: bool = False,
        shrink: Callable[[list[Kind]], None] | None = None,
    ) -> None:
        self._shrink = shrink
        self._client = client
        self._resource = resource
        self._sink = sink
        self._namespace = namespace
        self._label_selector = label_selector
        self._field_selector = field_selector
        self._metadata_only = metadata_only
        self._rng = rng or random.Random()
        self.resource_version = ""
        self._connected = False  # the last watch got a response
        self._is_early = False  # This attempt comes before its time, so its failure does not count.

    async def run(self) -> None:
        """Follow the resource until cancelled. Failures are logged and retried after a back-off."""
        failures = 0
        while True:
            try:
                if not self.resource_version:
                    await self._list()
                    failures = 0
                seen = await self._watch()
                # A server that opens a watch only to close it would otherwise be asked again without pause.
                failures = 0 if seen else failures + 1
                self._forget_unless(is_resumable=True)
            except ApiError as error:
                if error.code == 410 or _is_too_large(error):
                    log.v(2, "Watch expired, listing again", resource=self._resource.group_resource, err=error)
                    self.resource_version = ""
                    continue
                failures += 1
                self._report(error, failures)
                self._forget_unless(is_resumable=error.code == 429)
            except TransportError as error:
                failures += 1
                self._report(error, failures)
                self._forget_unless(is_resumable=self._connected or _is_refused_or_late(error))
            self._is_early = failures > 0 and not await self._client.back_off(RETRY.delay(failures - 1, self._rng))
            if self._is_early:
                failures -= 1

    def _forget_unless(self, *, is_resumable: bool) -> None:
        if not (is_resumable and self._client.resumes_watches):
            self.resource_version = ""

    def _report(self, error: Exception, failures: int) -> None:
        if not self._is_early:
            report(self._resource, error, failures, is_listing=not self.resource_version)

    async def _list(self) -> None:
        objects, version = await self._client.list_all(
            self._resource,
            self._namespace,
            label_selector=self._label_selector,
            field_selector=self._field_selector,
            metadata_only=self._metadata_only,
            shrink=self._shrink,
        )
        self._sink.replace(objects)
        self.resource_version = version

    async def _watch(self) -> bool:
        """Apply events until the server ends the watch; returns whether it brought any."""
        timeout_s = WATCH_TIMEOUT_S_MIN * (1 + self._rng.random())
        seen = self._connected = False
        started = asyncio.get_running_loop().time()
        async with self._client.watch(
            self._resource,
            self._namespace,
            resource_version=self.resource_version,
            timeout_s=timeout_s,
            label_selector=self._label_selector,
            field_selector=self._field_selector,
            metadata_only=self._metadata_only,
        ) as events:
            self._connected = True
            async for kind, obj in events:
                seen = True
                version = obj["metadata"].get("resourceVersion", "")
                if kind != "BOOKMARK":
                    self._sink.apply(kind, obj)
                if version:
                    self.resource_version = version
        return seen or asyncio.get_running_loop().time() - started > 1.0


def report(resource: Resource[Kind], error: Exception, failures: int, *, is_listing: bool) -> None:
    """Log only some of the failures in a row, because we try again far sooner than client-go does."""
    needs_repair = failures > 5 and "x509: " in str(error)  # Its cause should be at the end of the log.
    if failures == 1:
        log.v(2, "Reflector lost its connection", resource=resource.group_resource, err=error)
    elif failures == 5 or failures % 12 == 0 or needs_repair:
        go_type = f"*{resource.version}.{resource.kind}"
        cause = f"failed to list {go_type}: {error}" if is_listing else str(error)
        log.error("Failed to watch", err=cause, logger="UnhandledError", type=go_type)


def _is_too_large(error: ApiError) -> bool:
    """Return whether the server has not reached the revision."""
    causes = (error.details or {}).get("causes") or []
    return error.code == 504 and any(cause.get("reason") == "ResourceVersionTooLarge" for cause in causes)


def _is_refused_or_late(error: TransportError) -> bool:
    cause = error.__cause__
    return isinstance(cause, TimeoutError) or (isinstance(cause, OSError) and cause.errno == errno.ECONNREFUSED)
