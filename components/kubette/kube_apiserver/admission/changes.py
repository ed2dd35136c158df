"""Pure: which fields an update changes."""

from collections.abc import Mapping
from typing import Any

_SECTIONS = ("metadata", "spec", "status")
_OF_GARBAGE_COLLECTOR = {"metadata.ownerReferences", "metadata.finalizers", "metadata.selfLink"}
_BOOKKEEPING = {"apiVersion", "kind", "metadata.managedFields"}


def changed_fields(new: Mapping[str, Any], old: Mapping[str, Any]) -> set[str]:
    """Return the paths that differ, such as `rules` or `metadata.labels`. An empty list or map equals an absent one."""
    after = _by_path(new)
    before = _by_path(old)
    return {path for path in {*after, *before} - _BOOKKEEPING if after.get(path) != before.get(path)}


def is_garbage_collection(new: Mapping[str, Any], old: Mapping[str, Any] | None) -> bool:
    """Return whether an update changes only owners and finalizers (upstream: IsOnlyMutatingGCFields)."""
    return old is not None and changed_fields(new, old) <= _OF_GARBAGE_COLLECTOR


def _by_path(obj: Mapping[str, Any]) -> dict[str, object]:
    fields: dict[str, Any] = _without_empty(obj)
    for section in _SECTIONS:
        for name, value in fields.pop(section, {}).items():
            fields[f"{section}.{name}"] = value
    return fields


def _without_empty(value: Any) -> Any:
    if isinstance(value, list):
        return [_without_empty(item) for item in value]
    if isinstance(value, dict):
        return {name: _without_empty(item) for name, item in value.items() if item not in (None, [], {})}
    return value
