"""Pure: the cluster as the page sees it, now and at any moment since watching began.

The present is a table of `things`. The past is a log of what each change replaced. So a past moment is described only
by its differences from the present, however large the cluster is.
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import NamedTuple

from kubette.tools.ui import marks
from kubette.tools.ui.marks import Mark
from kubette.tools.ui.things import Thing, Things

# Beyond these limits, the oldest history is dropped.
CHANGES_MAX = 50_000
MARKS_MAX = 500
COUNTING_S = 2.0  # The history samples a counter this often.
FIRST_LOOK_S = 15.0
_TICK_S = 1e-6

Listener = Callable[[str, Thing | None], None]


class Change(NamedTuple):
    """One change of one thing, or without a key, of the revision. `revision` is the newest that was known before it."""

    time: float
    revision: int
    key: str
    before: Thing | None
    is_counting: bool


class World:
    """The things that the page shows, with their history. `listeners` get each changed key, and what it had before."""

    def __init__(self, now: float, changes_max: int = CHANGES_MAX) -> None:
        self.things = Things({})
        self.marks: deque[Mark] = deque(maxlen=MARKS_MAX)
        self.revision = 0
        self.begins = now
        self.listeners: list[Listener] = []
        self._changes: deque[Change] = deque()
        self._changes_max = changes_max
        self._counted: dict[str, float] = {}
        self._prefixes_known: set[str] = set()
        self._rewound_at = 0.0

    def put(self, thing: Thing, now: float, revision: int = 0, is_counting: bool = False) -> None:
        """Store a thing. `is_counting` says that only a counter has changed."""
        self._change(thing.key, thing, now, revision, is_counting)

    def remove(self, key: str, now: float, revision: int = 0) -> None:
        self._change(key, None, now, revision, False)
        self._counted.pop(key, None)

    def replace(self, kind: type[Thing], things: Iterable[Thing], now: float, within: str = "") -> None:
        """Replace all things of a kind, or those whose paths begin with `within`."""
        by_key = {thing.key: thing for thing in things}
        prefix = f"{kind.kind}/{within}"
        if prefix not in self._prefixes_known:
            self._prefixes_known.add(prefix)
            for thing in by_key.values():
                self.find(thing, now)
        for old in self.things.all(kind):
            if old.key not in by_key and old.path.startswith(within):
                self.remove(old.key, now)
        for thing in by_key.values():
            self.put(thing, now)

    def knows(self, kind: type[Thing]) -> bool:
        """Return whether the things of a kind have ever been listed."""
        return f"{kind.kind}/" in self._prefixes_known

    def advance(self, revision: int, now: float) -> None:
        """Take note of etcd's revision. A quiet moment needs its own, because etcd compacts that of the last change."""
        if revision > self.revision:
            self._remember("", None, now, True)
            self.revision = revision

    def rewind(self, revision: int, now: float) -> None:
        """Take note that etcd's history was replaced. Earlier moments then have no revision, which `at` gives as 0."""
        self.revision = revision
        self._rewound_at = now

    def find(self, thing: Thing, now: float) -> None:
        """Store something that the first scan has found, without treating it as a new event.

        Unless that scan came late, it counts as present from the beginning.
        """
        before = self.things.get(thing.key)
        if now - self.begins > FIRST_LOOK_S:
            self._remember(thing.key, before, now, False)
        self._store(thing.key, before, thing)

    def _change(self, key: str, thing: Thing | None, now: float, revision: int, is_counting: bool) -> None:
        before = self.things.get(key)
        if before == thing:
            return
        if not is_counting or now - self._counted.get(key, 0.0) >= COUNTING_S:
            self._remember(key, before, now, is_counting)
        if said := marks.of(before, thing, self.things):
            number = self.marks[-1].id + 1 if self.marks else 1
            self.marks.append(Mark(id=number, time=self._changes[-1].time, about=key, kind=said[0], text=said[1]))
        self.revision = max(self.revision, revision)
        self._store(key, before, thing)

    def _store(self, key: str, before: Thing | None, thing: Thing | None) -> None:
        self.things.store(key, thing)
        for listener in self.listeners:
            listener(key, before)

    def _remember(self, key: str, before: Thing | None, now: float, is_counting: bool) -> None:
        if is_counting:
            self._counted[key] = now
        # Every change gets a distinct time, even if the host's clock is set back.
        time = max(now, (self._changes[-1].time if self._changes else self.begins) + _TICK_S)
        self._changes.append(Change(time, self.revision, key, before, is_counting))
        if len(self._changes) > self._changes_max:
            self.begins = self._changes.popleft().time

    def at(self, time: float) -> tuple[dict[str, Thing | None], int]:
        """Return the things that were different at that time, and the revision."""
        different: dict[str, Thing | None] = {}
        revision = self.revision
        for change in reversed(self._changes):
            if change.time <= time:
                break
            if change.key:
                different[change.key] = change.before
            revision = change.revision or revision  # Before the first response, no revision was known.
        return different, revision if time >= self._rewound_at else 0

    def neighbour(self, time: float, step: int) -> float | None:
        """Return the time one change later or earlier. None means the present."""
        times = [change.time for change in self._changes if not change.is_counting]
        if step > 0:
            return next((each for each in times if each > time), None)
        return [self.begins, self.begins, *(each for each in times if each <= time)][-2]
