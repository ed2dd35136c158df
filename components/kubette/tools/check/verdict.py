"""Pure: judges a history by each promise. Each violation comes with the few lines of the history that show it."""

import bisect
import itertools
import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from kubette.tools.check import linearizability, shortest, watch_checks
from kubette.tools.check.history import API, ETCD, LISTS, WRITES, Call, History, Look, Opened, Overdue, Shown, keys_of
from kubette.tools.check.linearizability import Operation, UndecidedError
from kubette.tools.check.replay import Replay
from kubette.tools.check.sight import count
from kubette.tools.check.watch_checks import Breach, Event, Record, Response, Segment

STORES = {ETCD: "etcd", API: "the API"}
LOOKS = {
    "hashes": "etcd's members hold the same",
    "caches": "API servers' caches hold what etcd holds",
    "orphans": "nothing is orphaned",
    "twins": "no process runs twice",
    "rules": "kube-proxy's rules fit the EndpointSlices",
    "leftovers": "nothing is left of deleted pods",
    "logs": "no program of kubette has failed",
}
VIOLATIONS_MAX = 20  # This limit is for each promise, because one fault often makes all later responses wrong.


class Violation(NamedTuple):
    time: float
    what: str
    history: Sequence[str]


@dataclass(frozen=True, slots=True)
class Verdict:
    """Holds the result of checking one promise. If anything is `unseen`, the promise is not known to hold."""

    id: str
    promise: str
    seen: str
    violations: Sequence[Violation] = ()
    unseen: Sequence[str] = ()


def judge(history: History) -> list[Verdict]:
    """Judge each promise that the history says anything about."""
    verdicts: list[Verdict] = []
    for store in STORES:
        calls = [call for call in history.calls if call.store == store]
        watched = [line for line in history.watched if line.store == store]
        trouble = [why for look in history.looks if look.promise == store for why in look.unseen]
        if calls or watched or trouble:
            verdicts += _of_store(store, calls, watched, trouble)
    for name in dict.fromkeys((*LOOKS, *(look.promise for look in history.looks if look.promise not in STORES))):
        if looks := [look for look in history.looks if look.promise == name]:
            verdicts.append(_of_looks(name, looks))
    return verdicts


def _of_looks(name: str, looks: Sequence[Look]) -> Verdict:
    """Judge the surveys. A violation in any of them counts, but only the last must have seen everything."""
    found: dict[str, Violation] = {}
    for look in looks:
        for what, *lines in look.wrong:
            found.setdefault(what, Violation(look.time, what, lines))
    return Verdict(name, LOOKS.get(name, name), looks[-1].seen, _first(found.values()), looks[-1].unseen)


def _of_store(
    store: str, calls: Sequence[Call], watched: Sequence[Opened | Shown | Overdue], trouble: Sequence[str]
) -> Iterator[Verdict]:
    records = _records(watched)
    replay = Replay(calls, list(records.values()))
    name = STORES[store]
    unanswered = sum(call.ret is None for call in calls)
    undecided: list[str] = []
    disorder = _first(_registers(calls, undecided)) or _first(_revisions(calls, replay))
    seen = f"{count(len(calls), 'call')}, {unanswered} without a response"
    yield Verdict(f"{store}-order", f"{name} is linearizable", seen, disorder, undecided if calls else trouble)
    acknowledged = sum(call.ret is not None and call.may_have_changed for call in calls)
    yield Verdict(
        f"{store}-writes",
        f"{name} has lost no acknowledged write",
        count(acknowledged, "write"),
        _first(_states(calls, replay)),
        trouble,
    )
    if records:
        events = sum(len(line.events) for line in watched if isinstance(line, Shown))
        seen = (
            f"{count(events, 'event')} over "
            f"{count(sum(len(record.segments) for record in records.values()), 'connection')}"
        )
        broken = (
            violation for watch, record in records.items() for violation in _watch(watch, record, watched, replay)
        )
        yield Verdict(f"{store}-watches", f"watches of {name} show every change, once, in order", seen, _first(broken))


def _first(violations: Iterable[Violation]) -> list[Violation]:
    return sorted(itertools.islice(violations, VIOLATIONS_MAX), key=lambda each: each.time)


