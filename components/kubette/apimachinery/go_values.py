"""Pure: JSON values as Go's programs name and print them in their error messages."""

import decimal
import json
from collections.abc import Iterable
from typing import Any

from kubette.stdx.go_quoting import quoted

# The Go type of each value after decoding into an `interface {}`.
TYPES: dict[type, str] = {
    str: "string",
    bool: "bool",
    int: "int64",
    float: "float64",
    list: "[]interface {}",
    dict: "map[string]interface {}",
    type(None): "<nil>",
}


def quoted_list(values: Iterable[str]) -> str:
    """Format strings like Go's `%q`, as in `["get" "list"]`."""
    return f"[{' '.join(map(quoted, values))}]"


def kind(value: Any) -> str:
    """Return what encoding/json calls the value: `cannot unmarshal string into …`."""
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, str):
        return "string"
    if isinstance(value, int | float):
        return "number"
    return "null" if value is None else "array" if isinstance(value, list) else "object"


def mismatch(value: Any, field: str, go_type: str) -> str:
    """Return the error of encoding/json for a struct's field whose value has the wrong type."""
    return f"json: cannot unmarshal {kind(value)} into Go struct field {field} of type {go_type}"


def text(value: Any) -> str:
    """Format a value like Go's `%v`, as in `map[name:web ports:[80]]`."""
    match value:
        case None:
            return "<nil>"
        case bool():
            return "true" if value else "false"
        case float():
            exact = decimal.Decimal(repr(value)).normalize()
            power = exact.adjusted()
            return f"{exact:f}" if -4 <= power < 6 else f"{exact.scaleb(-power):f}e{power:+03d}"
        case dict():
            return "map[" + " ".join(f"{name}:{text(value[name])}" for name in sorted(value)) + "]"
        case list():
            return "[" + " ".join(map(text, value)) + "]"
    return str(value)


def syntax(value: Any) -> str:
    """Format a value like Go's `%#v`, as in `map[string]interface {}{"name":"web"}`."""
    match value:
        case None:
            return "interface {}(nil)"
        case bool():
            return "true" if value else "false"
        case dict():
            return (
                "map[string]interface {}{"
                + ", ".join(f"{json.dumps(name)}:{syntax(value[name])}" for name in sorted(value))
                + "}"
            )
        case list():
            return "[]interface {}{" + ", ".join(map(syntax, value)) + "}"
    return json.dumps(value, ensure_ascii=False)
