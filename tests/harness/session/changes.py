"""Chooses the tests of `scripts/test --changed`, a quick check of a developer's latest work. CI does not use it.

The latest work is the commits of the 24 hours up to the last one, and the changes that are not committed.
"""

import subprocess
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from harness.session import areas
from harness.session.sizes import file_of

_LATEST_S = 24 * 60 * 60


def changed_paths(checkout: Path) -> set[str]:
    """Raises CalledProcessError if the checkout has no commits."""

    def git(*words: str) -> list[str]:
        done = subprocess.run(["git", *words], cwd=checkout, capture_output=True, text=True, check=True)
        return done.stdout.splitlines()

    (last,) = git("log", "-1", "--format=%ct")
    committed = git("log", f"--since=@{int(last) - _LATEST_S}", "--format=", "--name-only", "--no-renames")
    edited = git("diff", "HEAD", "--name-only", "--no-renames")
    new = git("ls-files", "--others", "--exclude-standard")
    return {*committed, *edited, *new}


def batches_for(paths: Collection[str], batches: Iterable[str]) -> list[str]:
    """Return the batches of the areas whose source has changed, and those whose own file has."""
    changed_areas = areas.of_sources(paths)
    found = []
    for batch in batches:
        file = file_of(batch)
        if file in paths or any(areas.has(area, file) for area in changed_areas):
            found.append(batch)
    return found


def cheapest(batches: Iterable[str], costs: Mapping[str, float], budget_s: float) -> list[str]:
    """Return as many of the batches as the budget pays for."""
    chosen = []
    for batch in sorted(batches, key=lambda name: (costs[name], name)):
        budget_s -= costs[batch]
        if budget_s < 0:
            break
        chosen.append(batch)
    return chosen
