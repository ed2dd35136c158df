"""Tells new differences between the two API servers from those that `known_differences.yaml` lists."""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml


@dataclass(frozen=True)
class Difference:
    """A request with both responses. `level` says how grave the difference is, and `shown` is for the report."""

    level: str
    request: str
    ours: str
    real: str
    shown: str

    @property
    def either(self) -> str:
        return f"{self.ours}\n{self.real}"


def sort_out(differences: Iterable[Difference], minor: int) -> tuple[list[Difference], Counter[str]]:
    """Return the differences that are new in the release 1.`minor`, and the number of the known ones by reason."""
    listed = yaml.safe_load(Path(__file__).with_name("known_differences.yaml").read_text())
    entries = [entry for entry in listed if minor < entry.get("before", minor + 1)]
    new = []
    known: Counter[str] = Counter()
    for difference in differences:
        reason = next((entry["reason"] for entry in entries if _matches(entry, difference)), None)
        if reason is None:
            new.append(difference)
        else:
            known[reason] += 1
    return new, known


def _matches(entry: dict[str, Any], difference: Difference) -> bool:
    return all(re.search(entry[part], getattr(difference, part)) for part in entry.keys() - {"reason", "before"})
