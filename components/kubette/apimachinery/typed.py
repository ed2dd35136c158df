"""Pure: objects seen through their schema, for server-side apply (structured-merge-diff's `typed`): compare, merge,
field sets, removal.

A *leaf* is a scalar or anything atomic. Maps, structs, sets and lists with keys are walked item by item.
"""

import contextlib
from typing import Any, NamedTuple

from kubette.apimachinery import field_set, go_values, zero_values
from kubette.apimachinery.field_set import MEMBER, Trie
from kubette.apimachinery.schema import ANY, Schema
from kubette.stdx import go_quoting

_ABSENT: Any = object()
_CONTAINERS = (dict, list)
_SCALARS = frozenset({str, int, bool})
_DUPLICATE = ": duplicate entries for key "


class TypedError(ValueError):
    """A list item lacks its key, so the object does not fit its schema."""


class Comparison(NamedTuple):
    """Which fields a change added, modified and removed."""

    added: Trie
    modified: Trie
    removed: Trie

    @property
    def is_same(self) -> bool:
        return not (self.added or self.modified or self.removed)


def _is_map(schema: Schema) -> bool:
    return schema.type in ("object", "map", "deduced") and schema.map_type != "atomic"


def _is_list(schema: Schema) -> bool:
    return schema.type == "array" and schema.list_type in ("set", "map") and schema.items is not None


def _field(schema: Schema, name: str) -> Schema:
    return schema.property(name) or ANY


def _element(item: Any, schema: Schema) -> str:
    """Return the path element of a list's item."""
    if schema.list_type == "set":
        if isinstance(item, list):
            raise TypedError("not supported: associative list with lists as elements")
        if item is None or isinstance(item, dict):
            kind = "an explicit null" if item is None else "a map type"
            raise TypedError(f"associative list without keys has an element that's {kind}")
        return field_set.value_element(item)
    if not isinstance(item, dict):
        raise TypedError(
            f"associative list with keys may not have {'a null element' if item is None else 'non-map elements'}"
        )
    of_item = schema.items or ANY
    keys: dict[str, Any] = {}
    for name in schema.list_map_keys:
        if name in item:  # An explicit null is a key too.
            keys[name] = item[name]
            continue
        value = of_item.key_defaults.get(name)
        if value is None and zero_values.is_always_written(of_item, name):
            below = of_item.property(name)
            value = 0 if below is not None and below.type == "integer" else ""
        if value is not None:
            keys[name] = value
    if not keys:
        names = " ".join(map(go_quoting.quoted, schema.list_map_keys))
        raise TypedError(
            f"associative list with keys has an element that omits all key fields [{names}] (and doesn't have default "
            "values for any key fields)"
        )
    return field_set.key_element(keys)


def _elements(items: list[Any], schema: Schema) -> list[str]:
    return [_element(item, schema) for item in items]


def _grouped(items: list[Any], schema: Schema) -> dict[str, list[Any]]:
    """Group a list's items by path element, in order.

    Items can share an element if the list was written without apply. They then count as one leaf.
    """
    out: dict[str, list[Any]] = {}
    for item in items:
        out.setdefault(_element(item, schema), []).append(item)
    return out


def errors(value: Any, schema: Schema, path: str = "") -> list[str]:
    """Return the errors that prevent applying a configuration: wrong types, unknown fields and duplicate items."""
    if value is None:
        return []
    where = f"{path}: " if path else ""
    match schema.type:
        case "object" | "map":
            if not isinstance(value, dict):
                return [f"{where}expected map, got &{{{go_values.text(value)}}}"]
            found = []
            for name, item in value.items():
                below = schema.property(name)
                found += (
                    errors(item, below, f"{path}.{name}")
                    if below is not None
                    else [f"{path}.{name}: field not declared in schema"]
                )
            return found
        case "array":
            return (
                _list_errors(value, schema, path)
                if isinstance(value, list)
                else [f"{where}expected list, got &{{{go_values.text(value)}}}"]
            )
        case "string":
            return (
                []
                if isinstance(value, str)
                else [f"{where}expected string, got &value.valueUnstructured{{Value:{go_values.syntax(value)}}}"]
            )
        case "integer" | "number":
            is_number = isinstance(value, int | float) and not isinstance(value, bool)
            return [] if is_number else [f"{where}expected numeric (int or float), got {go_values.TYPES[type(value)]}"]
        case "boolean":
            return [] if isinstance(value, bool) else [f"{where}expected boolean, got &{{{go_values.text(value)}}}"]
        case "quantity" | "time" | "micro-time":
            return (
                [f"{where}expected any scalar, got &{{{go_values.text(value)}}}"]
                if isinstance(value, dict | list)
                else []
            )
    return []


