"""Pure: finds what admission has done to a workload's pods, and does the same to a new pod.

Whatever all siblings have beyond their template counts. The only fields that are named here are those which Kubernetes
itself sets for each pod.
"""

from collections.abc import Sequence
from typing import cast

import orjson

from kubette.api.copies import as_submitted, edits
from kubette.api.copies.record import Additions, Edit, Resizing
from kubette.api.pod_containers import without_ephemeral
from kubette.apimachinery import codec, k8s, meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in, without_keys

_LIMIT_RANGER = "kubernetes.io/limit-ranger"
# The controllers and the API server give each pod its own values of these labels and annotations.
_KEYS_OF_ONE_POD = (
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/job-completion-index",
    "batch.kubernetes.io/job-index-failure-count",
    "batch.kubernetes.io/job-index-ignored-failure-count",
    "controller-revision-hash",
    _LIMIT_RANGER,
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
)
_DEFAULTS = {
    "enableServiceLinks": True,
    "schedulerName": "default-scheduler",
    "serviceAccount": "default",
    "serviceAccountName": "default",
}
# Kubernetes' own plugins add these too, so they are no sign of a webhook.
_USUAL_FIELDS = ("imagePullSecrets", "priorityClassName", "resources", "tolerations")


def found_in(template: k8s.PodTemplateSpec, siblings: Sequence[k8s.Pod], may_be_newer: bool) -> Additions:
    """Return what all siblings have beyond their template. The newest of them comes first.

    If the template `may_be_newer` than they are, its own values stay.
    """
    kind = (meta.controller_of(siblings[0]) or {}).get("kind", "")
    planned = _comparable(template, kind)
    specs = _distinct([_comparable(pod, kind) for pod in siblings])
    found = [edit for edit in edits.shared(planned, specs) if not _is_resizing(edit)]
    if may_be_newer:
        found = [edit for edit in found if edit["template"] is None]
    found += _missing_volumes(planned, found, specs[0])
    added: Object = {}
    for edit in filter(edits.is_addition, found):
        edits.make(edit, added)
    additions = {
        "labels": _shared_metadata("labels", template, siblings),
        "annotations": _shared_metadata("annotations", template, siblings),
        "spec": added,
        "edits": [edit for edit in found if not edits.is_addition(edit)],
        "resources": _resized(template["spec"], siblings),
    }
    return cast(Additions, {part: value for part, value in additions.items() if value})


def _distinct(specs: Sequence[Object]) -> list[Object]:
    """Leave out repetitions, because a workload may have thousands of equal pods."""
    return list({orjson.dumps(spec): spec for spec in specs}.values())


def _shared_metadata(field: str, template: k8s.PodTemplateSpec, siblings: Sequence[k8s.Pod]) -> dict[str, str]:
    ignored = {*(get_in(template, "metadata", field) or ()), *_KEYS_OF_ONE_POD}
    shared = without_keys(get_in(siblings[0], "metadata", field) or {}, ignored)
    for other in siblings[1:]:
        theirs = get_in(other, "metadata", field) or {}
        shared = {key: value for key, value in shared.items() if theirs.get(key) == value}
    # A network plugin notes each pod's address. With a single sibling, that would look shared.
    address = get_in(siblings[0], "status", "podIP")
    return {key: value for key, value in shared.items() if not address or address not in value}


def _comparable(pod: k8s.Pod | k8s.PodTemplateSpec, owner_kind: str) -> Object:
    """Return a spec without what Kubernetes sets for each pod."""
    spec = without_keys(as_submitted.spec_of(pod), ("hostname", "nodeName"))
    _drop_defaults(spec)
    for container in without_ephemeral(cast(k8s.PodSpec, spec)):
        container["env"] = [one for one in container.get("env") or () if one["name"] != "JOB_COMPLETION_INDEX"]
        if not container["env"]:
            del container["env"]
        if spec.get("hostNetwork"):
            for port in container.get("ports") or ():
                port.pop("hostPort", None)
    if owner_kind == "StatefulSet":
        spec["volumes"] = [volume for volume in spec["volumes"] if "persistentVolumeClaim" not in volume]
        spec.pop("subdomain", None)
    if owner_kind == "DaemonSet":  # Its controller ties each pod to one node.
        spec["affinity"] = without_keys(spec.get("affinity") or {}, ("nodeAffinity",))
    return spec


