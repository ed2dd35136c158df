"""Pure: one thing wrong with one field, in upstream's words (apimachinery's `field.Error`).

Strategies return lists of these; `status.invalid` turns a list into the 422 that kubectl prints.
"""

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from kubette.apimachinery import go_values
from kubette.stdx import go_escapes
from kubette.stdx.go_quoting import quoted

_Value = TypeVar("_Value")

# The Type column is what a reader sees, the reason what a program sees (metav1.CauseType).
_REASONS = {
    "Not found": "FieldValueNotFound",
    "Required value": "FieldValueRequired",
    "Duplicate value": "FieldValueDuplicate",
    "Invalid value": "FieldValueInvalid",
    "Unsupported value": "FieldValueNotSupported",
    "Forbidden": "FieldValueForbidden",
    "Too long": "FieldValueTooLong",
    "Too many": "FieldValueTooMany",
    "Too short": "FieldValueTooShort",
    "Too few": "FieldValueTooFew",
    "Internal error": "InternalError",
}
_VALUE_OMITTED = frozenset({"Required value", "Forbidden", "Too long", "Too short", "Internal error"})

IMMUTABLE = "field is immutable"
# A placeholder for a value that should not be printed.
OMITTED = object()


class Struct(dict[str, Any]):
    """A Go struct without a JSON form of its own. It is printed with Go's field names, in their declared order."""

    def text(self, indent: int | None = None) -> str:
        return go_escapes.marshal(self, indent)


def show(value: object) -> str:
    """Format a value as upstream does in an error: a string in quotes, and anything else as JSON."""
    if isinstance(value, str):
        return quoted(value)
    if isinstance(value, Struct):
        return value.text()
    if isinstance(value, float):
        return str(int(value)) if value.is_integer() and abs(value) < 2**63 else go_values.text(value)
    return go_escapes.marshal(_ordered(value))


def _ordered(value: object) -> object:
    """Sort keys by name, except that a selector's `matchLabels` comes first, as in upstream's struct."""
    if isinstance(value, dict) and not isinstance(value, Struct):
        return {
            name: _ordered(value[name])
            for name in sorted(value, key=lambda name: "match" if name == "matchLabels" else str(name))
        }
    return [_ordered(one) for one in value] if isinstance(value, list) else value


@dataclass(frozen=True, slots=True)
class FieldError:
    """One fault in one field. It reads `field: type: value: detail`."""

    type: str
    field: str
    value: Any = None
    detail: str = ""

    @property
    def reason(self) -> str:
        """Return the machine-readable cause."""
        return _REASONS[self.type]

    def body(self) -> str:
        """Return the message without the field, as in `Status.details.causes[].message`."""
        text = self.type if self.type in _VALUE_OMITTED or self.value is OMITTED else f"{self.type}: {show(self.value)}"
        return f"{text}: {self.detail}" if self.detail else text

    def __str__(self) -> str:
        return f"{self.field}: {self.body()}"

    def cause(self) -> dict[str, str]:
        """Return the entry of `Status.details.causes`."""
        return {"reason": self.reason, "message": self.body(), "field": self.field}


Errors = list[FieldError]


def required(field: str, detail: str = "") -> FieldError:
    return FieldError("Required value", field, None, detail)


def invalid(field: str, value: object, detail: str) -> FieldError:
    return FieldError("Invalid value", field, value, detail)


def malformed(field: str, value: _Value, check: Callable[[_Value], list[str]]) -> Errors:
    """Return one error for each problem that a check of `apimachinery.names` finds in the value."""
    problems = check(value)
    return [invalid(field, value, problem) for problem in problems] if problems else []


def duplicate(field: str, value: object) -> FieldError:
    return FieldError("Duplicate value", field, value)


def not_found(field: str, value: object) -> FieldError:
    return FieldError("Not found", field, value)


def forbidden(field: str, detail: str) -> FieldError:
    return FieldError("Forbidden", field, None, detail)


def not_supported(field: str, value: object, supported: Iterable[str]) -> FieldError:
    names = ", ".join(json.dumps(one) for one in supported)
    return FieldError("Unsupported value", field, value, f"supported values: {names}" if names else "")


def too_long(field: str, limit_bytes: int) -> FieldError:
    return FieldError(
        "Too long", field, None, f"may not be more than {limit_bytes} {'byte' if limit_bytes == 1 else 'bytes'}"
    )


def too_many(field: str, actual: int, limit: int) -> FieldError:
    return FieldError("Too many", field, actual, f"must have at most {limit} {'item' if limit == 1 else 'items'}")


def too_short(field: str, least: int) -> FieldError:
    return FieldError(
        "Too short", field, None, f"must be at least {least} {'character' if least == 1 else 'characters'}"
    )


def too_few(field: str, actual: int, least: int) -> FieldError:
    return FieldError("Too few", field, actual, f"must have at least {least} {'item' if least == 1 else 'items'}")


def joined(errors: Iterable[object]) -> str:
    """Join errors as upstream does: one stands alone, and several are listed in brackets."""
    texts = list(map(str, errors))
    return texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"


def child(path: str, name: str | int) -> str:
    """Return the path of a field or list item below `path` (`spec`, `containers`, 0 → `spec.containers[0]`)."""
    if isinstance(name, int):
        return f"{path}[{name}]"
    return f"{path}.{name}" if path else name


def key(path: str, name: str) -> str:
    """Return the path of a map entry: `metadata.labels[app]`."""
    return f"{path}[{name}]"


def one_of_union(path: str, given: Sequence[str], members: Sequence[str]) -> Errors:
    """Return the error of a union, unless exactly one of its members is given."""
    listed = ", ".join(f"`{name}`" for name in members)
    if not given:
        return [invalid(path, "", f"must specify one of: {listed}")]
    several = invalid(path, f"{{{', '.join(given)}}}", f"must specify exactly one of: {listed}")
    return [several] if len(given) > 1 else []
