"""Pure: what objects count against a ResourceQuota, and which quotas they fall under (upstream:
pkg/quota/v1/evaluator).

The API server counts an object before it is stored, and the quota controller afterwards. Both must get the same result.
"""

from collections.abc import Collection, Mapping
from typing import Any, cast

from kubette.api import pod_resources, volumes
from kubette.api.changes import Change
from kubette.api.pod_containers import without_ephemeral
from kubette.api.pod_resources import Amounts
from kubette.apimachinery import k8s, meta, quantity, timestamps
from kubette.stdx.mappings import get_in

_POD_LEVEL_COVERS_ONLY_ITS_OWN = Change(38)  # Before, any resource of the pod excused its containers from all.
# These resources predate `count/…`, so quotas also count them under their bare names.
_BARE = frozenset(
    {"configmaps", "persistentvolumeclaims", "replicationcontrollers", "resourcequotas", "secrets", "services"}
)
_COMPUTE = frozenset({"cpu", "memory", "ephemeral-storage"})
# If a quota limits one of these resources, every container must specify it.
_MUST_BE_SAID = {
    f"{prefix}{name}": (field, name)
    for name in ("cpu", "memory")
    for prefix, field in (("", "requests"), ("requests.", "requests"), ("limits.", "limits"))
}
_ONE = quantity.of(1)
CLAIMS = "resourceclaims.resource.k8s.io"
DEVICES_OF_CLASS = ".deviceclass.resource.k8s.io/devices"
_ALL_DEVICES = 32  # The most that a claim can get.


def usage(group_resource: str, obj: Mapping[str, Any], now: float | None = None) -> Amounts:
    """Return one object's usage, keyed by the names in a quota's `hard`.

    With `now`, a pod that is stuck terminating holds no resources.
    """
    found: Amounts = {f"count/{group_resource}": _ONE}
    if group_resource in _BARE:
        found[group_resource] = _ONE
    spec: Any = obj.get("spec") or {}
    if group_resource == "pods" and _holds_resources(pod := cast(k8s.Pod, obj), now):
        found |= _pod(pod)
    elif group_resource == "services":
        found |= _service(spec)
    elif group_resource == "persistentvolumeclaims":
        found |= _claim(cast(k8s.PersistentVolumeClaim, obj))
    elif group_resource == CLAIMS:
        found |= _devices(spec)
    return found


def _devices(spec: k8s.ResourceClaimSpec) -> Amounts:
    """Return the most that the claim can get of each device class."""
    found: Amounts = {}
    for request in get_in(spec, "devices", "requests") or ():
        most: Amounts = {}
        for option in request.get("firstAvailable") or (request.get("exactly") or k8s.ExactDeviceRequest(),):
            name = f"{option.get('deviceClassName')}{DEVICES_OF_CLASS}"
            count = _ALL_DEVICES if option.get("allocationMode") == "All" else option.get("count", 0)
            most[name] = max(most.get(name, quantity.zero()), quantity.of(count))
        pod_resources.add(found, most)
    return found


def _holds_resources(pod: k8s.Pod, now: float | None) -> bool:
    if get_in(pod, "status", "phase") in ("Succeeded", "Failed"):
        return False
    grace_period_s = get_in(pod, "metadata", "deletionGracePeriodSeconds")
    if now is None or grace_period_s is None or not meta.is_being_deleted(pod):
        return True
    # The pods of a lost node never end. They must not keep their replacements out.
    return bool(now <= timestamps.parse_time(meta.deletion_timestamp(pod)) + grace_period_s)


def _pod(pod: k8s.Pod) -> Amounts:
    found: Amounts = {"pods": _ONE}
    for name, amount in pod_resources.held(pod, "requests").items():
        found[f"requests.{name}"] = amount
        if name in _COMPUTE or name.startswith("hugepages-"):
            found[name] = amount
    limits = pod_resources.held(pod, "limits")
    return found | {f"limits.{name}": amount for name, amount in limits.items() if name in _COMPUTE}


def _service(spec: k8s.ServiceSpec) -> Amounts:
    """Return a Service's usage. Zero counts are included, so that a change of type shows as a difference."""
    kind = spec.get("type")
    ports = (spec.get("ports") or []) if kind in ("NodePort", "LoadBalancer") else []
    if kind == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts") is False:
        ports = [port for port in ports if port.get("nodePort")]
    return {
        "services.loadbalancers": quantity.of(int(kind == "LoadBalancer")),
        "services.nodeports": quantity.of(len(ports)),
    }


