"""Pure: lets a stored object keep its errors (upstream's validation ratcheting).

Another Kubernetes release or an earlier kubette may have stored what today's rules refuse. Such an object must take
unrelated updates, and a workload must go on making pods. Upstream has an option for each rule that it has tightened.
Here, the errors themselves are compared.
"""

import re
from collections import Counter

from kubette.apimachinery.field_errors import Errors, FieldError


def added(errors: Errors, stored: Errors) -> Errors:
    """Return the errors of an update that the stored object does not have. An item may move within its list."""
    tolerated = Counter(map(_in_field, stored))
    found = []
    for error in errors:
        key = _in_field(error)
        if tolerated[key]:
            tolerated[key] -= 1
        else:
            found.append(error)
    return found


def not_inherited(errors: Errors, of_owner: Errors) -> Errors:
    """Return the errors of a new object that do not come from its owner's template, whose paths are different."""
    tolerated = set(map(_fault, of_owner))
    return [error for error in errors if _fault(error) not in tolerated]


def _in_field(error: FieldError) -> tuple[object, ...]:
    return re.sub(r"\[\d+\]", "", error.field), *_fault(error)


def _fault(error: FieldError) -> tuple[object, ...]:
    # An error may print a whole struct, in which other fields are free to change.
    value = None if isinstance(error.value, dict) else repr(error.value)
    return error.type, error.detail, value
