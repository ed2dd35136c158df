"""Divides the tests that scripts/test leaves out into parts, and lets the last commit's date choose one.

The same date seeds the sampled tests. So a contributor can run exactly what CI will run, and CI runs something else on
the next day.
"""

import datetime
import os
import subprocess
import zlib
from collections.abc import Mapping
from pathlib import Path

from harness.session.sizes import file_of

SEED_VARIABLE = "KUBETTE_TEST_SEED"
_WEEK_DAYS = 7


class Parts:
    """As many parts as it takes for each to stay within its budget. Their numbers begin with 1."""

    def __init__(self, costs: Mapping[str, float], part_s_max: float) -> None:
        self.count = 1
        self._numbers: dict[str, int] = {}
        self._numbers_of_files: dict[str, list[int]] = {}
        used_s = 0.0
        # This order mixes the tests that wait with those that compute, and a new batch moves few others.
        for batch in sorted(costs, key=_checksum):
            if used_s and used_s + costs[batch] > part_s_max:
                self.count += 1
                used_s = 0.0
            used_s += costs[batch]
            self._numbers[batch] = self.count
            self._numbers_of_files.setdefault(file_of(batch), []).append(self.count)

    def number_of(self, batch: str) -> int:
        """A batch without a recorded cost has a part too, so that no test is ever left out."""
        return self._numbers.get(batch) or self.numbers_of_file(file_of(batch))[0]

    def numbers_of_file(self, path: str) -> list[int]:
        return self._numbers_of_files.get(path) or [_checksum(path) % self.count + 1]

    def number_on(self, day: datetime.date) -> int:
        # With a period of whole weeks, some parts would always fall on a Sunday, when few people commit.
        period = self.count if self.count % _WEEK_DAYS else self.count + 1
        return day.toordinal() % period % self.count + 1


def _checksum(name: str) -> int:
    return zlib.crc32(name.encode())


def last_commit_day(checkout: Path) -> datetime.date:
    """Return the date in the committer's own time zone. A source archive has no commits, so there it is today."""
    try:
        done = subprocess.run(["git", "log", "-1", "--format=%cs"], cwd=checkout, capture_output=True, text=True)
        return datetime.date.fromisoformat(done.stdout.strip())
    except (OSError, ValueError):
        return datetime.date.today()


def seed() -> int:
    """Return the seed of the sampled tests, which the run has put into the environment."""
    return int(os.environ[SEED_VARIABLE])
