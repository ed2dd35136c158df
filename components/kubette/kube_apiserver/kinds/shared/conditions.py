"""Pure: the conditions of newer kinds (`metav1.Condition`)."""

import re

from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds.shared.rules import (
    QUALIFIED_NAME,
    Rule,
    at_least,
    bytes_at_most,
    holds,
    required,
    struct,
    word,
)

_REASON = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_NO_REASON = names.regex_error(
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric "
    "characters or '_,:', and must end with an alphanumeric character or '_'",
    _REASON,
    *("my_name", "MY_NAME", "MyName", "ReasonA,ReasonB", "ReasonA:ReasonB"),
)
_CONDITION = struct(
    type=QUALIFIED_NAME,
    status=word("False", "True", "Unknown"),
    observedGeneration=at_least(0, "must be greater than or equal to zero"),
    lastTransitionTime=required(),
    reason=required(holds(re.compile(_REASON).fullmatch, _NO_REASON), bytes_at_most(1024)),
    message=bytes_at_most(32 * 1024),
)


def _conditions(found: list[k8s.Condition] | None, path: str) -> Errors:
    errors: Errors = []
    seen = set()
    for index, one in enumerate(found or ()):
        where = child(path, index)
        kind = one.get("type", "")
        if kind in seen:
            errors.append(field_errors.duplicate(child(where, "type"), kind))
        seen.add(kind)
        errors += _CONDITION(one, where)
    return errors


CONDITIONS: Rule = _conditions
