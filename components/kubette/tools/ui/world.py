"""Pure: the cluster as the page sees it, now and at any moment since watching began.

It is a flat table of *things* (`pod/default/web`, `process/node01/kubelet`), each a small dict that is replaced and
never changed. The past is a log of what each change replaced. So a past moment is described only by its differences
from the present, however large the cluster is.
"""

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from kubette.tools.ui import marks

Thing = dict[str, Any]

# Beyond these limits, the oldest history is dropped.
CHANGES_MAX = 50_000
MARKS_MAX = 500
COUNTING_S = 2.0  # The history samples a counter this often.
FIRST_LOOK_S = 15.0
_TICK_S = 1e-6


class Change(NamedTuple):
    """One change of one thing. `revision` is the newest of the API that was known before it."""

    time: float
    revision: int
    key: str
    before: Thing | None
    is_counting: bool


class World:
    """The things that the page shows, with their history. `listeners` get the key of every thing that changes."""

    def __init__(self, now: float, changes_max: int = CHANGES_MAX) -> None:
        self.things: dict[str, Thing] = {}
        self.marks: deque[Thing] = deque(maxlen=MARKS_MAX)
        self.revision = 0
        self.begins = now
        self.listeners: list[Callable[[str], None]] = []
        self._changes: deque[Change] = deque()
        self._changes_max = changes_max
        self._counted: dict[str, float] = {}
        self._kinds_known: set[str] = set()
        self._rewound_at = 0.0

    def put(self, key: str, thing: Thing | None, now: float, revision: int = 0, is_counting: bool = False) -> None:
        """Store `thing`, or remove the key if it is None. `is_counting` says that only a counter has changed."""
        before = self.things.get(key)
        if before == thing:
            return
        if not is_counting or now - self._counted.get(key, 0.0) >= COUNTING_S:
            self._remember(key, before, now, is_counting)
        if mark := marks.of(key, before, thing, self.things):
            self.marks.append(
                {
                    "id": self.marks[-1]["id"] + 1 if self.marks else 1,
                    "time": self._changes[-1].time,
                    "about": key,
                    **mark,
                }
            )
        self.revision = max(self.revision, revision)
        self._store(key, thing)

    def replace(self, prefix: str, things: Mapping[str, Thing], now: float, revision: int = 0) -> None:
        """Replace all things whose keys have this prefix."""
        if prefix not in self._kinds_known:
            self._kinds_known.add(prefix)
            for key, thing in things.items():
                self.find(key, thing, now)
        for key in [key for key in self.things if key.startswith(prefix) and key not in things]:
            self.put(key, None, now)
        for key, thing in things.items():
            self.put(key, thing, now)
        self.revision = max(self.revision, revision)

    def knows(self, prefix: str) -> bool:
        """Return whether the things with this prefix have ever been listed."""
        return prefix in self._kinds_known

    def rewind(self, revision: int, now: float) -> None:
        """Take note that etcd's history was replaced. Earlier moments then have no revision, which `at` gives as 0."""
        self.revision = revision
        self._rewound_at = now

    def find(self, key: str, thing: Thing, now: float) -> None:
        """Store something that the first scan has found, without treating it as a new event.

        Unless that scan came late, it counts as present from the beginning.
        """
        if now - self.begins > FIRST_LOOK_S:
            self._remember(key, self.things.get(key), now, False)
        self._store(key, thing)

    def _store(self, key: str, thing: Thing | None) -> None:
        if thing is None:
            del self.things[key]
        else:
            self.things[key] = thing
        for listener in self.listeners:
            listener(key)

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
            different[change.key] = change.before
            revision = change.revision
        return different, revision if time >= self._rewound_at else 0

    def neighbour(self, time: float, step: int) -> float | None:
        """Return the time one change later or earlier. None means the present."""
        times = [change.time for change in self._changes if not change.is_counting]
        if step > 0:
            return next((each for each in times if each > time), None)
        return [self.begins, self.begins, *(each for each in times if each <= time)][-2]
