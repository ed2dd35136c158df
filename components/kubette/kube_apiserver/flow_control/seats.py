"""Pure: which request may be worked on now, which waits, and which is refused.

Each priority level has its share of the server's seats, and borrows what others may lend and do not use. A flow waits
in the shortest queue of a hand that its name deals it (shuffle sharding), and queues take turns: one greedy client
fills its own hand only.

Seats alone would not protect a server of one thread, where a request that never waits holds no seat while the next one
arrives. So a level that has queues begins only a few requests in each turn of the event loop, and the other levels get
theirs in between. A request needs five turns or more, so the length of a turn decides its latency.

Longer turns do more in the same time, because their requests share writes to etcd and to watchers. So the number of
requests that a level may begin follows the measured length of the turns. It grows while requests are cheap, and falls
to a minimum when they are costly. That minimum is lower while another level has work too.

A turn with a batch of writes spans several iterations of the loop, and the longest counts as its length (`gate.py`).
"""

import functools
import hashlib
import math
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in

BEGUN_A_TURN_ALONE = 4
BEGUN_A_TURN_SHARED = 2
BEGUN_A_TURN_MAX = 32
TURN_S = 0.04  # Turns are kept about this long while requests wait.


class Rejected(Exception):
    """A request was rejected. The text is upstream's reason: concurrency-limit, queue-full or time-out."""


@dataclass(slots=True)
class Level:
    """The runtime state of a PriorityLevelConfiguration."""

    name: str
    uid: str = ""
    is_exempt: bool = False
    nominal: int = 0
    lendable: int = 0
    seats_max: float = math.inf
    queuing: k8s.QueuingConfiguration | None = None
    executing: int = 0
    begun: int = 0  # requests begun in this turn
    # The non-empty queues, with the one to serve next first.
    queues: dict[int, deque[Any]] = field(default_factory=dict)

    def is_full_for(self, flow: str) -> bool:
        """Return whether all queues that the flow may use are full."""
        if self.queuing is None or not self.queues:
            return False
        length_max = self.queuing["queueLengthLimit"]
        for number in _hand(flow, self.queuing["queues"], self.queuing["handSize"]):
            if len(self.queues.get(number, ())) < length_max:
                return False
        return True

    def enqueue(self, flow: str, ticket: object) -> int:
        """Queue a request, and return the number of its queue. Raises Rejected."""
        if self.queuing is None:
            raise Rejected("concurrency-limit")
        number = min(
            _hand(flow, self.queuing["queues"], self.queuing["handSize"]),
            key=lambda each: len(self.queues.get(each, ())),
        )
        if len(self.queues.get(number, ())) >= self.queuing["queueLengthLimit"]:
            raise Rejected("queue-full")
        self.queues.setdefault(number, deque()).append(ticket)
        return number

    def withdraw(self, number: int, ticket: object) -> None:
        self.queues[number].remove(ticket)
        if not self.queues[number]:
            del self.queues[number]

    def dequeue(self) -> Any:
        number = next(iter(self.queues))
        queue = self.queues.pop(number)
        if len(queue) > 1:
            self.queues[number] = queue
        return queue.popleft()


class Seats:
    """Tracks the seats of all priority levels. Call `release` for each seat taken by `maybe_take` or `next_turn`."""

    def __init__(self, total: int) -> None:
        self._total = total
        self.levels: dict[str, Level] = {}
        self._begun_max = BEGUN_A_TURN_ALONE
        self._affordable = 0.0  # how many requests of one level fit into a turn

    def configure(self, configurations: Iterable[k8s.PriorityLevelConfiguration]) -> None:
        """Replace the levels. Running requests keep their seats, and a deleted level stays until they finish."""
        wanted = [
            (each["metadata"], each["spec"], each["spec"].get("limited") or each["spec"].get("exempt") or {})
            for each in configurations
        ]
        all_shares = sum(terms.get("nominalConcurrencyShares", 0) for _, _, terms in wanted) or 1
        names = {metadata["name"] for metadata, _, _ in wanted}
        self.levels = {
            name: level for name, level in self.levels.items() if name in names or level.executing or level.queues
        }
        for metadata, spec, terms in wanted:
            level = self.levels.setdefault(metadata["name"], Level(metadata["name"]))
            level.uid = metadata.get("uid", "")
            level.is_exempt = spec["type"] == "Exempt"
            level.nominal = math.ceil(self._total * terms.get("nominalConcurrencyShares", 0) / all_shares)
            level.lendable = round(level.nominal * terms.get("lendablePercent", 0) / 100)
            borrowing = get_in(spec, "limited", "borrowingLimitPercent")
            level.seats_max = math.inf if borrowing is None else level.nominal + round(level.nominal * borrowing / 100)
            level.queuing = get_in(spec, "limited", "limitResponse", "queuing")

    def maybe_take(self, level: Level) -> bool:
        """Take a free seat unless other requests are waiting, and return whether one was taken."""
        return not level.queues and self._maybe_seat(level)

    def release(self, level: Level) -> None:
        level.executing -= 1

    def next_turn(self, last_turn_s: float = math.inf) -> Iterator[Any]:
        """Yield the tickets that have a seat now. `last_turn_s` is how long the turn took that has just ended."""
        at_work = sum(1 for level in self.levels.values() if level.executing or level.queues)
        if not at_work:
            self._affordable = 0.0  # The next burst may be of costlier requests.
        elif last_turn_s > TURN_S:
            self._affordable *= max(TURN_S / last_turn_s, 0.5)
        elif any(map(self._wants_longer_turns, self.levels.values())):
            self._affordable = min(self._affordable + 1, BEGUN_A_TURN_MAX)
        begun_min = BEGUN_A_TURN_SHARED if at_work > 1 else BEGUN_A_TURN_ALONE
        self._begun_max = max(int(self._affordable), begun_min)
        for level in self.levels.values():
            level.begun = 0
            while level.queues and self._maybe_seat(level):
                yield level.dequeue()

    def _wants_longer_turns(self, level: Level) -> bool:
        """Return whether the limit holds the level back, and it has more requests than two turns would take.

        If one turn took most of them, the server would be idle while etcd and the clients work on that turn.
        """
        if not level.queues or level.begun < self._begun_max:
            return False
        waiting = sum(map(len, level.queues.values()))
        return waiting + level.executing > 2 * self._begun_max

    def _maybe_seat(self, level: Level) -> bool:
        if level.queuing is not None and level.begun >= self._begun_max:
            return False
        # As upstream, a level without any share still works on one request at a time.
        if (
            not level.is_exempt
            and level.executing >= max(level.nominal, 1)
            and (level.executing >= level.seats_max or self._spare() <= 0)
        ):
            return False
        level.executing += 1
        level.begun += 1
        return True

    def _spare(self) -> int:
        """Return the number of seats that are offered for lending and not yet borrowed."""
        return sum(min(level.lendable, level.nominal - level.executing) for level in self.levels.values())


@functools.lru_cache(1024)
def _hand(flow: str, queues: int, size: int) -> list[int]:
    """Return `size` different queues. A flow gets the same ones each time."""
    entropy = int.from_bytes(hashlib.sha256(flow.encode()).digest())
    hand = list[int]()
    for left in range(queues, queues - size, -1):
        entropy, card = divmod(entropy, left)
        for dealt in sorted(hand):
            card += card >= dealt
        hand.append(card)
    return hand
