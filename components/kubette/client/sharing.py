"""Pure: lets neighbours in a list share their equal parts, which makes a cache of pods much smaller.

A list is sorted by name, so the replicas of a workload follow each other. Cached objects are never changed, so nobody
can tell a shared part from a copy.
"""

import itertools
from collections.abc import Sequence
from typing import Any


def share_equal_parts(objects: Sequence[Any]) -> None:
    """Change freshly parsed objects in place. Each field must have one type, because 1 equals True in Python."""
    for before, after in itertools.pairwise(objects):
        _share_fields(after, before)


def _share_fields(new: dict[str, Any], old: dict[str, Any]) -> None:
    for name, value in new.items():
        other = old.get(name)
        if value == other:
            new[name] = other
        elif type(value) is dict and type(other) is dict:
            _share_fields(value, other)
        elif type(value) is list and type(other) is list:
            _share_items(value, other)


def _share_items(new: list[Any], old: list[Any]) -> None:
    for index, (value, other) in enumerate(zip(new, old, strict=False)):
        if value == other:
            new[index] = other
        elif type(value) is dict and type(other) is dict:
            _share_fields(value, other)
