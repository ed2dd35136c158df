"""Pure: the conditions of newer kinds (`metav1.Condition`)."""

import re

from kubette.apimachinery import names
from kubette.kube_apiserver.kinds.shared.rules import QUALIFIED_NAME, at_least, bytes_at_most, each, holds, required, struct, unique, word

_REASON = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_NO_REASON = names.regex_error(
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric characters or '_,:', "
    "and must end with an alphanumeric character or '_'",
    _REASON,
    *("my_name", "MY_NAME", "MyName", "ReasonA,ReasonB", "ReasonA:ReasonB"),
)
CONDITIONS = each(
    struct(
        type=QUALIFIED_NAME,
        status=word("False", "True", "Unknown"),
        observedGeneration=at_least(0, "must be greater than or equal to zero"),
        lastTransitionTime=required(),
        reason=required(holds(re.compile(_REASON).fullmatch, _NO_REASON), bytes_at_most(1024)),
        message=bytes_at_most(32 * 1024),
    ),
    unique("type"),
)
