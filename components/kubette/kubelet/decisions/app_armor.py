"""Pure: which AppArmor profile a container asks for, by its fields or by the deprecated annotation."""

from kubette.apimachinery import k8s
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

_ANNOTATION = "container.apparmor.security.beta.kubernetes.io/"
_TYPES = {"runtime/default": "RuntimeDefault", "unconfined": "Unconfined"}


def profile_of(pod: k8s.Pod, container: k8s.Container) -> k8s.AppArmorProfile | None:
    """Return the AppArmor profile from the container's field, or else its annotation, or else the pod's field."""
    if own := get_in(container, "securityContext", "appArmorProfile"):
        return own
    annotated = pod_spec.annotations(pod).get(_ANNOTATION + container["name"], "")
    if annotated in _TYPES:
        return {"type": _TYPES[annotated]}
    if annotated.startswith("localhost/"):
        return {"type": "Localhost", "localhostProfile": annotated.removeprefix("localhost/")}
    return _profile_of_pod(pod)


def is_required(pod: k8s.Pod) -> bool:
    profiles = [profile_of(pod, container) for container in pod_spec.all_containers(pod)]
    return any(profile and profile.get("type") != "Unconfined" for profile in [_profile_of_pod(pod), *profiles])


def _profile_of_pod(pod: k8s.Pod) -> k8s.AppArmorProfile | None:
    return get_in(pod["spec"], "securityContext", "appArmorProfile")