def _list_errors(items: list[Any], schema: Schema, path: str) -> list[str]:
    found = []
    seen = set()
    is_associative = _is_list(schema)
    for index, item in enumerate(items):
        element = str(index)
        if is_associative:
            try:
                element = _element(item, schema)
            except TypedError as error:
                found.append(f"{path}: element {index}: {error}")
                break
            if element in seen:
                found.append(f"{path}{_DUPLICATE}{field_set.show_element(element)}")
                continue
            seen.add(element)
        found += errors(
            item, schema.items or ANY, path + (field_set.show_element(element) if is_associative else f"[{index}]")
        )
    return found


def stored_errors(value: Any, schema: Schema) -> list[str]:
    """Return the errors that prevent reading a stored object through its schema. It may have duplicate items."""
    return [error for error in errors(value, schema) if _DUPLICATE not in error]


def listed(found: list[str]) -> str:
    """Join the errors of one object, as upstream prints them."""
    return found[0] if len(found) == 1 else "errors:" + "".join(f"\n  {error}" for error in found)


def reconciled(fields: Trie, schema: Schema) -> Trie:
    """Adapt a manager's fields to a changed schema. If a value became atomic, owners of any part now own all of it."""
    if fields.keys() <= {MEMBER} or schema.type not in ("object", "map", "array"):
        return fields
    if not (_is_map(schema) or _is_list(schema)):
        return field_set.leaf()
    out: Trie = {}
    for element, child in fields.items():
        below = _field(schema, element[2:]) if element.startswith("f:") else schema.items or ANY
        out[element] = reconciled(child, below)
    return out


def compare(old: object, new: object, schema: Schema) -> Comparison:
    """Return the fields by which `new` differs from `old`."""
    return Comparison(*_compare(old, new, schema))


def _compare(old: Any, new: Any, schema: Schema) -> tuple[Trie, Trie, Trie]:
    if old is _ABSENT:
        return _whole(new, schema), {}, {}
    if new is _ABSENT:
        return {}, {}, _whole(old, schema)
    if old == new:
        return {}, {}, {}
    walked: tuple[dict[str, Any], dict[str, Any]] | None = None
    if _is_map(schema) and _fits(old, dict) and _fits(new, dict):
        walked = (old if isinstance(old, dict) else {}, new if isinstance(new, dict) else {})
    elif _is_list(schema) and _fits(old, list) and _fits(new, list):
        try:
            walked = (
                _grouped(old if isinstance(old, list) else [], schema),
                _grouped(new if isinstance(new, list) else [], schema),
            )
        except TypedError:
            walked = None  # An invalid list counts as one leaf, so that it does not fail the update.
    if walked is None and schema.type == "deduced":
        # A free-form map has become another type, or the reverse, so its entries go or come too.
        return _inside(new, schema), field_set.leaf(), _inside(old, schema)
    if walked is None or not (walked[0] or walked[1]):
        return {}, field_set.leaf(), {}
    added: Trie = {}
    modified: Trie = {}
    removed: Trie = {}
    is_map = _is_map(schema)
    before, after = walked
    for name in before | after:
        one = before.get(name, _ABSENT)
        other = after.get(name, _ABSENT)
        if one == other:
            continue
        element = "f:" + name if is_map else name
        if type(other) in _SCALARS and (one is _ABSENT or type(one) in _SCALARS):
            # This shortcut covers most changes, and needs no schema.
            changed = added if one is _ABSENT else modified
            changed[element] = {MEMBER: {}}
            continue
        field = _field(schema, name) if is_map else schema.items or ANY
        one_added, one_modified, one_removed = (
            _compare(one, other, field) if is_map else _compare_items(one, other, field)
        )
        if one_added:
            added[element] = one_added
        if one_modified:
            modified[element] = one_modified
        if one_removed:
            removed[element] = one_removed
    return added, modified, removed


def _whole(value: Any, schema: Schema) -> Trie:
    """Return the field set of a value that is added or removed whole, including everything inside it."""
    below: Trie = {}
    if isinstance(value, dict) and _is_map(schema):
        for name, item in value.items():
            # Most values are scalars, for which the schema does not matter.
            below["f:" + name] = _whole(item, _field(schema, name)) if type(item) in _CONTAINERS else {MEMBER: {}}
    elif isinstance(value, list) and _is_list(schema):
        with contextlib.suppress(TypedError):
            grouped = _grouped(value, schema).items()
            below = {
                element: field_set.leaf() if twins else _whole(item, schema.items or ANY)
                for element, (item, *twins) in grouped
            }
    below[MEMBER] = {}
    return below


def _inside(value: object, schema: Schema) -> Trie:
    return field_set.difference(_whole(value, schema), field_set.leaf())


