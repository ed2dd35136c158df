"""Pure: looks at stored objects as Go would encode them, with the zero values that `zero_values.py` describes.

Upstream compares structs, in which `resources: {}` and an absent `resources` are the same. These functions change no
argument, and skip the parts that are equal anyway, because they run for every write.
"""

from typing import Any

from kubette.apimachinery.objects import Object
from kubette.apimachinery.zero_values import Layout

_ABSENT: Any = object()


def same(one: Object, other: Object, layout: Layout) -> bool:
    """Return whether two structs have the same encoding."""
    for name in one | other:
        zero = layout.zeros.get(name)
        left = one.get(name, zero)
        right = other.get(name, zero)
        if left == right or (name in layout.collections and not left and not right):
            continue
        if left is None or right is None:
            return False
        if name in layout.structs:
            is_same = same(left, right, layout.structs[name])
        elif name in layout.lists and len(left) == len(right):
            is_same = all(same(item, twin, layout.lists[name]) for item, twin in zip(left, right, strict=True))
        elif name in layout.maps and left.keys() == right.keys():
            is_same = all(same(left[key], right[key], layout.maps[name]) for key in left)
        else:
            is_same = False
        if not is_same:
            return False
    return True


def filled(obj: Object, layout: Layout) -> Object:
    """Return a struct with its zero values at every depth. It shares its other values with the argument."""
    out = layout.zeros | obj
    for name, value in out.items():
        if type(value) is dict or type(value) is list:
            out[name] = _filled_field(name, value, layout)
    return out


def differing(old: Object, new: Object, layout: Layout) -> tuple[Object, Object]:
    """Return two structs with their zero values, but without the fields in which they are plainly equal."""
    before: Object = {}
    after: Object = {}
    for name in old | new:
        zero = layout.zeros.get(name, _ABSENT)
        left = old.get(name, zero)
        right = new.get(name, zero)
        if left == right:
            continue
        if name in layout.structs and type(left) is dict and type(right) is dict:
            before[name], after[name] = differing(left, right, layout.structs[name])
            continue
        if left is not _ABSENT:
            before[name] = _filled_field(name, left, layout)
        if right is not _ABSENT:
            after[name] = _filled_field(name, right, layout)
    return before, after


def _filled_field(name: str, value: Any, layout: Layout) -> object:
    if value is None or (not value and name in layout.collections):
        return None
    if name in layout.structs:
        return filled(value, layout.structs[name])
    if name in layout.lists:
        return [filled(item, layout.lists[name]) for item in value]
    if name in layout.maps:
        return {key: filled(item, layout.maps[name]) for key, item in value.items()}
    return value
