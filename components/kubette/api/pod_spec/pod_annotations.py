"""Pure: validates the annotations that have a meaning for pods (upstream's `ValidatePodSpecificAnnotations`).

Each function takes the annotations and the spec of a pod or a template.
"""

import re

from kubette.api import mirror_pod
from kubette.api.pod_spec import app_armor, release_rules, scheduling_validation, volume_sources
from kubette.api.validation import embedded_json
from kubette.api.validation.field_checks import INT32_MAX
from kubette.api.validation.walk import Field
from kubette.apimachinery.field_errors import Errors

_DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_TOLERATIONS = "scheduler.alpha.kubernetes.io/tolerations"
_TOLERATION = {"key": str, "operator": str, "value": str, "effect": str, "tolerationSeconds": int}
_POD_SECCOMP = "seccomp.security.alpha.kubernetes.io/pod"
_CONTAINER_SECCOMP = "container.seccomp.security.alpha.kubernetes.io/"
_SECCOMP_TYPES = {"runtime/default": "RuntimeDefault", "docker/default": "RuntimeDefault", "unconfined": "Unconfined"}
_LOCAL = "localhost/"


def validate(annotations: Field, spec: Field) -> Errors:
    if not annotations:
        return []
    errors: Errors = []
    mirror = annotations.entry(mirror_pod.MIRROR_ANNOTATION)
    if mirror.is_set and not spec["nodeName"]:
        errors += mirror.invalid("must set spec.nodeName if mirror pod annotation is set")
    if annotations[_TOLERATIONS]:
        errors += _tolerations(annotations)
    cost = annotations.entry(_DELETION_COST)
    if cost.is_set and not _is_cost(cost.value):
        errors += cost.invalid("must be a 32bit integer")
    for name in annotations.value:
        if name == _POD_SECCOMP or name.startswith(_CONTAINER_SECCOMP):
            errors += _seccomp_profile(annotations[name])
    return errors + app_armor.formats(annotations.value, spec.otherwise({}).value, annotations.path)


def contradictions(annotations: Field, spec: Field) -> Errors:
    """Check that the annotations for profiles agree with the fields that have replaced them."""
    if not annotations:
        return []
    errors: Errors = []
    for name, profile in seccomp_profiles(annotations, spec).items():
        errors += _same_seccomp_profile(annotations.value[name], profile)
    return errors + app_armor.contradictions(annotations.value, spec.otherwise({}).value, spec.path)


def seccomp_profiles(annotations: Field, spec: Field) -> dict[str, Field]:
    """Return the field that corresponds to each seccomp annotation, whether it is set or not."""
    holders = {_POD_SECCOMP: spec}
    holders |= {f"{_CONTAINER_SECCOMP}{one['name'].value}": one for one in release_rules.containers(spec)}
    return {
        name: one["securityContext"]["seccompProfile"] for name, one in holders.items() if name in annotations.value
    }


def _is_cost(text: str) -> bool:
    """Return whether the text is a 32-bit number without a plus sign. Only a negative one may have leading zeros."""
    if negative := re.fullmatch("-0*([0-9]{1,10})", text):
        return int(negative[1]) <= INT32_MAX + 1
    return bool(re.fullmatch("0|[1-9][0-9]{0,9}", text)) and int(text) <= INT32_MAX


def _tolerations(annotations: Field) -> Errors:
    written = annotations[_TOLERATIONS]
    try:
        found = embedded_json.decode(written.value, [_TOLERATION], "[]core.Toleration")
    except ValueError as error:
        return annotations.showing(_TOLERATIONS).invalid(str(error))
    return scheduling_validation.tolerations(found, written.path)


def _seccomp_profile(written: Field) -> Errors:
    if written.value.startswith(_LOCAL):
        return volume_sources.descending_path(written.value.removeprefix(_LOCAL), written.path)
    return [] if written.value in _SECCOMP_TYPES else written.invalid("must be a valid seccomp profile")


def _same_seccomp_profile(written: str, profile: Field) -> Errors:
    if profile["type"].value not in ("Localhost", *_SECCOMP_TYPES.values()):
        return []
    kind = "Localhost" if written.startswith(_LOCAL) else _SECCOMP_TYPES.get(written)
    if kind != profile["type"].value:
        return profile["type"].forbidden("seccomp type in annotation and field must match")
    if kind == "Localhost" and written.removeprefix(_LOCAL) != profile["localhostProfile"].value:
        return profile["localhostProfile"].forbidden("seccomp profile in annotation and field must match")
    return []
