"""The recorded cost of each batch of tests, and the budgets. `scripts/test --record` rewrites `costs.json`.

A cost is the batch's share of a run's time on two cores. Each second is divided among the tests that run in it, so the
costs of a run add up to its length, however many workers it has.
"""

import json
from collections import Counter
from collections.abc import Hashable, Iterable, Mapping
from pathlib import Path
from typing import NamedTuple, TypeVar

from harness.session.sizes import Size

FILE = Path(__file__).with_name("costs.json")
# scripts/test has 300 seconds. The rest is for collecting the tests, and for a slower computer.
SHORT_S_MAX = 220.0
# .ci/run has 1200 seconds for the installation, the linters, the short tests, the main jobs and one part.
MAIN_S_MAX = 300.0
PART_S_MAX = 90.0
# A batch cannot be divided, so one that is too costly for a part gets a part to itself.
BATCH_S_MAX = 140.0
# A part of the long tests is what somebody repeats after a repair. A batch that is alone in it runs on one worker, and
# takes up to three times its cost.
LONG_PART_S_MAX = 600.0
# A new file of unit tests counts as this much. It is far above the average, so that recording makes room.
UNRECORDED_S = 1.0

Costs = dict[Size, dict[str, float]]
K = TypeVar("K", bound=Hashable)


class Span(NamedTuple):
    start: float
    stop: float


def load() -> Costs:
    recorded = json.loads(FILE.read_text())
    return {size: recorded.get(size, {}) for size in Size}


def save(costs: Costs) -> None:
    FILE.write_text(json.dumps(costs, indent=1, sort_keys=True) + "\n")


def by_batch(costs: Costs, is_long: bool) -> Counter[str]:
    """Return what each batch costs in all sizes together. The long tests count only in a run that has them."""
    total: Counter[str] = Counter()
    for size, seconds in costs.items():
        if is_long or size is not Size.LONG:
            total.update(seconds)
    return total


def shares(spans: Iterable[tuple[K, Span]]) -> Mapping[K, float]:
    """Divide each second equally among the spans that contain it, and add up the shares of each key."""
    changes = []
    for key, span in spans:
        changes += [(span.start, key, 1), (span.stop, key, -1)]
    changes.sort(key=lambda change: change[0])
    total = dict.fromkeys((key for _, key, _ in changes), 0.0)
    running: Counter[K] = Counter()
    before = 0.0
    for now, key, step in changes:
        for other, count in running.items():
            total[other] += (now - before) * count / running.total()
        running += {key: step}  # This drops a key that no longer runs.
        before = now
    return total
