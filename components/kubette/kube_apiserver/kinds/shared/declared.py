"""Pure: reports errors as upstream's declarative validation does.

Upstream is moving its rules from Go code into tags on its types. A tag refuses what its hand-written twin refuses, but
in standard words, and after all hand-written errors. So the strategies check each rule once, for all releases, and this
module rewords and moves the errors of the fields that `declared.txt` lists.
"""

import functools
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from importlib import resources

from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, go_structs, meta, names
from kubette.apimachinery.field_errors import IMMUTABLE, Errors, FieldError
from kubette.apimachinery.validation import copy

# A check gets an error and its object. It returns the errors that its tag reports instead, or none if that is not its
# twin.
_Check = Callable[[FieldError, Field], Errors]

_INVALID = "Invalid value"
_SUBSCRIPT = re.compile(r"\[([^\]]*)\]")
_ATTRIBUTE_VALUES = ("int", "bool", "string", "version", "ints", "bools", "strings", "versions")


@dataclass(frozen=True, slots=True)
class _Line:
    path: str
    pattern: re.Pattern[str]
    checks: tuple[str, ...]


def of_release(errors: Sequence[FieldError], obj: Mapping[str, object], struct: str, minor: int) -> Errors:
    """Return the errors of an object as that release reports them. `struct` names its kind, as `core.Pod` does."""
    lines = _lines(struct, minor)
    # A tag that finds a field changed or too long does not look into it.
    stops = [error for error in errors if _is_stop(error) and _by_tags(error, obj, lines)]
    by_hand: Errors = []
    by_tags: list[tuple[list[int], Errors]] = []
    for error in errors:
        found = _by_tags(error, obj, lines)
        if found is None:
            by_hand.append(error)
            continue
        line, check, instead = found
        is_hidden = any(_hides(stop, error) for stop in stops)
        if not is_hidden:
            by_tags.append((_position(error, line, check, lines), instead))
        if ("twin-stays" in line.checks and meta.resource_version(obj)) or (is_hidden and "no-twin" not in line.checks):
            by_hand.append(error)
    for _, instead in sorted(by_tags, key=lambda pair: pair[0]):
        by_hand += instead
    return by_hand


@functools.cache
def _lines(struct: str, minor: int) -> tuple[_Line, ...]:
    found: dict[str, _Line] = {}
    applies = False
    for text in resources.files(__package__).joinpath("declared.txt").read_text().splitlines():
        if text.startswith("["):
            applies = not {"*", struct or "custom"}.isdisjoint(text.strip("[]").split())
        elif applies and text:
            path, since, *checks = text.split()
            if minor >= int(since):
                pattern = re.escape(path).replace(r"\*", ".*").replace(r"\[\]", _SUBSCRIPT.pattern)
                found[path] = _Line(path, re.compile(pattern), tuple(checks))
    return tuple(found.values())


def _by_tags(error: FieldError, obj: Mapping[str, object], lines: Sequence[_Line]) -> tuple[_Line, int, Errors] | None:
    """Return the line that covers an error, the number of its check, and what that check reports."""
    for line in lines:
        if line.pattern.fullmatch(error.field):
            for number, name in enumerate(line.checks):
                if instead := _CHECKS[name](error, Field(obj)):
                    return line, number, instead
    return None


def _is_stop(error: FieldError) -> bool:
    return error.detail == IMMUTABLE or error.type == "Too many"


def _hides(stop: FieldError, error: FieldError) -> bool:
    if error.field == stop.field:
        return not _is_stop(error) and error.type != "Required value"
    return error.field.startswith((f"{stop.field}.", f"{stop.field}["))


def _position(error: FieldError, line: _Line, check: int, lines: Sequence[_Line]) -> list[int]:
    """Return the place of an error in a walk over the object: for each level of lists, the field and the index."""
    match = line.pattern.fullmatch(error.field)
    assert match is not None, (error, line)
    # Duplicates are found before the items are looked into.
    subscripts = [*match.groups()[:-1], "-1"] if error.type == "Duplicate value" else match.groups()
    position: list[int] = []
    parts = line.path.split("[]")
    for level, subscript in enumerate([*subscripts, ""], 1):
        beginning = "[]".join(parts[:level])
        position.append(next(rank for rank, one in enumerate(lines) if one.path.startswith(beginning)))
        position.append(int(subscript) if re.fullmatch("-?[0-9]{1,9}", subscript) else 0)
    return [*position, check]


def _at(obj: Field, path: str) -> object:
    """Return the value at a path without keys of maps."""
    for name, index in re.findall(r"(\w+)|\[(\d+)\]", path):
        obj = obj[name or int(index)]
    return obj.value


def _moved(*types: str) -> _Check:
    return lambda error, _: [error] if error.type in types and error.detail != IMMUTABLE else []


def _reworded(of_type: str, detail: str) -> _Check:
    return lambda error, obj: [replace(one, detail=detail) for one in _moved(of_type)(error, obj)]


