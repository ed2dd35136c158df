"""The pod lifecycle event generator: tells which pods' containers changed (upstream's evented PLEG).

It follows the runtime's event stream and, because a stream may break or an event get lost, compares lists: once after
each (re)connect and then every five minutes. While there is no stream it lists once a second, as upstream's generic
PLEG does. A quiet stream may belong to a frozen runtime, so the PLEG counts as active only while the runtime responds.
"""

import asyncio
import contextlib
from collections.abc import Callable

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.kubelet.cri.cri_client import POD_UID_LABEL, CriClient, CriError
from kubette.kubelet.measures import Measures
from kubette.stdx.clock import Clock
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

_LIST_FAILED = "GenericPLEG: Unable to retrieve pods"
_STREAM_FAILED = "failed to receive streaming container event"
RELIST_S = 1.0
EVENTED_RELIST_S = 300.0
UNHEALTHY_AFTER_S = 180.0  # upstream's relistThreshold
_PING_S = 10.0


class Pleg:
    """Follows the runtime's containers. `changed(uid)` is called for every pod that may have changed.

    `reports_events` is the feature gate EventedPLEG, which adds the log lines and the metrics of the stream.
    """

    def __init__(
        self,
        cri: CriClient,
        clock: Clock,
        changed: Callable[[str], None],
        measures: Measures | None = None,
        reports_events: bool = False,
    ) -> None:
        self._stream = measures.of_event_stream() if measures and reports_events else None
        self._cri = cri
        self._clock = clock
        self._changed = changed
        self._measures = measures
        self._seen: dict[str, tuple[tuple[str, int], ...]] = {}
        self._active_at: float | None = None
        self._streaming = False
        self._has_events = True  # until the runtime says that it has no events (containerd before 1.7)

    def healthy(self) -> str:
        """Return why the node is not ready, in upstream's words, or an empty string if the PLEG is healthy."""
        if self._active_at is None:
            return "pleg has yet to be successful"
        elapsed = self._clock.monotonic() - self._active_at
        if elapsed <= UNHEALTHY_AFTER_S:
            return ""
        threshold = format_duration(UNHEALTHY_AFTER_S)
        return f"pleg was last seen active {format_duration(elapsed)} ago; threshold is {threshold}"

    async def relist(self) -> None:
        """Compare the runtime's current state with that of the last relist."""
        began = self._clock.monotonic()
        sandboxes, containers = await asyncio.gather(self._cri.list_sandboxes(), self._cri.list_containers())
        seen: dict[str, list[tuple[str, int]]] = {}
        for sandbox in sandboxes:
            seen.setdefault(sandbox.metadata.uid, []).append((sandbox.id, sandbox.state))
        for container in containers:
            seen.setdefault(container.labels.get(POD_UID_LABEL, ""), []).append((container.id, container.state))
        present = {uid: tuple(sorted(items)) for uid, items in seen.items() if uid}
        before = self._seen
        self._seen = present
        self._active_at = self._clock.monotonic()
        if self._measures is not None:
            self._measures.relisted(began)
        for uid in sorted(before.keys() | present.keys()):
            if before.get(uid) != present.get(uid):
                self._changed(uid)

    async def run(self) -> None:
        """Follow the runtime until cancelled."""
        told = ""
        while True:
            try:
                await self.relist()
                if self._has_events:
                    await self._follow()
                told = ""
            except CriError as error:
                if self._stream is not None and self._streaming:
                    self._stream.errors.inc()
                self._has_events = error.code != "Unimplemented"  # after an outage it may be another runtime
                if not self._has_events:
                    log.info("Container runtime has no events, listing instead")
                elif str(error) != told:
                    log.error(_STREAM_FAILED if self._streaming else _LIST_FAILED, err=error)
                told = str(error)
            self._streaming = False
            await asyncio.sleep(RELIST_S)

    async def _follow(self) -> None:
        async with Scope() as scope:
            self._streaming = True
            scope.start(self._relist_now_and_then())
            scope.start(self._ping())
            if self._stream is not None:
                self._stream.connections.inc()
            async for event in self._cri.events():
                if uid := event.pod_sandbox_status.metadata.uid:
                    if self._stream is not None:
                        self._stream.latency.observe(max(self._clock.wall() - event.created_at / 1e9, 0))
                        log.v(4, "Evented PLEG: Generated pod status from the received event", podUID=uid)
                    self._changed(uid)
                else:
                    await self.relist()

    async def _ping(self) -> None:
        while True:
            await asyncio.sleep(_PING_S)
            # The node agent logs that the runtime does not respond.
            with contextlib.suppress(CriError):
                await self._cri.version()
                self._active_at = self._clock.monotonic()

    async def _relist_now_and_then(self) -> None:
        # The second list covers what happened between the first one and the beginning of the stream.
        delay_s = RELIST_S
        while True:
            await asyncio.sleep(delay_s)
            delay_s = EVENTED_RELIST_S
            try:
                await self.relist()
            except CriError as error:
                log.error(_LIST_FAILED, err=error)
