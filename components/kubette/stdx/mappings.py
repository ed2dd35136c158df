"""Pure: mappings within mappings, such as API objects and configuration files."""

from collections.abc import Container, Mapping
from typing import Any


def get_in(mapping: Mapping[Any, Any] | None, outer: Any, inner: Any, *deeper: Any, default: Any = None) -> Any:
    """Return `mapping[outer][inner]...`, or `default` if a key on the way is missing.

    A level on the way that is null or empty counts as missing, as it does in an API object. The last value is returned
    as it is, even if it is None: `get_in(pod, "status", "phase")`. `scripts/support/mypy_fields.py` checks the keys.
    """
    level = mapping.get(outer) if mapping else None
    for key in deeper:
        if not level:
            return default
        level = level.get(inner)
        inner = key
    return level.get(inner, default) if level else default


def get_dotted(document: object, path: str) -> object:
    """Return the value at a path such as `a.b`, or None. Unlike `get_in`, this accepts a document of any shape."""
    for key in path.split("."):
        document = document.get(key) if isinstance(document, dict) else None
    return document


def merged(defaults: Mapping[str, Any], wanted: Mapping[str, Any]) -> dict[str, Any]:
    """Merge `wanted` over `defaults` recursively. A list is replaced as a whole."""
    result = dict(defaults)
    for name, value in wanted.items():
        both = isinstance(value, Mapping) and isinstance(result.get(name), Mapping)
        result[name] = merged(result[name], value) if both else value
    return result


def without_keys(mapping: Mapping[str, Any], keys: Container[str]) -> dict[str, Any]:
    return {key: value for key, value in mapping.items() if key not in keys}
