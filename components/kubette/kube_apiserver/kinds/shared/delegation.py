"""Pure: the annotations by which a controller hands a workload's scheduling to a Workload object.

They are checked even while the features that read them are off.
"""

from collections.abc import Mapping

from kubette.api.changes import Change
from kubette.api.validation.walk import Field
from kubette.apimachinery import meta
from kubette.apimachinery.field_errors import IMMUTABLE, Errors

_CHECKED = Change(38)
_PAIR = ("scheduling.k8s.io/workload-name", "scheduling.k8s.io/group-template-name")
_PARENT = "scheduling.k8s.io/parent-compositepodgroup"


def incomplete(holder: Field, minor: int) -> Errors:
    """Refuse one of the two annotations without the other. `holder` is an object or a template."""
    annotations = holder["metadata"]["annotations"]
    if not _CHECKED.is_in(minor) or not annotations.has_any(*_PAIR):
        return []
    why = f"must be set to a non-empty value when {' or '.join(_PAIR)} is set"
    missing = [annotations.entry(key) for key in _PAIR if not annotations.entry(key)]
    return [error for entry in missing for error in entry.required(why)]


def changed(obj: Mapping[str, object], old: Mapping[str, object], minor: int, *, has_parent: bool = False) -> Errors:
    """Refuse a change of the annotations. Only a Job names a parent."""
    if not _CHECKED.is_in(minor):
        return []
    annotations = Field(obj)["metadata"]["annotations"]
    errors: Errors = []
    for key in (*_PAIR, _PARENT) if has_parent else _PAIR:
        if annotations.entry(key).value != meta.annotations(old).get(key):
            errors += annotations.entry(key).otherwise("").invalid(IMMUTABLE)
    return errors
