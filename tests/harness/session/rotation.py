"""Divides the larger tests that are not main jobs into parts, and lets the last commit choose one.

The long tests are divided in the same way, into parts of their own.

The commit also seeds the sampled tests. Only its files count, so CI runs the same tests on any day and any computer.
As a program, this module prints the numbers of the parts for the GitHub workflow, or with `--long` those of the long
parts. It needs no installed package.
"""

import math
import os
import subprocess
import sys
import zlib
from collections.abc import Mapping
from pathlib import Path

from harness.session import costs, main_jobs
from harness.session.sizes import Size, file_of

SEED_VARIABLE = "KUBETTE_TEST_SEED"
# This batch compares two clusters second by second, so it needs a part in which nothing else takes the CPU.
ALONE = ("tests/e2e/scripts/test_judge_breakages.py",)


class Parts:
    """As many parts as it takes for each to stay within its budget. Their numbers begin with 1."""

    def __init__(self, batch_costs: Mapping[str, float], part_s_max: float) -> None:
        self._numbers: dict[str, int] = {}
        self._numbers_of_files: dict[str, list[int]] = {}
        used_s = {1: 0.0}
        # This order mixes the tests that wait with those that compute.
        for batch in sorted(batch_costs, key=_checksum):
            cost_s = math.inf if batch in ALONE else batch_costs[batch]
            with_room = (number for number, used in used_s.items() if not used or used + cost_s <= part_s_max)
            number = next(with_room, len(used_s) + 1)
            used_s[number] = used_s.get(number, 0.0) + cost_s
            self._numbers[batch] = number
            self._numbers_of_files.setdefault(file_of(batch), []).append(number)
        self.count = len(used_s)

    def number_of(self, batch: str) -> int:
        """Return a batch's part. A batch without a recorded cost has one too, so that no test is ever left out."""
        return self._numbers.get(batch) or self.numbers_of_file(file_of(batch))[0]

    def numbers_of_file(self, path: str) -> list[int]:
        return self._numbers_of_files.get(path) or [_checksum(path) % self.count + 1]


def parts_of(recorded: costs.Costs, size: Size) -> Parts:
    """Return the parts of the long tests, or else those of the larger tests."""
    if size is Size.LONG:
        return Parts(recorded[Size.LONG], costs.LONG_PART_S_MAX)
    others = {batch: cost_s for batch, cost_s in recorded[Size.MORE].items() if file_of(batch) not in main_jobs.FILES}
    return Parts(others, costs.PART_S_MAX)


def _checksum(name: str) -> int:
    return zlib.crc32(name.encode())


def number_of_last_commit(checkout: Path) -> int:
    """Return a number that depends on the last commit's files. A source archive has no commits, and gets 0."""
    try:
        done = subprocess.run(["git", "rev-parse", "HEAD^{tree}"], cwd=checkout, capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        return 0
    return int(done.stdout[:7], 16)


def seed() -> int:
    """Return the seed of the sampled tests, which the run has put into the environment."""
    return int(os.environ[SEED_VARIABLE])


if __name__ == "__main__":
    count = parts_of(costs.load(), Size.LONG if "--long" in sys.argv else Size.MORE).count
    print(*range(1, count + 1))
