"""Pure: combines, counts and drops events before they are sent (client-go's record package).

The three stages have upstream's order and numbers. Ten different messages with one reason within ten minutes become one
"(combined from similar events)". A repeated event increases the earlier one's count. A token bucket per source and
object then allows a burst of 25, and after that one event in five minutes, whose count includes the dropped ones.
"""

from dataclasses import dataclass, field
from typing import Generic, TypeVar

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.stdx import derived
from kubette.stdx.token_bucket import TokenBucket

V = TypeVar("V")
_Key = tuple[str, ...]

CACHE_ENTRIES = 4096
SPAM_BURST = 25
SPAM_REFILL_S = 300.0
AGGREGATE_MESSAGES = 10
AGGREGATE_INTERVAL_S = 600.0


class _Recent(Generic[V]):
    """The most recently used entries, up to a limit."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._entries = derived.Dict[_Key, V]()

    def get(self, key: _Key) -> V | None:
        found = self._entries.get(key)
        if found is not None:
            self._entries.move_to_end(key)
        return found

    def put(self, key: _Key, value: V) -> None:
        self._entries[key] = value
        self._entries.move_to_end(key)
        if len(self._entries) > self._limit:
            self._entries.popitem(last=False)


@dataclass(slots=True)
class _Similar:
    messages: set[str] = field(default_factory=set)
    last_at: float = float("-inf")


@dataclass(slots=True)
class _Seen:
    name: str
    count: int
    first_timestamp: str


class Correlator:
    """Remembers the core/v1 Events that a component of one minor release has recorded."""

    def __init__(self, minor: int) -> None:
        self._limits_each_type = changes.LIMITS_EVENTS_BY_TYPE.is_in(minor)
        self._similar: _Recent[_Similar] = _Recent(CACHE_ENTRIES)
        self._seen: _Recent[_Seen] = _Recent(CACHE_ENTRIES)
        self._buckets: _Recent[TokenBucket] = _Recent(CACHE_ENTRIES)

    def correlate(self, event: k8s.Event, now: float) -> k8s.Event | None:
        """Return what to send for an event at the wall time `now`, or None if it is spam.

        A result with a count above 1 has the name of the first occurrence, which it updates.
        """
        subject = _subject(event)
        event, key = self._aggregate(subject, event, now)
        event = self._count(key, event)
        return None if self._is_spam(subject, event, now) else event

    def _aggregate(self, subject: _Key, event: k8s.Event, now: float) -> tuple[k8s.Event, _Key]:
        group = (*subject, event["type"], event["reason"])
        similar = self._similar.get(group)
        if similar is None or now - similar.last_at > AGGREGATE_INTERVAL_S:
            similar = _Similar()
        similar.messages.add(event["message"])
        similar.last_at = now
        self._similar.put(group, similar)
        if len(similar.messages) < AGGREGATE_MESSAGES:
            return event, (*group, event["involvedObject"].get("fieldPath", ""), event["message"])
        similar.messages.remove(min(similar.messages))  # Upstream removes one at random.
        return _combined(event), group

    def _count(self, key: _Key, event: k8s.Event) -> k8s.Event:
        seen = self._seen.get(key)
        if seen is None:
            self._seen.put(key, _Seen(event["metadata"]["name"], 1, event["firstTimestamp"]))
            return event
        seen.count += 1
        return {
            **event,
            "metadata": {**event["metadata"], "name": seen.name},
            "count": seen.count,
            "firstTimestamp": seen.first_timestamp,
        }

    def _is_spam(self, subject: _Key, event: k8s.Event, now: float) -> bool:
        key = (*subject, event["type"]) if self._limits_each_type else subject
        bucket = self._buckets.get(key) or TokenBucket(1 / SPAM_REFILL_S, SPAM_BURST, now)
        self._buckets.put(key, bucket)
        return not bucket.accepts(now)


def _combined(event: k8s.Event) -> k8s.Event:
    """Return the event that stands for this one and similar ones. As upstream's, it has no annotations or reporter."""
    combined = event.copy()
    combined["metadata"] = {"name": event["metadata"]["name"], "namespace": event["metadata"]["namespace"]}
    combined["message"] = f"(combined from similar events): {event['message']}"
    combined.pop("reportingComponent", None)
    combined.pop("reportingInstance", None)
    return combined


def _subject(event: k8s.Event) -> _Key:
    """Return who speaks about which object. All containers of a pod are one subject."""
    source = event.get("source") or {}
    involved = event["involvedObject"]
    about = (str(involved.get(name, "")) for name in ("kind", "namespace", "name", "uid", "apiVersion"))
    return (source.get("component", ""), source.get("host", ""), *about)
