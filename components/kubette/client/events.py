"""Records events on objects (client-go's record and events packages).

`Recorder` writes core/v1 Events, as the kubelet and the controllers do; `NewRecorder` writes events.k8s.io/v1, as the
scheduler does. `event` never waits and never fails: it puts the event into a bounded queue that one task (`run`) sends.
"""

import asyncio
import hashlib
from collections.abc import Mapping
from typing import Generic, cast

from kubette.api import caveats
from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.event_correlator import Correlator
from kubette.client.rest import FAILURES, Client, PatchType
from kubette.client.transport import TransportError
from kubette.component_base import logs, version
from kubette.stdx import derived, polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import SYSTEM_CLOCK, Clock

NORMAL = "Normal"
WARNING = "Warning"

QUEUE_EVENTS_MAX = 1000  # This is upstream's limit. Further events are dropped.
MESSAGE_BYTES_MAX = 1024
SEND_ATTEMPTS = 12
# Upstream waits 10 s from the first retry on, which would hold up all events of a boot behind the first one.
SEND_RETRIES = Backoff(base_s=0.5, cap_s=10.0)
SERIES_ENTRIES_MAX = 1024
_CAVEATS_REMEMBERED = 4096
_NAME_PREFIX_MAX = 236  # With a dot and 16 digits, this gives the longest name that an object may have.
SERIES_REFRESH_S = 360.0  # a series that stays quiet for this long is over

log = logs.logger(__name__)


def reference(obj: Mapping[str, object], field_path: str = "") -> k8s.ObjectReference:
    """Return a reference to an object that names its kind."""
    found = {
        "kind": obj.get("kind", ""),
        "namespace": meta.namespace(obj),
        "name": meta.name(obj),
        "uid": meta.uid(obj),
        "apiVersion": obj.get("apiVersion", ""),
        "resourceVersion": meta.resource_version(obj),
        "fieldPath": field_path,
    }
    return cast(k8s.ObjectReference, {k: v for k, v in found.items() if v})


def _as_reference(subject: Mapping[str, object]) -> k8s.ObjectReference:
    return reference(subject) if "metadata" in subject else cast(k8s.ObjectReference, dict(subject))


def event_name(name: str, wall: float) -> str:
    """Return a name such as `web.18bdd5a6c7f8e901`, which the time in nanoseconds makes unique."""
    return f"{name}.{int(wall * 1e9):x}"


