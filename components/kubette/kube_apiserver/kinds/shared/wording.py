"""Pure: rewords errors for older releases. Validation itself uses the newest release's wording."""

import re
from collections.abc import Sequence
from dataclasses import replace

from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds.shared import addresses

# The minor release that brought a wording, the wording, and what was said before.
_CHANGES = (
    (35, r"(must be no more than \d+) bytes", r"\1 characters"),
    (35, '("Equal", "Exists"), "Lt", "Gt"$', r"\1"),
    (37, '^(supported values: )"MountOption", ', r"\1"),
    (36, "^(must be 'NotRequired' when) pod", r"\1"),
    (34, "^when `hostUsers` is false$", "when `pod.Spec.HostUsers` is false"),
    (33, "^(updates to statefulset spec .*)'revisionHistoryLimit', ", r"\1"),
    (35, "^a valid label key must", "a qualified name must"),
    (35, "`configMapKeyRef`, `secretKeyRef` or `fileKeyRef`$", "`configMapKeyRef` or `secretKeyRef`"),
)


def of_release(errors: Sequence[FieldError], minor: int) -> list[FieldError]:
    for since, now, before in _CHANGES:
        if minor < since:
            errors = [replace(error, detail=re.sub(now, before, error.detail)) for error in errors]
    if minor >= addresses.STRICT_SINCE_MINOR:
        errors = [replace(error, detail=addresses.strict_detail(error)) for error in errors]
    return list(errors)