def _claim(claim: k8s.PersistentVolumeClaim) -> Amounts:
    """Return a claim's requested storage, or its allocated storage if that is larger, rounded up to whole bytes."""
    status = claim.get("status") or {}
    allocated = pod_resources.amounts(status.get("allocatedResources")).get("storage", quantity.zero())
    largest = max(volumes.requested(claim), allocated)
    amount = quantity.of(largest.value, largest.format)
    found: Amounts = {"requests.storage": amount}
    storage_class = volumes.class_of(claim)
    if storage_class:
        prefix = f"{storage_class}.storageclass.storage.k8s.io/"
        found |= {f"{prefix}requests.storage": amount, f"{prefix}persistentvolumeclaims": _ONE}
    return found


def unsaid(names: Collection[str], spec: k8s.PodSpec, minor: int) -> str:
    """Describe which of these resources the containers do not specify: `cpu for: a,b; limits.memory for: a`."""
    pod_level = spec.get("resources") or {}
    if (pod_level.get("requests") or pod_level.get("limits")) and not _POD_LEVEL_COVERS_ONLY_ITS_OWN.is_in(minor):
        return ""
    found = []
    for name in sorted(_MUST_BE_SAID.keys() & set(names)):
        if _says(spec, name):
            continue
        silent = [one["name"] for one in without_ephemeral(spec) if not _says(one, name)]
        if silent:
            found.append(f"{name} for: {','.join(sorted(silent))}")
    return "; ".join(found)


def _says(owner: k8s.Container | k8s.PodSpec, name: str) -> bool:
    field, resource = _MUST_BE_SAID[name]
    return resource in (get_in(owner, "resources", field) or {})


def selectors(quota: k8s.ResourceQuota) -> list[k8s.ScopedResourceSelectorRequirement]:
    """Return a quota's scopes, all as match expressions."""
    spec = quota.get("spec") or {}
    plain = [
        k8s.ScopedResourceSelectorRequirement(scopeName=name, operator="Exists") for name in spec.get("scopes") or ()
    ]
    return plain + list(get_in(spec, "scopeSelector", "matchExpressions") or ())


def covers(quota: k8s.ResourceQuota, group_resource: str, obj: Mapping[str, Any]) -> bool:
    """Return whether an object falls under a quota."""
    return all(matches(expression, group_resource, obj) for expression in selectors(quota))


def matches(expression: k8s.ScopedResourceSelectorRequirement, group_resource: str, obj: Mapping[str, Any]) -> bool:
    """Return whether an object is in a scope. Only pods, and claims of a VolumeAttributesClass, are in any."""
    name = expression["scopeName"]
    if group_resource == "persistentvolumeclaims" and name == "VolumeAttributesClass":
        return any(
            _selects(expression, one) for one in attributes_classes(cast(k8s.PersistentVolumeClaim, obj)) or {""}
        )
    if group_resource != "pods":
        return False
    spec = cast(k8s.Pod, obj).get("spec") or {}
    match name:
        case "PriorityClass":
            return _selects(expression, spec.get("priorityClassName") or "")
        case "Terminating" | "NotTerminating":
            return (spec.get("activeDeadlineSeconds") is None) is (name == "NotTerminating")
        case "BestEffort" | "NotBestEffort":
            return _is_best_effort(spec) is (name == "BestEffort")
        case "CrossNamespacePodAffinity":
            return any(
                term.get("namespaces") or term.get("namespaceSelector") is not None for term in _affinity_terms(spec)
            )
    return False


def attributes_classes(claim: k8s.PersistentVolumeClaim) -> set[str]:
    """Return the VolumeAttributesClasses that a claim wants, has or is changing to. It counts for all of them."""
    status = claim.get("status") or {}
    names = (
        get_in(claim, "spec", "volumeAttributesClassName"),
        status.get("currentVolumeAttributesClassName"),
        get_in(status, "modifyVolumeStatus", "targetVolumeAttributesClassName"),
    )
    return {name for name in names if name}


def _is_best_effort(spec: k8s.PodSpec) -> bool:
    for field in ("requests", "limits"):
        found = pod_resources.total(spec, field, with_overhead=False)
        if found.get("cpu") or found.get("memory"):
            return False
    return True


def _affinity_terms(spec: k8s.PodSpec) -> list[k8s.PodAffinityTerm]:
    found: list[k8s.PodAffinityTerm] = []
    for kind in ("podAffinity", "podAntiAffinity"):
        affinity = get_in(spec, "affinity", kind) or {}
        found += affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
        found += [
            one["podAffinityTerm"] for one in affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
        ]
    return found


def _selects(expression: k8s.ScopedResourceSelectorRequirement, value: str) -> bool:
    match expression.get("operator", "Exists"):
        case "In":
            return value in expression.get("values", ())
        case "NotIn":
            return value not in expression.get("values", ())
        case "DoesNotExist":
            return not value
    return bool(value)
