"""Pure: the validation of mirror pods. Guards trust their annotation, so no update may change it."""

from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.field_errors import Errors
from kubette.stdx.mappings import get_in

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
_PATH = field_errors.key("metadata.annotations", MIRROR_ANNOTATION)


def validate(pod: k8s.Pod) -> Errors:
    value = meta.annotations(pod).get(MIRROR_ANNOTATION)
    if value is None:
        return []
    errors = []
    if not get_in(pod, "spec", "nodeName"):
        errors.append(field_errors.invalid(_PATH, value, "must set spec.nodeName if mirror pod annotation is set"))
    if get_in(pod, "spec", "resourceClaims"):
        errors.append(field_errors.forbidden("[]", "static pods do not support resource claims"))
    return errors


def validate_update(pod: k8s.Pod, old: k8s.Pod) -> Errors:
    before = meta.annotations(old).get(MIRROR_ANNOTATION)
    if meta.annotations(pod).get(MIRROR_ANNOTATION) == before:
        return []
    change = "add" if before is None else "remove or update"
    return [field_errors.forbidden(_PATH, f"may not {change} mirror pod annotation")]