def _registers(calls: Sequence[Call], undecided: list[str]) -> Iterator[Violation]:
    by_key: dict[str, list[Operation]] = {}
    for position, call in enumerate(calls):
        if call.kind in WRITES or (call.kind == "get" and call.ret is not None):
            result = None if call.ret is None else call.result
            by_key.setdefault(call.key, []).append(
                Operation(position, call.key, call.kind, call.argument, result, call.call, call.ret)
            )
    for key, operations in by_key.items():
        try:
            refused = linearizability.refusal(operations)
        except UndecidedError:
            undecided.append(f"{key} has too many concurrent calls without a response")
            continue
        if refused is not None:
            part = [
                calls[each.client]
                for each in shortest.of(operations, refused.operation)
                if isinstance(each.client, int)
            ]
            yield Violation(
                refused.operation.ret or 0.0,
                f"no order of these calls explains the responses about {key}",
                _lines(*part),
            )


def _revisions(calls: Sequence[Call], replay: Replay) -> Iterator[Violation]:
    """Check by their revisions that the calls on all keys have one order. `_registers` sees only one key at a time."""
    for one, other in replay.clashes:
        yield Violation(other.call, f"two writes were given revision {one.revision}", _lines(one, other))
    for call in calls:
        before = replay.answered.newest_before(call.call)
        if before and call.revision and call.kind != "peek" and call.revision < before.revision + call.may_have_changed:
            yield Violation(
                call.call,
                f"a response at revision {call.revision} came after one at {before.revision}",
                _lines(before, call),
            )
    for revision, write in replay.writes.items():
        first = replay.events[revision][0]
        if (
            write.kind == "cas"
            and first.previous != _bytes(write.argument[0])
            and not replay.is_in_doubt(write.key, revision - 1)
        ):
            what = f"revision {revision} has overwritten a value that its client had not seen"
            yield Violation(write.call, what, _lines(replay.last_write(write.key, revision - 1), write))


def _states(calls: Sequence[Call], replay: Replay) -> Iterator[Violation]:
    """Check that each read with a revision shows what the writes up to that revision have left."""
    reads = [call for call in calls if call.revision and call.ret is not None and call.kind in ("get", *LISTS)]
    live: dict[str, str] = {}
    revisions = sorted(replay.writes)
    done = 0
    told = set[str]()
    for read in sorted(reads, key=lambda call: call.revision):
        upto = bisect.bisect_right(revisions, read.revision)
        for write in (replay.writes[revision] for revision in revisions[done:upto]):
            for key in keys_of(write.key):
                live.pop(key, None)
                if write.value is not None:
                    live[key] = write.value
        done = upto
        found = read.result if read.kind in LISTS else dict.fromkeys(keys_of(read.key), read.result)
        for key in sorted({*found, *(live if read.kind in LISTS else ())} - told):
            if found.get(key) != live.get(key) and not replay.is_in_doubt(key, read.revision):
                told.add(key)
                shown = read._replace(key=key, result=found.get(key))
                what = f"at revision {read.revision} {key} is {_value(found.get(key))}, not {_value(live.get(key))}"
                yield Violation(read.call, what, _lines(replay.last_write(key, read.revision), shown))


def _records(watched: Iterable[Opened | Shown | Overdue]) -> dict[str, Record]:
    records: dict[str, Record] = {}
    for line in watched:
        if isinstance(line, Opened):
            records.setdefault(line.watch, Record(b"", b"\xff", with_previous=line.store == ETCD)).segments.append(
                Segment(line.start)
            )
        elif isinstance(line, Shown):
            events = (
                Event(revision, key.encode(), _bytes(value), created, _bytes(before))
                for revision, key, value, created, before in line.events
            )
            records[line.watch].segments[-1].responses.append(Response(tuple(events), line.revision))
    return records


def _bytes(value: str | None) -> bytes | None:
    return None if value is None else value.encode()


