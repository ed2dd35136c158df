"""Pure: takes from a pod's spec what the API server has put there, and would refuse in a new pod."""

from typing import cast

from kubette.api.pod_containers import without_ephemeral
from kubette.apimachinery import codec, k8s, meta
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in, without_keys

_TOKEN_VOLUME = "kube-api-access-"
_SET_LATER = ("ephemeralContainers", "overhead", "preemptionPolicy", "priority")
_MERGED_KEYS = {"matchLabelKeys": "In", "mismatchLabelKeys": "NotIn"}


def spec_of(pod: k8s.Pod | k8s.PodTemplateSpec) -> Object:
    """Return a copy of the spec that a new pod could have."""
    spec = codec.clone(without_keys(pod["spec"], _SET_LATER))
    _drop_token(spec)
    for term in _terms(spec):
        _drop_merged_keys(term, meta.labels(pod))
    return spec


def _drop_token(spec: Object) -> None:
    """Drop the service account's token, which admission adds under a random name."""
    spec["volumes"] = [one for one in spec.get("volumes") or () if not one["name"].startswith(_TOKEN_VOLUME)]
    for container in without_ephemeral(cast(k8s.PodSpec, spec)):
        mounts = container.pop("volumeMounts", None) or ()
        if kept := [one for one in mounts if not one["name"].startswith(_TOKEN_VOLUME)]:
            container["volumeMounts"] = kept


def _terms(spec: Object) -> list[Object]:
    """Return all that selects other pods."""
    terms = list(spec.get("topologySpreadConstraints") or ())
    for kind in ("podAffinity", "podAntiAffinity"):
        affinity = get_in(spec, "affinity", kind) or {}
        terms += affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
        preferred = affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
        terms += [one.get("podAffinityTerm") or {} for one in preferred]
    return terms


def _drop_merged_keys(term: Object, labels: dict[str, str]) -> None:
    """Drop the expressions that the API server has made of a term's label keys. It makes them again."""
    merged = []
    for field, operator in _MERGED_KEYS.items():
        merged += [(key, operator) for key in term.get(field) or () if key in labels]
    if not merged or not term.get("labelSelector"):
        return
    expressions = term["labelSelector"].pop("matchExpressions", None) or ()
    if kept := [one for one in expressions if (one.get("key"), one.get("operator")) not in merged]:
        term["labelSelector"]["matchExpressions"] = kept
