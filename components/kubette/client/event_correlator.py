"""Pure: drops, aggregates or deduplicates events before they are sent (client-go's record package).

The three stages use upstream's numbers. A token bucket per source and object allows a burst of 25, and then one event
in five minutes. Ten different messages with one reason within ten minutes become one "(combined from similar events)".
A repeated event increases the earlier one's count.
"""

from dataclasses import dataclass, field
from typing import Generic, TypeVar

from kubette.apimachinery import k8s, timestamps
from kubette.stdx import derived
from kubette.stdx.token_bucket import TokenBucket

V = TypeVar("V")

CACHE_ENTRIES = 4096
SPAM_BURST = 25
SPAM_REFILL_S = 300.0
AGGREGATE_MESSAGES = 10
AGGREGATE_INTERVAL_S = 600.0


class _Recent(Generic[V]):
    """The most recently used entries, up to a limit."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._entries = derived.Dict[tuple[str, ...], V]()

    def get(self, key: tuple[str, ...]) -> V | None:
        found = self._entries.get(key)
        if found is not None:
            self._entries.move_to_end(key)
        return found

    def put(self, key: tuple[str, ...], value: V) -> None:
        self._entries[key] = value
        self._entries.move_to_end(key)
        if len(self._entries) > self._limit:
            self._entries.popitem(last=False)

    def drop(self, key: tuple[str, ...]) -> None:
        self._entries.pop(key, None)


@dataclass(slots=True)
class _Similar:
    messages: set[str] = field(default_factory=set)
    last_at: float = float("-inf")


@dataclass(slots=True)
class _Sent:
    name: str
    count: int
    first_timestamp: str


@dataclass(frozen=True, slots=True)
class Decision:
    """Create `event`, or (when `patch` is set) patch the existing event of that name. `key` is for `forget`."""

    event: k8s.Event
    patch: k8s.Event | None
    key: tuple[str, ...]


class Correlator:
    """Remembers the events that were sent, and decides how to send each new core/v1 Event."""

    def __init__(self, entries: int = CACHE_ENTRIES) -> None:
        self._buckets: _Recent[TokenBucket] = _Recent(entries)
        self._similar: _Recent[_Similar] = _Recent(entries)
        self._sent: _Recent[_Sent] = _Recent(entries)

    def correlate(self, event: k8s.Event, now: float) -> Decision | None:
        """Decide how to send an event at the wall time `now`. Return None if it is spam."""
        if self._is_spam(event, now):
            return None
        event, key = self._aggregate(event, now)
        sent = self._sent.get(key)
        if sent is None:
            self._sent.put(key, _Sent(event["metadata"]["name"], 1, event["firstTimestamp"]))
            return Decision(event, None, key)
        sent.count += 1
        event = {
            **event,
            "metadata": {**event["metadata"], "name": sent.name},
            "count": sent.count,
            "firstTimestamp": sent.first_timestamp,
        }
        patch: k8s.Event = {"count": sent.count, "lastTimestamp": event["lastTimestamp"], "message": event["message"]}
        return Decision(event, patch, key)

    def forget(self, key: tuple[str, ...]) -> None:
        """Start counting anew, because the server no longer has the event."""
        self._sent.drop(key)

    def _is_spam(self, event: k8s.Event, now: float) -> bool:
        key = (*_source(event), *_involved(event))
        bucket = self._buckets.get(key) or TokenBucket(1 / SPAM_REFILL_S, SPAM_BURST, now)
        self._buckets.put(key, bucket)
        return not bucket.accepts(now)

    def _aggregate(self, event: k8s.Event, now: float) -> tuple[k8s.Event, tuple[str, ...]]:
        group = (*_source(event), *_involved(event), event["type"], event["reason"])
        similar = self._similar.get(group)
        if similar is None or now - similar.last_at > AGGREGATE_INTERVAL_S:
            similar = _Similar()
        similar.messages.add(event["message"])
        similar.last_at = now
        self._similar.put(group, similar)
        if len(similar.messages) < AGGREGATE_MESSAGES:
            return event, (*group, event["message"])
        if len(similar.messages) > AGGREGATE_MESSAGES:
            similar.messages.discard(min(similar.messages - {event["message"]}))
        stamp = timestamps.format_time(now)
        combined: k8s.Event = {
            **event,
            "message": f"(combined from similar events): {event['message']}",
            "firstTimestamp": stamp,
            "lastTimestamp": stamp,
        }
        return combined, group


def _source(event: k8s.Event) -> tuple[str, str]:
    source = event.get("source") or {}
    return source.get("component", ""), source.get("host", "")


def _involved(event: k8s.Event) -> tuple[str, ...]:
    involved = event["involvedObject"]
    return tuple(str(involved.get(f, "")) for f in ("kind", "namespace", "name", "uid", "apiVersion", "fieldPath"))
