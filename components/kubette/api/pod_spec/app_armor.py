"""Pure: handles the AppArmor annotations, which preceded the fields for profiles (upstream's
`applyAppArmorVersionSkew`, `ValidateAppArmorPodAnnotations`).
"""

from kubette.api.pod_spec.container_lists import CONTAINER_LISTS
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import Errors, child, key
from kubette.stdx.mappings import get_in

_PREFIX = "container.apparmor.security.beta.kubernetes.io/"
_LOCAL = "localhost/"
_TYPES = {"unconfined": "Unconfined", "runtime/default": "RuntimeDefault"}
_TEXTS = {kind: text for text, kind in _TYPES.items()}
FIELDS_ALONE_SINCE_MINOR = 34  # Before, the server also wrote each profile into an annotation.


def copy_to_fields(annotations: dict[str, str], spec: k8s.PodSpec) -> None:
    """Copy a new pod's AppArmor annotations to the containers that have no profile of their own."""
    if not any(name.startswith(_PREFIX) for name in annotations) or _is_for_windows(spec):
        return
    for _, container in _containers(spec, ""):
        profile = _profile(annotations.get(_PREFIX + str(container.get("name")), ""))
        if profile is None or get_in(container, "securityContext", "appArmorProfile") is not None:
            continue
        if profile != get_in(spec, "securityContext", "appArmorProfile"):
            container["securityContext"] = (container.get("securityContext") or {}) | {"appArmorProfile": profile}


def of_fields(spec: k8s.PodSpec) -> dict[str, str]:
    """Return the annotations that say what a pod's profiles say."""
    if _is_for_windows(spec):
        return {}
    of_pod = get_in(spec, "securityContext", "appArmorProfile")
    found = {}
    for _, container in _containers(spec, ""):
        profile = get_in(container, "securityContext", "appArmorProfile") or of_pod or {}
        if profile.get("type") in _TEXTS:
            found[_PREFIX + str(container.get("name"))] = _TEXTS[profile["type"]]
        elif profile.get("type") == "Localhost" and profile.get("localhostProfile") is not None:
            found[_PREFIX + str(container.get("name"))] = _LOCAL + profile["localhostProfile"]
    return found


def without_fields(annotations: dict[str, str], spec: k8s.PodSpec) -> dict[str, str]:
    """Return the annotations of a new pod that no profile replaces yet."""
    if not _own(annotations) or _is_for_windows(spec):
        return {}
    of_pod = get_in(spec, "securityContext", "appArmorProfile")
    found = {}
    for _, container in _containers(spec, ""):
        name = _PREFIX + str(container.get("name"))
        if name not in annotations or get_in(container, "securityContext", "appArmorProfile") is not None:
            continue
        if of_pod is None or _profile(annotations[name]) != of_pod:
            found[name] = annotations[name]
    return found


def warnings(annotations: Field) -> list[str]:
    found = sorted(name for name in annotations.value or () if name.startswith(_PREFIX))
    return [
        text
        for name in found
        for text in annotations.entry(name).warning('deprecated since v1.30; use the "appArmorProfile" field instead')
    ]


def formats(annotations: dict[str, str], spec: k8s.PodSpec, path: str) -> Errors:
    """Check that each annotation names a container and a profile."""
    errors: Errors = []
    for name, text in _own(annotations).items():
        container = name.removeprefix(_PREFIX)
        if container not in [one.get("name") for _, one in _containers(spec, "")]:
            errors.append(field_errors.invalid(key(path, name), container, "container not found"))
        if text and text not in _TYPES and not text.startswith(_LOCAL):
            errors.append(field_errors.invalid(key(path, name), text, f'invalid AppArmor profile name: "{text}"'))
    return errors


def unchanged(annotations: Field, old: dict[str, str]) -> Errors:
    """Check that an update of a pod leaves the annotations as they are."""
    errors: Errors = []
    for name in _own(old | (annotations.value or {})):
        entry = annotations.entry(name)
        if entry.value != old.get(name):
            change = "remove or update" if name in old else "add"
            errors += entry.forbidden(f"may not {change} AppArmor annotations")
    return errors


def _own(annotations: dict[str, str]) -> dict[str, str]:
    return {name: text for name, text in annotations.items() if name.startswith(_PREFIX)}


def contradictions(annotations: dict[str, str], spec: k8s.PodSpec, spec_path: str) -> Errors:
    found = _own(annotations)
    if not found or _is_for_windows(spec):
        return []
    of_pod = get_in(spec, "securityContext", "appArmorProfile")
    errors: Errors = []
    for path, container in _containers(spec, spec_path):
        text = found.get(_PREFIX + str(container.get("name")))
        where = child(path, "securityContext.appArmorProfile")
        profile = get_in(container, "securityContext", "appArmorProfile") or of_pod
        if profile is None or text is None:
            continue
        written = _profile(text) or {"type": "Localhost" if text.startswith(_LOCAL) else ""}
        if written["type"] != profile.get("type"):
            errors.append(
                field_errors.forbidden(child(where, "type"), "apparmor type in annotation and field must match")
            )
        elif written.get("localhostProfile") != profile.get("localhostProfile"):
            errors.append(
                field_errors.forbidden(
                    child(where, "localhostProfile"), "apparmor profile in annotation and field must match"
                )
            )
    return errors


def _profile(text: str) -> k8s.AppArmorProfile | None:
    if text in _TYPES:
        return {"type": _TYPES[text]}
    local = text.removeprefix(_LOCAL)
    return {"type": "Localhost", "localhostProfile": local} if local and local != text else None


def _containers(spec: k8s.PodSpec, path: str) -> list[tuple[str, k8s.Container]]:
    return [
        (child(child(path, kind), index), one)
        for kind in CONTAINER_LISTS
        for index, one in enumerate(spec.get(kind) or [])
    ]


def _is_for_windows(spec: k8s.PodSpec) -> bool:
    return get_in(spec, "os", "name") == "windows"
