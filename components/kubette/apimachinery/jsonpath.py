r"""Pure: JSONPath templates as in kubectl and kubeadm (client-go's util/jsonpath): text with expressions in braces.

`{range .items[*]}{.metadata.name}{"\n"}{end}`, `{.status.conditions[?(@.type=="Ready")].status}`, `{.data.a\.b}`,
`{..name}`. A field that is not there is empty. `jsonpath_syntax` reads the templates, and this module evaluates them.
"""

import json
import operator
from collections.abc import Iterator, Sequence
from typing import Any

from kubette.apimachinery import go_values, jsonpath_syntax
from kubette.apimachinery.jsonpath_syntax import (
    Constant,
    Descent,
    Field,
    Filter,
    JsonPathError,
    Path,
    Slice,
    Step,
    Union,
    Wildcard,
    Word,
)
from kubette.stdx import go_escapes

Values = list[Any]

_OPERATORS = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def render(template: str, document: object) -> str:
    """Render a template with the document. Raises JsonPathError."""
    return "".join(" ".join(map(shown, values)) for values in _results(template, document))


def find(template: str, document: object) -> Values:
    """Return the texts of a template and the values that its expressions find, in order. Raises JsonPathError."""
    return [value for values in _results(template, document) for value in values]


def look_up(path: str, here: object, root: object) -> Values:
    """Return the values at a path. A path that begins with `$` starts at `root`, and any other at `here`."""
    return follow(jsonpath_syntax.parse_path(path), [root if path.startswith("$") else here])


def shown(value: object) -> str:
    """Return the text that a template prints for a value."""
    if value is None or isinstance(value, dict | list):
        return go_escapes.escaped(json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=True))
    return go_values.text(value)


def _results(template: str, document: object) -> list[Values]:
    try:
        return _fill(jsonpath_syntax.parse(template), 0, document, is_in_range=False)[0]
    except RecursionError:
        raise JsonPathError("the template is nested too deeply") from None


def _fill(paths: Sequence[Path], at: int, here: object, *, is_in_range: bool) -> tuple[list[Values], int]:
    """Follow the paths from `at` until they run out or reach their `end`. Return the results and the next position."""
    results: list[Values] = []
    while at < len(paths):
        path = paths[at]
        at += 1
        if path == (Word("end"),):
            if not is_in_range:
                raise JsonPathError("not in range, nothing to end")
            break
        if path[:1] != (Word("range"),):
            results.append(follow(path, [here]))
            continue
        for item in follow(path[1:], [here]):
            results += _fill(paths, at, item, is_in_range=True)[0]
        # A range without items must find its end too.
        _, at = _fill(paths, at, None, is_in_range=True)
    return results, at


def follow(path: Path, values: Values) -> Values:
    """Return what a path finds in each of the values. Raises JsonPathError."""
    for step in path:
        values = _take(step, values)
    return values


def _take(step: Step, values: Values) -> Values:
    match step:
        case Field(name):
            return [value[name] for value in values if isinstance(value, dict) and name in value]
        case Wildcard():
            return [child for value in values for child in _children(value)]
        case Descent():
            return [parent for value in values for parent in _parents(value)]
        case Slice():
            return _sliced(step, values)
        case Union(paths):
            return [found for path in paths for found in follow(path, values)]
        case Filter():
            return [item for value in values for item in _filtered(step, value)]
        case Constant(str(text)):
            return [text]
        case Constant(constant):
            return [constant] * len(values)
        case Word(name):
            raise JsonPathError(f"unrecognized identifier {name}")


def _children(value: object) -> Values:
    match value:
        case dict():
            return list(value.values())
        case list():
            return value
        case str():
            # Go walks through the bytes of a string.
            return list(value.encode(errors="replace"))
    return []


def _parents(value: object) -> Iterator[object]:
    """Yield the value and everything below it, except the values without children."""
    children = _children(value)
    if children:
        yield value
    for child in children:
        yield from _parents(child)


def _sliced(step: Slice, values: Values) -> Values:
    found: Values = []
    for value in values:
        if value is None:
            continue
        if not isinstance(value, list):
            raise JsonPathError(f"{go_values.TYPES[type(value)]} is not array or slice")
        start, end = _bounds(step, len(value))
        # client-go gives up at the first empty slice, and skips the lists after it.
        if start == end:
            break
        if step.stride <= 0:
            raise JsonPathError("step must be > 0")
        found += value[start : end : step.stride]
    return found


def _bounds(step: Slice, length: int) -> tuple[int, int]:
    """Return the start and the end of a slice. Unlike Python's, a slice must lie within its list."""
    start = step.start
    end = length if step.end is None else step.end
    if start < 0:
        start += length
    if end < 0:
        end += length
    if start == end:
        return start, end
    if not 0 <= start < length:
        raise JsonPathError(f"array index out of bounds: index {start}, length {length}")
    if not 0 <= end <= length:
        raise JsonPathError(f"array index out of bounds: index {end - 1}, length {length}")
    if start > end:
        raise JsonPathError(f"starting index {start} is greater than ending index {end}")
    return start, end


def _filtered(step: Filter, value: object) -> Values:
    if not isinstance(value, list):
        raise JsonPathError(f"{go_values.text(value)} is not array or slice and cannot be filtered")
    return [item for item in value if _holds(step, item)]


def _holds(step: Filter, item: object) -> bool:
    if not step.operator:
        return _exists(step.left, item)
    sides = []
    for path in (step.left, step.right):
        found = follow(path, [item])
        if not found:
            return False
        if len(found) > 1:
            raise JsonPathError("can only compare one element at a time")
        sides += found
    return _compare(sides[0], step.operator, sides[1])


def _exists(path: Path, item: object) -> bool:
    try:
        return bool(follow(path, [item]))
    except JsonPathError:
        # client-go ignores the error, and counts the values that the failed step was given.
        return True


def _compare(left: Any, name: str, right: Any) -> bool:
    if name not in _OPERATORS:
        raise JsonPathError(f"unrecognized filter operator {name}")
    if not all(isinstance(side, str | int | float) for side in (left, right)):
        raise JsonPathError("invalid type for comparison")
    if type(left) is not type(right):
        raise JsonPathError("incompatible types for comparison")
    if isinstance(left, bool) and name not in ("==", "!="):
        raise JsonPathError("invalid type for comparison")
    return bool(_OPERATORS[name](left, right))
