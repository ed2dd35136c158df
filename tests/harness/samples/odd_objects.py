"""Objects with something odd in one place, made from the schemas: what bad templates, old clients and slips of the pen
send.
"""

import random
from typing import Any

from kubette.apimachinery.schema import Schema
from kubette.apimachinery.validation import copy

Path = tuple[str | int, ...]

_DEPTH_MAX = 12
# Values of no type in particular. Whatever stands in a field's place, one of them is of the wrong type.
_ANYTHING: tuple[Any, ...] = (
    *(None, "", "x", "-", "a/b/c", "1", "\0", "é", "x" * 300, True, False, 0, 1, -1, 65536, 2**31, 2**63, 1.5, 1e300),
    *([], [None], [[]], [{}], ["x", "x"], [1], {}, {"x": None}, {"": ""}, {"x": {}}, {"x": [None]}, {"a b": "c"}),
)
_BY_TYPE: dict[str, tuple[Any, ...]] = {
    "string": (
        "",
        "x",
        "Web_1",
        "a.b/c",
        "1",
        "::1",
        "10.0.0.0/8",
        "*",
        "25%",
        "-1",
        "x" * 300,
        "é",
        "2026-01-01T00:00:00Z",
        "http://x",
        "\n",
    ),
    "integer": (0, 1, -1, 65536, 2**31 - 1, -(2**31)),
    "number": (0, 1.5, -1),
    "boolean": (True, False),
    "quantity": ("0", "1", "-1", "1.5", "1n", "100E", "1e400", "0.0000000001", 2, 0.5, "1Ki"),
    "int-or-string": (0, 1, -1, "25%", "101%", "x", "", "-1", "1.5%"),
    "time": ("2026-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "2026-01-01T00:00:00+14:00"),
    "micro-time": ("2026-01-01T00:00:00.000000Z", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999-12:00"),
}


def least(schema: Schema, depth: int = 0) -> Any:
    """The smallest value that has every required field."""
    match schema.type:
        case "object":
            return (
                {name: least(schema.properties[name], depth + 1) for name in sorted(schema.required)}
                if depth < _DEPTH_MAX
                else {}
            )
        case "array":
            return []
        case "map" | "any-object":
            return {}
        case "integer" | "number":
            return 1
        case "boolean":
            return True
        case "quantity":
            return "1"
        case "time" | "micro-time":
            return "2026-01-01T00:00:00Z"
    return "a"


def odd_value(rng: random.Random, schema: Schema) -> Any:
    """Mostly of the field's type, and odd."""
    if rng.random() < 0.4:
        return copy(rng.choice(_ANYTHING))
    if schema.type in _BY_TYPE:
        return rng.choice(_BY_TYPE[schema.type])
    below = schema.items
    if schema.type == "array" and below is not None:
        one = least(below)
        return rng.choice([[], [one], [one, copy(one)], [None], [odd_value(rng, below)], [one, None]])
    if schema.type == "map" and below is not None:
        name = rng.choice(["a", "", "A b", "x/y/z", "cpu", "kubernetes.io/x"])
        return {name: rng.choice([None, least(below), odd_value(rng, below)])}
    if schema.type == "object":
        return rng.choice([{}, least(schema), None, dict.fromkeys(schema.properties)])
    return copy(rng.choice(_ANYTHING))


def odd(rng: random.Random, obj: dict[str, Any], schema: Schema) -> tuple[dict[str, Any], Path]:
    """`obj` with one odd value somewhere, and where.

    What is missing on the way there is made as small as the schema allows.
    """
    changed = copy(obj)
    at: Any = changed
    path: list[str | int] = []
    while True:
        name: str | int
        if schema.type == "object" and schema.properties:
            present = [one for one in schema.properties if one in at]
            name = rng.choice(present if present and rng.random() < 0.5 else sorted(schema.properties))
            below = schema.properties[name]
        elif schema.type == "array" and schema.items is not None:
            below = schema.items
            if not at:
                at.append(least(below))
            name = rng.randrange(len(at))
        else:
            name, below = "a", schema.items or Schema()
        path.append(name)
        found = at[name] if isinstance(name, int) else at.get(name)
        is_leaf = below.type not in ("object", "array", "map") or len(path) >= _DEPTH_MAX
        if is_leaf or rng.random() < 0.15:
            at[name] = odd_value(rng, below)
            return changed, tuple(path)
        if not isinstance(found, list if below.type == "array" else dict):
            found = at[name] = least(below)
        at, schema = found, below


def json_patch(rng: random.Random, changed: dict[str, Any], path: Path) -> list[dict[str, Any]]:
    """The same change as operations of RFC 6902."""
    value: Any = changed
    for name in path:
        value = value[name]
    pointer = "".join("/" + str(name).replace("~", "~0").replace("/", "~1") for name in path)
    return [{"op": rng.choice(["add", "replace", "test"]), "path": pointer, "value": value}]