def _compare_items(old: Any, new: Any, schema: Schema) -> tuple[Trie, Trie, Trie]:
    """Compare the old and new items that share one path element."""
    were = len(old) if old is not _ABSENT else 0
    are = len(new) if new is not _ABSENT else 0
    if were <= 1 and are <= 1:
        return _compare(old[0] if were else _ABSENT, new[0] if are else _ABSENT, schema)
    if old == new:
        return {}, {}, {}
    if not are:
        return {}, {}, field_set.leaf()
    if are == 1:
        # The remaining item's fields count as new, because no manager owned them before.
        return _compare(_ABSENT, new[0], schema)
    gone = _compare(old[0], _ABSENT, schema)[2] if were == 1 else {}
    return ({}, field_set.leaf(), gone) if were else (field_set.leaf(), {}, {})


def _fits(value: object, type: type) -> bool:
    return value is None or isinstance(value, type)


def field_set_of(obj: Any, schema: Schema) -> Trie:
    """Return the set of all fields that an applied configuration names."""
    if _is_map(schema) and isinstance(obj, dict):
        out: Trie = {}
        for name, value in obj.items():
            child = field_set_of(value, _field(schema, name))
            # A struct's field is represented only by its leaves. A map entry is a member itself, and so is any empty
            # value except a list with keys.
            if name not in schema.properties or value is None or value == {}:
                child = {**child, MEMBER: {}}
            if child:
                out["f:" + name] = child
        return out
    if _is_list(schema) and isinstance(obj, list):
        return {
            element: {**(field_set_of(items[0], schema.items or ANY) if len(items) == 1 else {}), MEMBER: {}}
            for element, items in _grouped(obj, schema).items()
        }
    return field_set.leaf()


def with_structs(fields: Trie, schema: Schema) -> Trie:
    """Return a field set in which each declared field on the way to a member is a member too.

    Upstream calls this `EnsureNamedFieldsAreMembers`.
    """
    out: Trie = {}
    for element, child in fields.items():
        if child.keys() <= {MEMBER}:
            out[element] = child
        elif not element.startswith("f:"):
            out[element] = with_structs(child, schema.items or ANY)
        else:
            name = element.removeprefix("f:")
            out[element] = with_structs(child, _field(schema, name))
            if name in schema.properties:
                out[element][MEMBER] = {}
    return out


def merge(live: Any, config: Any, schema: Schema) -> Any:
    """Return `live` with `config` merged into it. Nothing is removed.

    The items that `config` names keep their order in `config`.
    """
    if config is None and live and isinstance(live, dict if _is_map(schema) else list if _is_list(schema) else ()):
        return live  # A null names no items, so it changes nothing.
    if _is_map(schema) and isinstance(config, dict):
        out = dict(live) if isinstance(live, dict) else {}
        for name, value in config.items():
            out[name] = merge(out.get(name), value, _field(schema, name))
        return out
    if _is_list(schema) and isinstance(config, list):
        return _merge_lists(live if isinstance(live, list) else [], config, schema)
    return config


def _merge_lists(live: list[Any], config: list[Any], schema: Schema) -> list[Any]:
    """Merge two lists item by item.

    Items that only `live` has keep their place. The others appear once each, in the order of `config`.
    """
    theirs = _elements(live, schema)
    ours = _elements(config, schema)
    known = _grouped(live, schema)
    named = set(ours)
    awaited = [element for element in ours if element in known]  # items of both lists that are not merged yet
    merged: set[str] = set()
    out: list[Any] = []
    at = 0
    for element, item in zip(ours, config, strict=True):
        while at < len(live) and theirs[at] != element:
            if theirs[at] not in named:
                out.append(live[at])
            elif not awaited or theirs[at] == awaited[0]:
                at += theirs[at] in merged
                break
            at += 1
        at += at < len(live) and theirs[at] == element
        found = known.get(element, [])
        # If several live items share the element, the match is ambiguous, so none of them is merged.
        out.append(merge(found[0] if len(found) == 1 else None, item, schema.items or ANY))
        merged.add(element)
        if awaited and awaited[0] == element:
            del awaited[0]
    return out + [live[index] for index in range(at, len(live)) if theirs[index] not in named]


def remove(obj: Any, removed: Trie, schema: Schema, leaves_nulls: bool = False) -> Any:
    """Return the object without the members of `removed`. With `leaves_nulls`, an emptied field becomes null."""
    if not removed:
        return obj
    if _is_map(schema) and isinstance(obj, dict):
        out: dict[str, Any] = {}
        for name, value in obj.items():
            below = removed.get("f:" + name)
            if below is None:
                out[name] = value
            elif MEMBER not in below:
                rest = remove(value, below, _field(schema, name), leaves_nulls)
                out[name] = None if leaves_nulls and rest in ({}, []) else rest
        return out
    if _is_list(schema) and isinstance(obj, list):
        items = []
        for element, item in zip(_elements(obj, schema), obj, strict=True):
            below = removed.get(element)
            if below is None:
                items.append(item)
            elif MEMBER not in below:
                items.append(remove(item, below, schema.items or ANY, leaves_nulls))
        return items
    return obj