def _drop_defaults(spec: Object) -> Object:
    """Remove the fields that only have their default, and return them."""
    return {field: spec.pop(field) for field, default in _DEFAULTS.items() if spec.get(field) == default}


def _is_resizing(edit: Edit) -> bool:
    """Return whether an edit is in a container's resources. Those are taken together, so that they stay valid."""
    return edit["path"][2:3] == ["resources"]


def _missing_volumes(planned: Object, found: Sequence[Edit], newest: Object) -> list[Edit]:
    """Return the volumes that inherited mounts need. A webhook may give them another name in each pod."""
    if not found:
        return []
    spec = codec.clone(planned)
    for edit in codec.clone({"edits": found})["edits"]:
        edits.make(edit, spec)
    mounted: set[str] = set()
    for container in without_ephemeral(cast(k8s.PodSpec, spec)):
        mounted.update(mount["name"] for mount in container.get("volumeMounts") or ())
    mounted.difference_update(volume["name"] for volume in spec.get("volumes") or ())
    missing = [volume for volume in newest["volumes"] if volume["name"] in mounted]
    return list(edits.shared({}, [{"volumes": missing}]))


def _resized(template: k8s.PodSpec, siblings: Sequence[k8s.Pod]) -> dict[str, Resizing]:
    """Return the containers that no sibling has in the template's size. An autoscaler may give each pod another."""
    if _LIMIT_RANGER in meta.annotations(siblings[0]):  # The copy has the LimitRange, which does the same again.
        return {}
    planned = _sizes(template)
    newest = _sizes(siblings[0]["spec"])
    names = [name for name in planned if newest.get(name, planned[name]) != planned[name]]
    for other in siblings[1:]:
        names = [name for name in names if _sizes(other["spec"]).get(name) != planned[name]]
    return {name: {"template": planned[name], "pod": newest[name]} for name in names}


def _sizes(spec: k8s.PodSpec) -> dict[str, k8s.ResourceRequirements]:
    return {container["name"]: _amounts(container) for container in without_ephemeral(spec)}


def _amounts(container: k8s.Container) -> k8s.ResourceRequirements:
    """Return a container's requests and limits. In a pod, but not in a template, a request defaults to its limit."""
    given = container.get("resources") or {}
    limits = given.get("limits") or {}
    amounts: k8s.ResourceRequirements = {"limits": limits, "requests": {**limits, **(given.get("requests") or {})}}
    return given | amounts


def apply(additions: Additions, pod: k8s.Pod) -> None:
    """Change a new pod in place. Whatever its template has gained since the copy was made stays as it is."""
    additions = codec.clone(additions)
    if labels := additions.get("labels"):
        pod["metadata"]["labels"] = labels | meta.labels(pod)
    if annotations := additions.get("annotations"):
        pod["metadata"]["annotations"] = annotations | meta.annotations(pod)
    for container in without_ephemeral(pod["spec"]):
        resizing = additions.get("resources", {}).get(container["name"])
        if resizing and _amounts(container) == resizing["template"]:
            amounts = {side: one for side, one in resizing["pod"].items() if one}
            container["resources"] = cast(k8s.ResourceRequirements, amounts)
    spec = cast(Object, pod["spec"])
    defaults = _drop_defaults(spec)
    for edit in [*additions.get("edits", ()), *edits.shared({}, [additions.get("spec", {})])]:
        edits.make(edit, spec)
    spec.update(defaults | spec)


def described(additions: Additions) -> list[str]:
    """Name the additions that a webhook must have made. Annotations are left out, because every pod has some."""
    spec = additions.get("spec", {})
    names = [f"the container {container['name']}" for container in without_ephemeral(spec)]
    names += [f"the resources of {name}" for name in additions.get("resources", ())]
    names += [f"the label {name}" for name in additions.get("labels", ())]
    names += [f"the {field}" for field in spec if field not in ("containers", "initContainers", *_USUAL_FIELDS)]
    names += [_name_of(edit) for edit in additions.get("edits", ()) if edit["path"][0] not in _USUAL_FIELDS]
    return list(dict.fromkeys(names))


def _name_of(edit: Edit) -> str:
    match edit["path"]:
        case [_, {"name": name}, field, *_]:
            return f"the {field} of {name}"
    return f"the {edit['path'][0]}"
