"""What a user saw during a failure, and how kubette's timeline differs from the real ones. Nothing here does I/O.

A timeline has a row for each thing that a user looks at, such as a pod's status or its restart count. We compare the
rows second by second. Two clusters agree at some second if they show the same state within the tolerance of it. So
states that last longer than the tolerance must also come in the same order.
"""

import itertools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

API = "the API"
UP = "responds"
DOWN = "fails"
ABSENT = "absent"
# Whether a poll meets a shorter state is a matter of chance.
BRIEF_S = 6
_UNCOMPARED_EVENTS = re.compile(
    # A real kubelet records these at its start. They are about the host's cgroups, and about cAdvisor's first second.
    r" (CgroupV1|NodeAllocatableEnforced|InvalidDiskCapacity)$"
    # The rows show starts and failed probes better, because a kubelet drops some events while the API fails.
    r"| (Pulled|Created|Started|Unhealthy)$"
)

States = list[str | None]


@dataclass(slots=True)
class Timeline:
    """Each row lists its changes as pairs of the second and the new state."""

    recipe: str
    rows: dict[str, list[tuple[int, str]]] = field(default_factory=dict)
    events: list[str] = field(default_factory=list)
    outputs: dict[str, str] = field(default_factory=dict)

    def record(self, second: int, states: dict[str, str] | None) -> None:
        """Add the result of one poll, which is None if the API has failed."""
        seen = {API: DOWN} if states is None else dict.fromkeys(self.rows, ABSENT) | states | {API: UP}
        for row, state in seen.items():
            if state != self._last_state(row, second):
                self.rows.setdefault(row, []).append((second, state))

    def states(self, row: str, ends_s: int) -> States:
        """Return a row's state at each second. It is None while the API is down, because nobody can see it then."""
        seconds = range(ends_s + 1)
        return [self._last_state(row, at) if row == API or self._last_state(API, at) == UP else None for at in seconds]

    def _last_state(self, row: str, second: int) -> str:
        return next((state for since, state in reversed(self.rows.get(row, [])) if since <= second), ABSENT)


@dataclass(frozen=True, slots=True)
class Difference:
    text: str
    seconds: range | None = None  # Events and outputs have none.

    def __str__(self) -> str:
        return f"{self.text} (from {self.seconds[0]} s to {self.seconds[-1]} s)" if self.seconds else self.text


def differences(ours: Timeline, real: Sequence[Timeline], ends_s: int, tolerance_s: int) -> list[Difference]:
    """Return each thing that kubette shows and no real run does, or that only all real runs show."""
    rows = sorted(set(ours.rows).union(*(run.rows for run in real)))
    found: list[Difference] = []
    for row in rows:
        found += _of_row(row, ours, real, ends_s, tolerance_s)
    return [*found, *map(Difference, _of_events(ours, real)), *map(Difference, _of_outputs(ours, real))]


def _of_row(row: str, ours: Timeline, real: Sequence[Timeline], ends_s: int, tolerance_s: int) -> Iterator[Difference]:
    our_states = ours.states(row, ends_s)
    real_states = [run.states(row, ends_s) for run in real]
    verdicts = [_disagreement(second, our_states, real_states, tolerance_s) for second in range(ends_s + 1)]
    first = 0
    for verdict, group in itertools.groupby(verdicts):
        seconds = range(first, first + len(list(group)))
        first = seconds.stop
        if verdict and (len(seconds) > BRIEF_S or ends_s in seconds):
            yield Difference(f"{row}: {verdict}", seconds)


def _disagreement(second: int, ours: States, real: Sequence[States], tolerance_s: int) -> str | None:
    expected = {run[second] for run in real}
    if not ours[second] or not any(expected):
        return None
    near = slice(max(0, second - tolerance_s), second + tolerance_s + 1)
    allowed = {state for run in real for state in run[near] if state}
    if counts := [int(state) for state in allowed if state.isdigit()]:
        allowed.update(map(str, range(min(counts), max(counts))))
    is_missing = len(expected) == 1 and expected.isdisjoint(ours[near])
    if ours[second] in allowed and not is_missing:
        return None
    return f"kubette {ours[second]!r}, servers {' or '.join(map(repr, sorted(filter(None, expected))))}"


def _of_events(ours: Timeline, real: Sequence[Timeline]) -> Iterator[str]:
    in_each = [_compared_events(run) for run in real]
    for event in sorted(set.intersection(*in_each) - _compared_events(ours)):
        yield f"event only on the servers: {event}"
    for event in sorted(_compared_events(ours) - set.union(*in_each)):
        yield f"event only in kubette: {event}"


def _compared_events(timeline: Timeline) -> set[str]:
    return {event for event in timeline.events if not _UNCOMPARED_EVENTS.search(event)}


def _of_outputs(ours: Timeline, real: Sequence[Timeline]) -> Iterator[str]:
    for step, output in ours.outputs.items():
        if output not in (expected := [run.outputs.get(step) for run in real]):
            yield f"{step}: kubette {output!r}, servers {expected[0]!r}"
