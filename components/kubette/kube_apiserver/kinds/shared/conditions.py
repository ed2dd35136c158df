"""Pure: the conditions of newer kinds (`metav1.Condition`)."""

import re
from functools import partial

from kubette.api.changes import Change
from kubette.api.validation.rules import (
    QUALIFIED_NAME,
    Rule,
    at_least,
    bytes_at_most,
    holds,
    required,
    struct,
    word,
)
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child

_REWORDED = Change(37)
_REASON = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_NO_REASON = names.regex_error(
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric "
    "characters or '_,:', and must end with an alphanumeric character or '_'",
    _REASON,
    *("my_name", "MY_NAME", "MyName", "ReasonA,ReasonB", "ReasonA:ReasonB"),
)
_STATUS = word("False", "True", "Unknown")
_OLDER_HEAD = struct(type=QUALIFIED_NAME, status=_STATUS)
_HEAD = struct(
    type=lambda name, path: QUALIFIED_NAME(name, path) if name else [field_errors.required(path, "is required")],
    status=required(_STATUS),
)
_DETAILS = struct(
    observedGeneration=at_least(0, "must be greater than or equal to zero"),
    lastTransitionTime=required(),
    reason=required(holds(re.compile(_REASON).fullmatch, _NO_REASON), bytes_at_most(1024)),
    message=bytes_at_most(32 * 1024),
)


def condition_list(minor: int) -> Rule:
    """Return the rule for a list of conditions."""
    return partial(_conditions, _REWORDED.is_in(minor))


def _conditions(is_reworded: bool, found: list[k8s.Condition] | None, path: str) -> Errors:
    errors: Errors = []
    seen = set()
    for index, one in enumerate(found or ()):
        where = child(path, index)
        kind = one.get("type", "")
        if kind in seen:
            errors.append(field_errors.duplicate(where if is_reworded else child(where, "type"), kind))
        seen.add(kind)
        errors += (_HEAD if is_reworded else _OLDER_HEAD)(one, where) + _DETAILS(one, where)
    return errors