def _unchanging(detail: str) -> _Check:
    return lambda error, _: [field_errors.invalid(error.field, None, detail)] if error.detail == IMMUTABLE else []


def _minimum(error: FieldError, _: Field) -> Errors:
    detail = error.detail.replace("zero", "0")
    return [replace(error, detail=detail)] if re.fullmatch(r"must be greater than or equal to \d+", detail) else []


def _unique(error: FieldError, obj: Field) -> Errors:
    """The tag prints the whole item as it was sent. A copy is not taken for a part of the object's Go struct."""
    if error.type != "Duplicate value":
        return []
    item = copy(_at(obj, error.field))
    is_condition = re.search(r"\.conditions\[\d+\]$", error.field) and isinstance(item, dict)
    return [replace(error, value=go_structs.printed(item, "meta.Condition") if is_condition else item)]


def in_bytes(error: FieldError) -> FieldError:
    """Word the limit on a name's length as the tags do."""
    return replace(error, detail=re.sub(r"(no more than \d+) characters$", r"\1 bytes", error.detail))


def _format(error: FieldError, obj: Field) -> Errors:
    return _moved(_INVALID)(in_bytes(error), obj)


def _driver(error: FieldError, obj: Field) -> Errors:
    detail = error.detail.replace("a lowercase RFC", "an RFC").replace("lower case ", "")
    return _format(replace(error, detail=detail.replace("'example.com'", "'Example.com'")), obj)


def _attribute(error: FieldError, obj: Field) -> Errors:
    detail = error.detail.replace("the domain must", "prefix must").replace("the name must", "name must")
    if "RFC 1123" in detail or "no more than" in detail:
        detail = f"prefix: {detail}"
    return _format(replace(error, detail=detail), obj)


def _pool(error: FieldError, obj: Field) -> Errors:
    """The twin blames a segment without saying which."""
    if error.type != _INVALID:
        return []
    name = str(_at(obj, error.field))
    segment = f"segment {name.split('/').index(error.value)}"
    if not error.value:
        return [field_errors.invalid(error.field, name, f"{segment}: must not be empty")]
    return _format(replace(error, detail=f"{segment}: {error.detail}"), obj)


def _extended_resource(error: FieldError, _: Field) -> Errors:
    name = error.value
    problems = []
    if "/" not in name:
        problems.append("a name must be a domain-prefixed path, such as 'example.com/my-prop'")
    elif "kubernetes.io/" in name:
        problems.append('must not have "kubernetes.io/" domain')
    if name.startswith("requests."):
        problems.append('must not have "requests." prefix')
    return [replace(error, detail=text) for text in problems + names.qualified_name(f"requests.{name}")]


def _one_value(error: FieldError, _: Field) -> Errors:
    if error.detail != "exactly one value must be specified":
        return []
    return field_errors.one_of_union(
        error.field, [name for name in _ATTRIBUTE_VALUES if name in error.value], _ATTRIBUTE_VALUES
    )


def _one_decision(error: FieldError, _: Field) -> Errors:
    if "mutually exclusive" not in error.detail:
        return []
    decisions = [f'conditions[{{"type": "{name}"}}]' for name in ("Approved", "Denied")]
    listed = ", ".join(f"`{one}`" for one in decisions)
    return [field_errors.invalid(error.field, f"{{{', '.join(decisions)}}}", f"must specify at most one of: {listed}")]


_CHECKS: dict[str, _Check] = {
    "attribute": _attribute,
    "characters": lambda error, obj: _reworded("Too long", error.detail.replace("bytes", "characters"))(error, obj),
    "driver": _driver,
    "enum": _moved("Unsupported value"),
    "extended-resource": _extended_resource,
    "forbidden": _reworded("Forbidden", ""),
    "format": _format,
    "immutable": _unchanging(IMMUTABLE),
    "invalid": _moved(_INVALID),
    "minimum": _minimum,
    # Upstream has deleted the hand-written rules, so nothing reports what the tags do not look at.
    "no-twin": _moved(),
    "one-decision": _one_decision,
    "one-value": _one_value,
    "pool": _pool,
    "required": _reworded("Required value", ""),
    "size": _moved("Too many", "Too long"),
    # An update of these kinds also gets the hand-written checks that all kinds share.
    "twin-stays": _moved(),
    "unique": _unique,
    "unmodifiable": _unchanging("field cannot be modified once set"),
    "unworded-forbidden": _moved("Forbidden"),
    "unworded-immutable": lambda error, _: [error] if error.detail == IMMUTABLE else [],
    "uuid": _reworded(_INVALID, "must be a lowercase UUID in 8-4-4-4-12 format"),
    "with-max-failed-indexes": lambda error, obj: (
        _reworded("Required value", "must be set when maxFailedIndexes is set")(error, obj)
        if "maxFailedIndexes" in error.detail
        else []
    ),
}
