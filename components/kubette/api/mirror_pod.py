"""Pure: mirror pods and their validation. Guards trust their annotation, so no update may change it."""

from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.field_errors import Errors

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
_PATH = field_errors.key("metadata.annotations", MIRROR_ANNOTATION)


def is_mirror(pod: k8s.Pod) -> bool:
    """Return whether a pod represents a static pod in the API server."""
    return MIRROR_ANNOTATION in meta.annotations(pod)


def validate_update(pod: k8s.Pod, old: k8s.Pod) -> Errors:
    before = meta.annotations(old).get(MIRROR_ANNOTATION)
    if meta.annotations(pod).get(MIRROR_ANNOTATION) == before:
        return []
    change = "add" if before is None else "remove or update"
    return [field_errors.forbidden(_PATH, f"may not {change} mirror pod annotation")]
