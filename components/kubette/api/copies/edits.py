"""Pure: finds the edits that turn one document into each of several others, and makes them in a further one.

An edit remembers the value that it has replaced, and is made only where that value still stands. So whatever the user
changes in a template afterwards wins.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from kubette.api.copies.record import Edit, Step
from kubette.apimachinery.objects import Object

# An item of a list is known by the first of these groups whose first field it has.
_KEYS = (("mountPath",), ("devicePath",), ("containerPort", "protocol"), ("name",), ("conditionType",))
_KEY_OF_TOLERATION = ("key", "operator", "value", "effect")


def shared(template: Any, seen: Sequence[Any], path: Sequence[Step] = ()) -> Iterator[Edit]:
    """Yield what all of `seen` have changed in a template. An item that they all have added is taken from the first."""
    first = seen[0]
    if any(one == template for one in seen) or (_is_empty(template) and _is_empty(first)):
        return
    if isinstance(first, dict) and not _is_replaced(template, first, path):
        for field in {**(template or {}), **first}:
            values = [(one or {}).get(field) for one in seen]
            yield from shared((template or {}).get(field), values, [*path, field])
    elif isinstance(first, list) and first and all(_key(item, path) for item in first):
        yield from _of_items(template, seen, path)
    elif all(one == first for one in seen):
        yield {"path": list(path), "template": template, "pod": first}


def _is_empty(value: object) -> bool:
    return value in (None, "", [], {})


def _is_replaced(template: Object | None, seen: Object, path: Sequence[Step]) -> bool:
    """Return whether a field's value must be edited as a whole. A probe may have only one handler, for example."""
    is_field = bool(path) and isinstance(path[-1], str)
    return is_field and not (template or {}).keys() <= seen.keys()


def _of_items(template: list[Object] | None, seen: Sequence[Any], path: Sequence[Step]) -> Iterator[Edit]:
    for item in seen[0]:
        key = _key(item, path)
        namesakes = [_find(key, items) for items in seen]
        if None in namesakes:
            continue
        if known := _find(key, template):
            yield from shared(known, namesakes, [*path, key])
        else:
            yield {"path": [*path, key], "template": None, "pod": item}


def _key(item: object, path: Sequence[Step]) -> Object:
    """Return the fields that tell an item from the others of its list, or nothing if only its position does."""
    if not isinstance(item, dict):
        return {}
    fields = _KEY_OF_TOLERATION if path[-1] == "tolerations" else next((one for one in _KEYS if one[0] in item), ())
    return {field: item.get(field) for field in fields}


def _find(key: Object, items: list[Object] | None) -> Object | None:
    for item in items or ():
        if all(item.get(field) == key[field] for field in key):
            return item
    return None


def is_addition(edit: Edit) -> bool:
    """Return whether an edit only adds something, and does so outside the items that the template's lists have."""
    return edit["template"] is None and all(isinstance(step, str) for step in edit["path"][:-1])


def make(edit: Edit, document: Object) -> None:
    """Make an edit in place, unless the document has another value there than the template had."""
    if _at(edit["path"], document) != edit["template"] or not _has_items(edit["path"][:-1], document):
        return
    parent: Any = document
    for step, following in zip(edit["path"], edit["path"][1:], strict=False):
        if isinstance(step, str) and parent.get(step) is None:
            parent[step] = {} if isinstance(following, str) else []
        parent = _at([step], parent)
    last = edit["path"][-1]
    if not isinstance(last, str):
        parent.append(edit["pod"])
    elif edit["pod"] is None:
        del parent[last]
    else:
        parent[last] = edit["pod"]


def _has_items(path: Sequence[Step], document: Object) -> bool:
    """Return whether the document has each item on a path. A container may have been renamed, for example."""
    return all(isinstance(step, str) or _at(path[: index + 1], document) for index, step in enumerate(path))


def _at(path: Sequence[Step], value: Any) -> Any:
    for step in path:
        value = (value or {}).get(step) if isinstance(step, str) else _find(step, value)
    return value
