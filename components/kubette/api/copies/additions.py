"""Pure: finds what webhooks have added to a workload's pods, and adds the same to a new pod.

Only what can matter to scheduling, budgets and readiness is taken. Annotations are not, because a network plugin puts
each pod's own address there.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, cast

from kubette.api.copies.record import Additions, Resizing
from kubette.api.pod_containers import without_ephemeral
from kubette.apimachinery import codec, k8s, meta
from kubette.apimachinery.objects import Object

_TOKEN_VOLUME = "kube-api-access-"
_LIMIT_RANGER = "kubernetes.io/limit-ranger"
# The field that tells the items of each list apart.
_LISTS = {"initContainers": "name", "containers": "name", "volumes": "name", "readinessGates": "conditionType"}
_WHOLE_FIELDS = ("priorityClassName", "runtimeClassName", "schedulerName", "topologySpreadConstraints")
# The controllers and the API server give each pod its own values of these.
_LABELS_OF_ONE_POD = (
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/job-completion-index",
    "controller-revision-hash",
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
)


def found_in(template: k8s.PodTemplateSpec, sibling: k8s.Pod, others: Iterable[k8s.Pod]) -> Additions:
    """Return what `sibling` has beyond its template. A label counts only if the `others` have it too."""
    additions: Additions = {}
    if labels := _shared_labels(template, sibling, others):
        additions["labels"] = labels
    if spec := _added_spec(cast(Object, template["spec"]), sibling):
        additions["spec"] = cast(k8s.PodSpec, spec)
    if resources := _resized(template["spec"], sibling):
        additions["resources"] = resources
    return additions


def _shared_labels(template: k8s.PodTemplateSpec, sibling: k8s.Pod, others: Iterable[k8s.Pod]) -> dict[str, str]:
    ignored = {*meta.labels(template), *_LABELS_OF_ONE_POD}
    shared = {name: value for name, value in meta.labels(sibling).items() if name not in ignored}
    for other in others:
        shared = dict(shared.items() & meta.labels(other).items())
    return shared


def _added_spec(template: Object, sibling: k8s.Pod) -> Object:
    spec = cast(Object, without_token(sibling["spec"]))
    kind = (meta.controller_of(sibling) or {}).get("kind")
    added: Object = {}
    for field, key in _LISTS.items():
        known = {item.get(key) for item in template.get(field) or ()}
        added[field] = [item for item in spec.get(field) or () if item.get(key) not in known]
    if kind == "StatefulSet":  # Its controller adds the claims of each pod.
        added["volumes"] = [volume for volume in added["volumes"] if "persistentVolumeClaim" not in volume]
    added["tolerations"] = [one for one in spec.get("tolerations") or () if not _is_among(one, template)]
    added["nodeSelector"] = dict(
        (spec.get("nodeSelector") or {}).items() - (template.get("nodeSelector") or {}).items()
    )
    added["affinity"] = _added_affinity(template.get("affinity") or {}, spec.get("affinity") or {}, kind)
    for field in _WHOLE_FIELDS:
        if _is_unset(template.get(field)) and not _is_unset(spec.get(field)):
            added[field] = spec[field]
    return {field: value for field, value in added.items() if value}


def _is_unset(value: object) -> bool:
    return not value or value == "default-scheduler"


def _is_among(toleration: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    """Return whether a spec has a toleration of the same taint, whatever its duration."""
    return _taint_of(toleration) in map(_taint_of, spec.get("tolerations") or ())


def _taint_of(toleration: Mapping[str, Any]) -> list[object]:
    return [toleration.get(field) for field in ("key", "operator", "value", "effect")]


def _added_affinity(template: Object, affinity: Object, owner_kind: str | None) -> Object:
    added = {kind: terms for kind, terms in affinity.items() if kind not in template}
    if owner_kind == "DaemonSet":  # Its controller ties each pod to one node.
        added.pop("nodeAffinity", None)
    return added


def without_token(spec: k8s.PodSpec) -> k8s.PodSpec:
    """Return a copy of a spec without the service account's token, which admission adds under a random name."""
    bare = codec.clone(spec)
    bare["volumes"] = [one for one in bare.get("volumes") or () if not one["name"].startswith(_TOKEN_VOLUME)]
    for container in without_ephemeral(bare):
        mounts = container.pop("volumeMounts", None) or ()
        if kept := [one for one in mounts if not one["name"].startswith(_TOKEN_VOLUME)]:
            container["volumeMounts"] = kept
    return bare


def _resized(template: k8s.PodSpec, sibling: k8s.Pod) -> dict[str, Resizing]:
    if _LIMIT_RANGER in meta.annotations(sibling):  # The copy has the LimitRange, which does the same again.
        return {}
    real = {container["name"]: _amounts(container) for container in without_ephemeral(sibling["spec"])}
    resized: dict[str, Resizing] = {}
    for container in without_ephemeral(template):
        planned = _amounts(container)
        if real.get(container["name"], planned) != planned:
            resized[container["name"]] = {"template": planned, "pod": real[container["name"]]}
    return resized


def _amounts(container: k8s.Container) -> k8s.ResourceRequirements:
    """Return a container's requests and limits. In a pod, but not in a template, a request defaults to its limit."""
    given = container.get("resources") or {}
    limits = given.get("limits") or {}
    return {"limits": limits, "requests": {**limits, **(given.get("requests") or {})}}


def apply(additions: Additions, pod: k8s.Pod) -> None:
    """Change a new pod in place. Whatever its template has gained since the copy was made stays as it is."""
    if labels := additions.get("labels"):
        pod["metadata"]["labels"] = labels | meta.labels(pod)
    for container in without_ephemeral(pod["spec"]):
        resizing = additions.get("resources", {}).get(container["name"])
        if resizing and _amounts(container) == resizing["template"]:
            amounts = {side: dict(one) for side, one in cast(Object, resizing["pod"]).items() if one}
            container["resources"] = cast(k8s.ResourceRequirements, amounts)
    spec = cast(Object, pod["spec"])
    for field, added in cast(Object, codec.clone(additions.get("spec", {}))).items():
        spec[field] = _merged(field, spec, added)


def _merged(field: str, spec: Object, added: Any) -> object:
    present = spec.get(field)
    if _is_unset(present):
        return added
    if field in _LISTS:
        return [*spec[field], *_others(added, spec[field], _LISTS[field])]
    if field == "tolerations":
        return [*spec[field], *(one for one in added if not _is_among(one, spec))]
    return present if field in _WHOLE_FIELDS else added | present


def _others(added: Sequence[Object], present: Sequence[Object], key: str) -> list[Object]:
    taken = {item.get(key) for item in present}
    return [item for item in added if item.get(key) not in taken]


def described(additions: Additions) -> list[str]:
    """Name the additions that a webhook must have made. Kubernetes itself adds tolerations and priority classes."""
    spec = additions.get("spec", {})
    names = [f"the container {container['name']}" for container in without_ephemeral(spec)]
    names += [f"the resources of {name}" for name in additions.get("resources", ())]
    names += [f"the label {name}" for name in additions.get("labels", ())]
    placing = ("affinity", "nodeSelector", "readinessGates", "schedulerName", "topologySpreadConstraints")
    names += [f"the {field}" for field in placing if field in spec]
    return names
