"""Pure: objects as the structs that upstream's API server holds them in. Its errors print those, with Go's names and
with every field, set or not.

`go_structs.json` lists the fields of each struct of v1.34, such as `core.PodSpec`, and `newer_go_structs.json` has the
structs that each later release changes. `scripts/judge-api --write-structs` generates both from upstream's programs.
They are read when they are first needed, which is seldom before the first refusal. Fields that a table lacks are
printed last, if they are set.
"""

import functools
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from importlib import resources
from itertools import starmap
from typing import Any, NamedTuple

from kubette.apimachinery import quantity
from kubette.apimachinery.field_errors import FieldError, Struct
from kubette.apimachinery.objects import Object

TABLE_MINOR = 34
# Fields that hold quantities, and maps in which a user may have chosen the same names.
_AMOUNTS = frozenset({"capacity", "divisor", "limits", "overhead", "requests", "sizeLimit"})
_FREE_MAPS = frozenset({"metadata", "matchLabels", "nodeSelector", "options", "parameters", "volumeAttributes"})


class Field(NamedTuple):
    printed: str  # The name in errors. If it is empty, the field is printed inline in its parent.
    source: str  # The name in a manifest. If it is empty, the field is inlined there.
    zero: Any
    struct: str = ""  # the struct of the value, or of its items
    shape: str = ""  # list, map
    omits_empty: bool = False
    named_type: str = ""  # `v1.ResourceList`


@functools.cache
def _table(minor: int) -> dict[str, tuple[Field, ...]]:
    folder = resources.files("kubette.apimachinery")
    found = json.loads(folder.joinpath("go_structs.json").read_bytes())
    for key, rows in json.loads(folder.joinpath("newer_go_structs.json").read_bytes()).items():
        since, name = key.split()
        if int(since) <= minor:
            found[name] = rows
    return {name: tuple(starmap(Field, rows)) for name, rows in found.items()}


@functools.lru_cache(maxsize=512)
def _by_source(struct: str, minor: int) -> dict[str, Field]:
    found: dict[str, Field] = {}
    for field in _table(minor).get(struct, ()):
        found |= {field.source: field} if field.source else _by_source(field.struct, minor)
    return found


def name_of(group: str, kind: str) -> str:
    return f"{group.partition('.')[0] or 'core'}.{kind}"


def named_type(struct: str, source: str) -> str:
    """Return the name of a field's Go type, or an empty string if it is not a named type."""
    field = _by_source(struct, TABLE_MINOR).get(source)
    return field.named_type if field else ""


def printed(value: Mapping[str, Any], struct: str, minor: int = TABLE_MINOR) -> Struct:
    if struct == "core.PodSpec":
        value = _as_the_servers_pod_spec(value, minor)
    known = _by_source(struct, minor)
    newer = {name[:1].upper() + name[1:]: item for name, item in value.items() if name not in known}
    return Struct(_fields(value, struct, minor) | newer)


def _as_the_servers_pod_spec(spec: Mapping[str, Any], minor: int) -> Object:
    """Convert to upstream's internal PodSpec, which once had no `serviceAccount`, and its host namespaces elsewhere."""
    if "serviceAccount" in _by_source("core.PodSpec", minor):
        return dict(spec)
    moved = {name: spec[name] for name in spec.keys() & _by_source("core.PodSecurityContext", minor).keys()}
    kept = {name: item for name, item in spec.items() if name not in moved and name != "serviceAccount"}
    return kept | {"securityContext": spec.get("securityContext", {}) | moved}


def _fields(value: Mapping[str, Any], struct: str, minor: int) -> Object:
    out: Object = {}
    for field in _table(minor).get(struct, ()):
        item = value.get(field.source) if field.source else value
        if item is None and field.omits_empty:
            continue
        shown = (
            _value(field.zero if item is None else item, field, minor)
            if field.source
            else Struct(_fields(value, field.struct, minor))
        )
        out |= {field.printed: shown} if field.printed else shown
    return out


def _value(value: Any, field: Field, minor: int) -> Any:
    if value is None:
        return None
    if field.shape == "map":
        return {key: _value(value[key], field._replace(shape=""), minor) for key in sorted(value)}
    if not field.struct:
        return value
    return (
        [printed(item, field.struct, minor) for item in value] if field.shape else printed(value, field.struct, minor)
    )


def _parts(value: Any, field: Field, minor: int) -> Iterator[tuple[Any, Field]]:
    if value is None or not field.struct:
        return
    yield value, field
    if field.shape:
        for item in value.values() if field.shape == "map" else value:
            yield from _parts(item, field._replace(shape=""), minor)
        return
    for name, below in _by_source(field.struct, minor).items():
        yield from _parts(value.get(name), below, minor)


def with_printed_values(
    errors: Sequence[FieldError], obj: Mapping[str, Any], struct: str, minor: int
) -> list[FieldError]:
    """Return the errors with each value that is part of the object printed as its Go struct.

    Parts are found by identity, because an error's path is often not the path of its value.
    """
    if not any(isinstance(error.value, dict | list) for error in errors):
        return list(errors)
    fields = {id(part): field for part, field in _parts(obj, Field("", "", None, struct), minor)}
    return [
        replace(error, value=_value(error.value, fields[id(error.value)], minor))
        if id(error.value) in fields
        else error
        for error in errors
    ]


def same(one: Any, other: Any, struct: str) -> bool:
    """Return whether two values are equal as Go structs.

    `metadata: {}` equals absence, but `emptyDir: {}` does not. The quantities 1Gi and 1073741824 are equal.
    """
    if one == other:
        return True
    one = _with_spellings_of(other, one)
    return _said(one) == _said(other) and printed(one or {}, struct) == printed(other or {}, struct)


def _with_spellings_of(model: Any, value: Any, is_amount: bool = False) -> Any:
    """Return the value with each quantity spelt as the equal one in the model's same place."""
    if value == model or type(value) is not type(model):
        return value
    if isinstance(value, dict):
        return {
            name: _with_spellings_of(model.get(name), item, name in _AMOUNTS or is_amount)
            if name not in _FREE_MAPS
            else item
            for name, item in value.items()
        }
    if isinstance(value, list):
        return list(map(_with_spellings_of, model, value)) if len(value) == len(model) else value
    try:
        return model if is_amount and quantity.parse(value) == quantity.parse(model) else value
    except ValueError:
        return value


def _said(value: Any) -> Any:
    """Strip empty fields. Values that still differ can be told apart without the table of structs."""
    if isinstance(value, dict):
        return {name: said for name, item in value.items() if (said := _said(item))} or None
    return [_said(item) for item in value] if isinstance(value, list) else value


def difference(old: Mapping[str, Any], new: Mapping[str, Any], struct: str, minor: int) -> str:
    """Return a diff of two values, to append to an error message."""
    import difflib

    before = printed(old, struct, minor).text(indent=1).split("\n")
    after = printed(new, struct, minor).text(indent=1).split("\n")
    return "".join(f"\n{line}" for line in list(difflib.unified_diff(before, after, lineterm=""))[2:]) + "\n"