class _Sender(Generic[Kind]):
    """The queue and the task that both recorders share."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._queue: asyncio.Queue[Kind] = asyncio.Queue(QUEUE_EVENTS_MAX)

    def _put(self, event: Kind) -> None:
        try:
            self._queue.put_nowait(event)
        except asyncio.QueueFull:
            log.warning("Dropped an event: too many are waiting", reason=event.get("reason", ""))

    async def run(self) -> None:
        """Send events until cancelled."""
        while True:
            event = await self._queue.get()
            async for attempt in polling.Attempts(pause=SEND_RETRIES):
                try:
                    await self._send(event)
                    break
                except TransportError as error:
                    if attempt + 1 == SEND_ATTEMPTS:
                        log.error("Unable to write event (retry limit exceeded!)", err=error)
                        break
                except status.ApiError as error:
                    # The server understood and refused: for instance a namespace that is going away.
                    log.v(2, "Server rejected event", err=error, event=meta.key(event))
                    break
                except Exception as error:
                    log.error("Unable to write event", err=error, event=meta.key(event))
                    break

    async def flush(self) -> None:
        """Try once to send the queued events, before the process exits."""
        while not self._queue.empty():
            try:
                await self._send(self._queue.get_nowait())
            except FAILURES:
                return

    async def _send(self, event: Kind) -> None:
        raise NotImplementedError


class Recorder(_Sender[k8s.Event]):
    """Writes core/v1 Events in the name of one component."""

    def __init__(self, client: Client, component: str, host: str = "", clock: Clock = SYSTEM_CLOCK) -> None:
        super().__init__(client)
        self._source: k8s.EventSource = {"component": component, "host": host} if host else {"component": component}
        self._clock = clock
        self._correlator = Correlator(version.minor())

    def event(
        self,
        obj: Mapping[str, object],
        type: str,
        reason: str,
        message: str,
        annotations: dict[str, str] | None = None,
        field_path: str = "",
    ) -> None:
        """Record an event about `obj`, which is an object with kind and metadata, or an ObjectReference."""
        involved = _as_reference(obj)
        if field_path:
            involved["fieldPath"] = field_path
        wall = self._clock.wall()
        stamp = timestamps.format_time(wall)
        metadata: k8s.ObjectMeta = {
            "name": event_name(involved.get("name", ""), wall),
            "namespace": involved.get("namespace") or "default",
        }
        if annotations:
            metadata["annotations"] = annotations
        self._record(
            {
                "apiVersion": "v1",
                "kind": "Event",
                "metadata": metadata,
                "involvedObject": involved,
                "reason": reason,
                "message": message[:MESSAGE_BYTES_MAX],
                "source": self._source,
                "firstTimestamp": stamp,
                "lastTimestamp": stamp,
                "count": 1,
                "type": type,
                "reportingComponent": self._source["component"],
                "reportingInstance": self._source.get("host", ""),
            }
        )

    def _record(self, event: k8s.Event) -> None:
        correlated = self._correlator.correlate(event, self._clock.wall())
        if correlated is not None:
            self._put(correlated)

    async def _send(self, event: k8s.Event) -> None:
        namespace = event["metadata"]["namespace"]
        if event["count"] > 1:
            patch = {"count": event["count"], "lastTimestamp": event["lastTimestamp"], "message": event["message"]}
            try:
                await self._client.patch(resources.EVENTS, namespace, meta.name(event), patch, PatchType.STRATEGIC)
                return
            except status.ApiError as error:
                if not status.is_not_found(error):  # The first occurrence has expired, or was never sent.
                    raise
        await self._client.create(resources.EVENTS, namespace, event)


class CaveatRecorder(Recorder):
    """Writes caveats (`api/caveats.py`), one for each object and reason.

    The event's name follows from those two, so the API server refuses a second one from a restarted component or from
    another node. Caveats have a queue of their own and no rate limit, so that other events cannot crowd them out.
    """

    def __init__(self, client: Client, component: str, host: str = "") -> None:
        super().__init__(client, component, host)
        self._recorded = derived.Dict[str, None]()  # An event expires after an hour, and its object may live on.

    def caveat(self, obj: Mapping[str, object], reason: str, message: str, field_path: str = "") -> None:
        name = _caveat_name(_as_reference(obj), reason)
        if name in self._recorded:
            return
        self._recorded[name] = None
        if len(self._recorded) > _CAVEATS_REMEMBERED:
            self._recorded.popitem(last=False)
        self.event(obj, WARNING, caveats.Reason(reason).value, message, field_path=field_path)

    def _record(self, event: k8s.Event) -> None:
        self._put(event)

    async def _send(self, event: k8s.Event) -> None:
        name = _caveat_name(event["involvedObject"], event["reason"])
        metadata: k8s.ObjectMeta = {**event["metadata"], "name": name, "labels": {caveats.LABEL: "true"}}
        try:
            await self._client.create(resources.EVENTS, metadata["namespace"], {**event, "metadata": metadata})
        except FAILURES as error:
            if not (isinstance(error, status.ApiError) and status.is_already_exists(error)):
                self._recorded.pop(name, None)  # The next occasion tries again.
                raise


def _caveat_name(about: k8s.ObjectReference, reason: str) -> str:
    digest = hashlib.sha256(f"{about.get('uid')}/{reason}".encode()).hexdigest()
    return f"{about['name'][:_NAME_PREFIX_MAX].rstrip('.-')}.{digest[:16]}"


class NewRecorder(_Sender[k8s.EventsEvent]):
    """Writes events.k8s.io/v1 Events; repetitions become a series on the first."""

    def __init__(
        self, client: Client, reporting_controller: str, reporting_instance: str, clock: Clock = SYSTEM_CLOCK
    ) -> None:
        super().__init__(client)
        self._controller = reporting_controller
        self._instance = reporting_instance
        self._clock = clock
        self._sent = derived.Dict[tuple[str, ...], tuple[str, int, float]]()  # name, count, last time

    def event(
        self,
        regarding: Mapping[str, object],
        type: str,
        reason: str,
        action: str,
        note: str,
        related: k8s.KubeObject | None = None,
    ) -> None:
        """Record that `action` was taken on `regarding` for `reason`."""
        about = _as_reference(regarding)
        wall = self._clock.wall()
        event: k8s.EventsEvent = {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {
                "name": event_name(about.get("name", ""), wall),
                "namespace": about.get("namespace") or "default",
            },
            "eventTime": timestamps.format_micro_time(wall),
            "reportingController": self._controller,
            "reportingInstance": self._instance,
            "action": action,
            "reason": reason,
            "regarding": about,
            "note": note[:MESSAGE_BYTES_MAX],
            "type": type,
        }
        if related is not None:
            event["related"] = _as_reference(related)
        self._put(event)

    async def _send(self, event: k8s.EventsEvent) -> None:
        about = event["regarding"]
        key = (
            event["action"],
            event["reason"],
            event["type"],
            event["note"],
            *(str(about.get(f, "")) for f in ("kind", "namespace", "name", "uid", "fieldPath")),
        )
        wall = self._clock.wall()
        earlier = self._sent.get(key)
        resource = resources.NEW_EVENTS
        if earlier is not None and wall - earlier[2] < SERIES_REFRESH_S:
            name = earlier[0]
            count = earlier[1] + 1
            patch = {"series": {"count": count, "lastObservedTime": event["eventTime"]}}
            try:
                await self._client.patch(resource, event["metadata"]["namespace"], name, patch, PatchType.STRATEGIC)
                self._remember(key, name, count, wall)
                return
            except status.ApiError as error:
                if not status.is_not_found(error):
                    raise
        await self._client.create(resource, event["metadata"]["namespace"], event)
        self._remember(key, event["metadata"]["name"], 1, wall)

    def _remember(self, key: tuple[str, ...], name: str, count: int, wall: float) -> None:
        self._sent[key] = (name, count, wall)
        self._sent.move_to_end(key)
        if len(self._sent) > SERIES_ENTRIES_MAX:
            self._sent.popitem(last=False)
