"""Pure: checks a watch for order, uniqueness, completeness, atomicity, resumption, bookmarks and previous values.

A record is what one client saw of one key range. It has a segment for each connection, with the requested start
revision. The true history comes from elsewhere: from reads at every revision, or from the responses to a single writer.
"""

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple


class Event(NamedTuple):
    """A key was written, or is gone (`value` is None).

    `previous` is its earlier value, or None if it had none or the server did not report it.
    """

    revision: int
    key: bytes
    value: bytes | None
    create_revision: int = 0  # of a key that was written
    previous: bytes | None = None


class Response(NamedTuple):
    """One message of the server; without events it is a bookmark."""

    events: tuple[Event, ...]
    revision: int  # from the response header


@dataclass(slots=True)
class Segment:
    """One connection's part of a watch."""

    start: int  # the revision it asked to begin at
    responses: list[Response] = field(default_factory=list)

    def events(self) -> list[Event]:
        return [event for response in self.responses for event in response.events]


@dataclass(slots=True)
class Record:
    """Records what a watch client saw. `with_previous` says that it asked for previous values."""

    key: bytes
    range_end: bytes
    segments: list[Segment] = field(default_factory=list)
    with_previous: bool = False
    compacted: int = 0  # previous values up to here may be missing

    def events(self) -> list[Event]:
        return [event for segment in self.segments for event in segment.events()]


History = Mapping[int, Sequence[Event]]  # by revision


def history_of(states: Iterable[tuple[int, Mapping[bytes, tuple[bytes, int]]]]) -> dict[int, list[Event]]:
    """Return what happened between states (revision, key → (value, mod_revision)) at consecutive revisions."""
    history: dict[int, list[Event]] = {}
    before: Mapping[bytes, tuple[bytes, int]] = {}
    created: dict[bytes, int] = {}
    for revision, state in states:
        events = []
        for key in sorted({*before, *state}):
            previous = before[key][0] if key in before else None
            if key not in state:
                events.append(Event(revision, key, None, 0, previous))
                del created[key]
            elif state[key][1] == revision:
                created.setdefault(key, revision)
                events.append(Event(revision, key, state[key][0], created[key], previous))
        history[revision] = events
        before = state
    return history


class Breach(NamedTuple):
    """A promise that a watch has broken at one revision. `wording` has a `{}` for each of the `values`."""

    promise: str
    revision: int
    wording: str
    values: tuple[int | bytes | None, ...]
    key: bytes = b""  # It is set if an event says something wrong about this key's past.
    lacks_previous: bool = False  # The key had a value before the event, and the watch has not shown any.

    def describe(self, show: Callable[[object], str] = repr) -> str:
        return self.wording.format(*map(show, self.values))


def check(history: History, record: Record) -> list[str]:
    """Return what is wrong, each with the promise that it breaks."""
    return [f"watch {each.promise}: {each.describe()}" for each in breaches(history, record)]


def breaches(history: History, record: Record) -> Iterator[Breach]:
    events = record.events()
    for one, following in itertools.pairwise(events):
        if following.revision < one.revision:
            yield Breach("order", following.revision, "revision {} after {}", (following.revision, one.revision))
    seen: set[tuple[int, bytes]] = set()
    for event in events:
        if (event.revision, event.key) in seen:
            yield Breach("uniqueness", event.revision, "{} at revision {} twice", (event.key, event.revision))
        seen.add((event.revision, event.key))
    yield from _reliable(history, record, events)
    for segment in record.segments:
        yield from _atomic(segment)
        yield from _bookmarks(segment)
    yield from _resumed(history, record)
    for event in events:
        yield from _told_right(history, record, event)


def _watched(history: History, record: Record, first: int, last: int) -> list[Event]:
    revisions = (
        range(first, last + 1)
        if last - first < len(history)
        else sorted(each for each in history if first <= each <= last)
    )
    return [
        event
        for revision in revisions
        for event in history.get(revision, ())
        if (record.key <= event.key < record.range_end if record.range_end else event.key == record.key)
    ]


def _identity(event: Event) -> tuple[int, bytes, bytes | None]:
    return event.revision, event.key, event.value


def _reliable(history: History, record: Record, events: Sequence[Event]) -> Iterator[Breach]:
    if not events:
        return
    happened = {_identity(each) for each in _watched(history, record, record.segments[0].start, events[-1].revision)}
    shown = {_identity(each) for each in events}
    for words, wrong in (("not shown", happened - shown), ("did not happen", shown - happened)):
        for each in sorted(wrong, key=lambda identity: identity[:2]):
            yield Breach("completeness", each[0], words + ": ({}, {}, {})", each)


def _atomic(segment: Segment) -> Iterator[Breach]:
    for one, following in itertools.pairwise(response for response in segment.responses if response.events):
        if one.events[-1].revision == (revision := following.events[0].revision):
            yield Breach("atomicity", revision, "revision {} in two responses", (revision,))


def _bookmarks(segment: Segment) -> Iterator[Breach]:
    newest = 0
    promised = 0
    for response in segment.responses:
        for event in response.events:
            if event.revision <= promised:
                yield Breach(
                    "bookmarks", event.revision, "revision {} after a bookmark at {}", (event.revision, promised)
                )
            newest = max(newest, event.revision)
        if not response.events:
            if response.revision < newest:
                yield Breach("bookmarks", newest, "a bookmark at {} after an event at {}", (response.revision, newest))
            promised = max(promised, response.revision)


def _resumed(history: History, record: Record) -> Iterator[Breach]:
    last = 0
    for segment in record.segments:
        events = segment.events()
        if events:
            first = min(event.revision for event in events)
            expected = _watched(history, record, max(segment.start, 1), first)
            if first < segment.start or (expected and expected[0].revision != first):
                yield Breach("resumption", first, "asked for {}, got {}, after {}", (segment.start, first, last))
            last = events[-1].revision


def _told_right(history: History, record: Record, event: Event) -> Iterator[Breach]:
    happened = next((each for each in history.get(event.revision, ()) if each.key == event.key), None)
    if happened is None:
        return  # The completeness check has already reported this.
    at = (event.key, event.revision)
    is_shown_as_new = event.create_revision == event.revision
    was_new = happened.create_revision == happened.revision
    if event.value is not None and is_shown_as_new != was_new:
        creations = (*at, happened.create_revision, event.create_revision)
        yield Breach("history", event.revision, "{} at revision {} was created at {}, said: {}", creations, event.key)
    lacks_previous = event.previous is None
    is_compacted = lacks_previous and event.revision - 1 <= record.compacted
    if record.with_previous and event.previous != happened.previous and not is_compacted:
        wording = "{} at revision {} was {} before, said: {}"
        values = (*at, happened.previous, event.previous)
        yield Breach("history", event.revision, wording, values, event.key, lacks_previous)