def _watch(
    watch: str, record: Record, watched: Sequence[Opened | Shown | Overdue], replay: Replay
) -> Iterator[Violation]:
    lines = [line for line in watched if line.watch == watch]
    told: set[int] = set()
    for breach in watch_checks.breaches(replay.events, record):
        if breach.revision in told or _is_excused(breach, record, replay):
            continue
        told.add(breach.revision)
        around = _around(lines, breach.revision)
        what = f"{breach.promise} of watch {watch}: {breach.describe(_quoted)}"
        yield Violation(around[-1].time, what, _lines(replay.writes.get(breach.revision), *around))
    for position, line in enumerate(lines):
        if isinstance(line, Overdue):
            what = f"watch {watch} is silent about revision {line.revision}, which its server has"
            yield Violation(
                line.time, what, _lines(replay.writes.get(line.revision), *_with_opening(lines, [position - 1]), line)
            )


def _is_excused(breach: Breach, record: Record, replay: Replay) -> bool:
    """Return whether a breach is about a key's past that either the checker or the server cannot know."""
    if breach.promise != "history":
        return False
    if replay.is_in_doubt(breach.key.decode(), breach.revision):
        return True
    # A key's value from before the watch's start revision may have been compacted.
    return breach.lacks_previous and any(segment.start == breach.revision for segment in record.segments)


def _quoted(value: object) -> str:
    return repr(value.decode() if isinstance(value, bytes) else value)


def _around(lines: Sequence[Opened | Shown | Overdue], revision: int) -> list[Opened | Shown | Overdue]:
    """Return the messages with that revision, or else the one where it belongs, together with their neighbours."""
    shown = {}
    for position, line in enumerate(lines):
        if isinstance(line, Shown):
            shown[position] = [event[0] for event in line.events] or [line.revision]
    positions = [position for position, revisions in shown.items() if revision in revisions][:3]
    positions = positions or [
        next((position for position, revisions in shown.items() if max(revisions) > revision), max(shown))
    ]
    before = [position for position in shown if position < positions[0]][-1:]
    backwards = [
        position for position, revisions in shown.items() if position > positions[0] and max(revisions) < revision
    ][:1]
    return _with_opening(lines, sorted({*before, *positions, *backwards}))


def _with_opening(
    lines: Sequence[Opened | Shown | Overdue], positions: Sequence[int]
) -> list[Opened | Shown | Overdue]:
    openings = set()
    for position in positions:
        openings.add(max(at for at in range(position + 1) if isinstance(lines[at], Opened)))
    return [lines[position] for position in sorted({*positions, *openings})]


def _lines(*lines: Call | Opened | Shown | Overdue | None) -> list[str]:
    rows = sorted((_row(line) for line in lines if line is not None), key=lambda row: row[0])
    width = max(len(who) for _, _, who, _ in rows)
    return [f"{time:9.3f} {until:<11} {who:<{width}}  {what}" for time, until, who, what in rows]


def _row(line: Call | Opened | Shown | Overdue) -> tuple[float, str, str, str]:
    if isinstance(line, Call):
        return line.call, "to ?" if line.ret is None else f"to {line.ret:.3f}", f"client {line.client}", _call(line)
    if isinstance(line, Opened):
        what = f"asks {line.server} for changes from revision {line.start} on"
    elif isinstance(line, Overdue):
        what = f"still waits for revision {line.revision}"
    else:
        events = [f"{revision}: {key} = {_value(value)}" for revision, key, value, _, _ in line.events]
        what = "is shown " + (
            ", ".join(events if len(events) < 7 else [*events[:3], "…", *events[-3:]])
            or f"a bookmark at {line.revision}"
        )
    return line.time, "", f"watch {line.watch}", what


def _call(call: Call) -> str:
    asked = f"{call.kind} {call.key}".strip()
    answer = _value(call.result)
    if call.kind == "put":
        asked = f"{asked} = {_value(call.argument)}"
        answer = "done"
    elif call.kind == "cas":
        asked = f"put {call.key} = {_value(call.value)} if it is {_value(call.argument[0])}"
        answer = "done" if call.result else "refused"
    elif call.kind == "delete":
        answer = {0: "was not there", 1: "done"}.get(call.result, "done in part")
    elif isinstance(call.result, dict):
        answer = count(len(call.result), "key")
    return f"{asked} → {'no answer' if call.ret is None else answer}" + (
        f", revision {call.revision}" if call.revision else ""
    )


def _value(value: object) -> str:
    return "nothing" if value is None else json.dumps(value, ensure_ascii=False)
