"""Pure: reconstructs what happened in one store, revision by revision, as far as its clients can know.

The response to a write has its revision. A write without a response, or a deletion through the API, gets its revision
from the first watch that shows it. From then on, all watches and reads must agree. If no watch was open, such a write
may have gone unseen. Its register is then in doubt, and only the register's own order is checked.
"""

import bisect
from collections.abc import Iterable, Iterator, Sequence

from kubette.tools.check.history import Call, keys_of, register_of
from kubette.tools.check.watch_checks import Event, Record

_NEVER = 1 << 63


class Answered:
    """The responses that include a revision, ordered by time."""

    def __init__(self, calls: Iterable[Call]) -> None:
        told = sorted(
            ((call.ret, call) for call in calls if call.ret is not None and call.revision), key=lambda each: each[0]
        )
        self._times = [time for time, _ in told]
        self._newest: list[Call] = []
        for _, call in told:
            self._newest.append(
                self._newest[-1] if self._newest and self._newest[-1].revision >= call.revision else call
            )

    def newest_before(self, time: float) -> Call | None:
        position = bisect.bisect_left(self._times, time)
        return self._newest[position - 1] if position else None

    def floor(self, call: Call) -> int:
        """Return a revision that the store had reached before the call."""
        newest = self.newest_before(call.call)
        return newest.revision if newest else 0


class Replay:
    """The history of one store.

    `writes` and `events` are by revision; `clashes` are acknowledged writes that name the same one.
    """

    def __init__(self, calls: Sequence[Call], records: Sequence[Record]) -> None:
        self.answered = Answered(calls)
        self.writes: dict[int, Call] = {}
        self.clashes: list[tuple[Call, Call]] = []
        unplaced: dict[str, list[Call]] = {}
        for call in sorted(calls, key=lambda each: each.call):
            if not call.may_have_changed:
                continue
            if not call.revision:
                unplaced.setdefault(call.key, []).append(call)
            elif (other := self.writes.setdefault(call.revision, call)) is not call:
                self.clashes.append((other, call))
        floors = {register: self.answered.floor(waiting[0]) for register, waiting in unplaced.items()}
        self._place(unplaced, records)
        gaps = list(_unwatched(records))
        self._doubts = {}
        for register, waiting in unplaced.items():
            if waiting:
                floor = floors[register]
                self._doubts[register] = next(max(first, floor + 1) for first, last in gaps if last > floor)
        self.events = self._replayed()

    def is_in_doubt(self, key: str, revision: int) -> bool:
        return revision >= self._doubts.get(register_of(key), _NEVER)

    def last_write(self, key: str, revision: int) -> Call | None:
        earlier = (at for at, write in self.writes.items() if at <= revision and write.key == register_of(key))
        return self.writes.get(max(earlier, default=0))

    def _place(self, unplaced: dict[str, list[Call]], records: Sequence[Record]) -> None:
        strange = (event for record in records for event in record.events() if event.revision not in self.writes)
        for event in sorted(strange, key=lambda each: each.revision):
            waiting = unplaced.get(register_of(event.key.decode()), [])
            value = None if event.value is None else event.value.decode()
            fitting = [call for call in waiting if call.value == value and self.answered.floor(call) < event.revision]
            if fitting and event.revision not in self.writes:
                # Deletions cannot be told apart. An acknowledged one has happened, while the others only may have.
                self.writes[event.revision] = chosen = min(fitting, key=lambda call: call.ret is None)
                waiting.remove(chosen)

    def _replayed(self) -> dict[int, list[Event]]:
        events: dict[int, list[Event]] = {}
        live: dict[str, Event] = {}
        for revision, write in sorted(self.writes.items(), key=lambda each: each[0]):
            events[revision] = []
            for key in keys_of(write.key):
                before = live.pop(key, None)
                event = Event(revision, key.encode(), None, 0, before.value if before else None)
                if write.value is not None:
                    live[key] = event = event._replace(
                        value=write.value.encode(), create_revision=before.create_revision if before else revision
                    )
                events[revision].append(event)
        return events


def _unwatched(records: Sequence[Record]) -> Iterator[tuple[int, int]]:
    """Return the first and last revision of each stretch that no watch has shown.

    Before the first watch nothing is written.
    """
    spans = []
    for record in records:
        last_revision = max((event.revision for event in record.events()), default=0)
        spans.append((record.segments[0].start, last_revision))
    spans.sort()
    following = spans[0][0] if spans else 0
    for first, last in spans:
        if first > following:
            yield following, first - 1
        following = max(following, first, last + 1)
    yield following, _NEVER
