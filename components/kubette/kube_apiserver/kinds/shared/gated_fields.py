"""Pure: fields of a feature that is off are as if nobody had sent them.

An object that uses the feature already keeps it.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from kubette.apimachinery.objects import Object
from kubette.component_base.feature_gates import FeatureGates

# By feature gate, paths such as `spec.devices.capacity.*.requestPolicy`: lists are passed through, `*` is every entry
# of a map.
Gated = Mapping[str, tuple[str, ...]]
# The same paths, by the first minor release that keeps them.
Introduced = Mapping[int, tuple[str, ...]]


def drop_disabled(gated: Gated, obj: Object, old: Object | None, features: FeatureGates) -> None:
    for gate, paths in gated.items():
        if not features[gate]:
            _drop_unless_in_use(paths, obj, old)


def drop_newer(introduced: Introduced, obj: Object, old: Object | None, minor: int) -> None:
    for since, paths in introduced.items():
        if minor < since:
            for path in paths:
                _drop_unless_in_use((path,), obj, old)


def drop_alpha(paths: tuple[str, ...], obj: Object, old: Object | None) -> None:
    """Drop fields whose feature is off by default upstream, and cannot be switched on here."""
    for path in paths:
        _drop_unless_in_use((path,), obj, old)


def _drop_unless_in_use(paths: tuple[str, ...], obj: Object, old: Object | None) -> None:
    if not _places(old, paths):
        for holder, name in _places(obj, paths):
            del holder[name]


def _places(obj: Object | None, paths: tuple[str, ...]) -> list[tuple[Object, str]]:
    return [place for path in paths for place in _below(obj, *path.split("."))]


def _below(value: Any, name: str, *rest: str) -> Iterator[tuple[Object, str]]:
    if isinstance(value, list):
        for item in value:
            yield from _below(item, name, *rest)
    elif value and rest:
        yield from _below(list(value.values()) if name == "*" else value.get(name), *rest)
    elif value and name in value:
        yield value, name
