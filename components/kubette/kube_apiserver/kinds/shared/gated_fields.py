"""Pure: drops the fields of features that are off.

An object that uses the feature already keeps it.
"""

import functools
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.component_base.feature_gates import FeatureGates

# By feature gate, paths such as `spec.devices.capacity.*.requestPolicy`: lists are passed through, `*` is every entry
# of a map.
Gated = Mapping[str, tuple[str, ...]]
# The same paths, by the first minor release that keeps them.
Introduced = Mapping[int, tuple[str, ...]]


def drop_disabled(
    gated: Gated, obj: Mapping[str, object], old: Mapping[str, object] | None, features: FeatureGates
) -> None:
    for gate, paths in gated.items():
        if not features[gate]:
            _drop_unless_in_use(paths, obj, old)


def drop_newer(introduced: Introduced, obj: Mapping[str, object], old: Mapping[str, object] | None, minor: int) -> None:
    for since, paths in introduced.items():
        if minor < since:
            _drop_each_unless_in_use(paths, obj, old)


def drop_alpha(paths: tuple[str, ...], obj: Mapping[str, object], old: Mapping[str, object] | None) -> None:
    """Drop fields whose feature is off by default upstream, and cannot be switched on here."""
    _drop_each_unless_in_use(paths, obj, old)


def _drop_each_unless_in_use(
    paths: tuple[str, ...], obj: Mapping[str, object], old: Mapping[str, object] | None
) -> None:
    if _places(obj, paths):  # Most objects have none of the fields.
        for path in paths:
            _drop_unless_in_use((path,), obj, old)


def _drop_unless_in_use(paths: tuple[str, ...], obj: Mapping[str, object], old: Mapping[str, object] | None) -> None:
    places = _places(obj, paths)
    if places and not _places(old, paths):
        for holder, name in places:
            del holder[name]


def _places(obj: Mapping[str, object] | None, paths: tuple[str, ...]) -> list[tuple[Object, str]]:
    """Return each field that is at one of the paths, as the mapping that holds it and its name."""
    places: list[tuple[Object, str]] = []
    _collect(obj, _tree(paths), places)
    return places


@dataclass(slots=True)
class _Tree:
    """Paths with their common beginnings merged, so that one walk over an object finds them all."""

    ends: set[str] = field(default_factory=set)
    branches: dict[str, "_Tree"] = field(default_factory=dict)


@functools.cache  # The paths are constants of the strategies.
def _tree(paths: tuple[str, ...]) -> _Tree:
    root = _Tree()
    for path in paths:
        *steps, end = path.split(".")
        tree = root
        for step in steps:
            tree = tree.branches.setdefault(step, _Tree())
        tree.ends.add(end)
    return root


def _collect(value: Any, tree: _Tree, places: list[tuple[Object, str]]) -> None:
    if isinstance(value, list):
        for item in value:
            _collect(item, tree, places)
    elif value:
        if tree.ends and not tree.ends.isdisjoint(value):
            places += [(value, name) for name in tree.ends if name in value]
        for name, branch in tree.branches.items():
            below = list(value.values()) if name == "*" else value.get(name)
            if below:
                _collect(below, branch, places)
