"""Pure: applies a LimitRange's defaults to a pod's containers, and checks pods and claims against its limits (upstream:
plugin/pkg/admission/limitranger).
"""

from collections.abc import Iterable, Iterator
from itertools import zip_longest
from typing import Any, Literal

from kubette.api import pod_resources
from kubette.api.pod_resources import Amounts
from kubette.apimachinery import k8s
from kubette.apimachinery.quantity import Quantity
from kubette.stdx.mappings import get_in

_Sides = tuple[Amounts, Amounts]  # requests and limits
_Bound = Literal["min", "max", "maxLimitRequestRatio"]
_BOUNDS: tuple[_Bound, ...] = ("min", "max", "maxLimitRequestRatio")
ANNOTATION = "kubernetes.io/limit-ranger"
# Larger numbers are compared in whole units, as upstream does; it shows in the ratio.
_MILLI_MAX = (2**63 - 1) // 1000


def set_defaults(pod: k8s.Pod, items: Iterable[k8s.LimitRangeItem]) -> None:
    """Fill in the containers' missing requests and limits, and record that in the pod's annotations."""
    defaults: dict[str, dict[str, Any]] = {"requests": {}, "limits": {}}
    for item in items:
        if item["type"] == "Container":
            defaults["requests"] |= item.get("defaultRequest") or {}
            defaults["limits"] |= item.get("default") or {}
    if not any(defaults.values()):
        return
    notes = []
    for field, noun in (("containers", "container"), ("initContainers", "init container")):
        for container in get_in(pod, "spec", field) or ():
            for kind, amounts in defaults.items():
                given = get_in(container, "resources", kind) or {}
                missing = sorted(amounts.keys() - given.keys())
                if missing:
                    container["resources"] = {
                        **(container.get("resources") or {}),
                        kind: given | {name: amounts[name] for name in missing},
                    }
                    notes.append(f"{', '.join(missing)} {kind.removesuffix('s')} for {noun} {container['name']}")
    if notes:
        metadata = pod["metadata"]
        metadata["annotations"] = {
            **(metadata.get("annotations") or {}),
            ANNOTATION: f"LimitRanger plugin set: {'; '.join(notes)}",
        }


def of_pod(pod: k8s.Pod, items: Iterable[k8s.LimitRangeItem], old: k8s.Pod | None = None) -> list[str]:
    """Return the pod's violations of the limits, each once. Resources that are as in `old` are not checked."""
    found: list[str] = []
    for item in items:
        before = _amounts(old["spec"], item["type"]) if old else []
        for amounts, old_amounts in zip_longest(_amounts(pod["spec"], item["type"]), before):
            if amounts is not None:
                found += _faults(_of_changed(item, amounts, old_amounts), *amounts)
    return list(dict.fromkeys(found))


def _amounts(spec: k8s.PodSpec, of_type: str) -> list[_Sides]:
    """Return the requests and limits of each part of the pod to which a limit of that type applies."""
    if of_type == "Pod":
        requests = pod_resources.total(spec, "requests", with_overhead=False)
        return [(requests, pod_resources.total(spec, "limits", with_overhead=False))]
    if of_type != "Container":
        return []
    containers = [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]
    resources = [container.get("resources") or {} for container in containers]
    return [(pod_resources.amounts(one.get("requests")), pod_resources.amounts(one.get("limits"))) for one in resources]


def _of_changed(item: k8s.LimitRangeItem, new: _Sides, old: _Sides | None) -> k8s.LimitRangeItem:
    """Return the item without its bounds for the resources that have not changed."""
    if old is None:
        return item
    changed = {name for side, before in zip(new, old, strict=True) for name, _ in side.items() ^ before.items()}
    narrowed = item.copy()
    for field in _BOUNDS:
        narrowed[field] = {name: bound for name, bound in item.get(field, {}).items() if name in changed}
    return narrowed


def of_claim(
    claim: k8s.PersistentVolumeClaim, items: Iterable[k8s.LimitRangeItem], old: k8s.PersistentVolumeClaim | None = None
) -> list[str]:
    """Return the limits that a claim violates. A claim has only requests, which give its size."""
    requests = pod_resources.amounts(get_in(claim, "spec", "resources", "requests"))
    if old is not None and requests == pod_resources.amounts(get_in(old, "spec", "resources", "requests")):
        return []
    found: list[str] = []
    for item in items:
        if item["type"] == "PersistentVolumeClaim":
            found += _below(item, requests, {})
            for name, bound in _bounds(item, "max"):
                if name not in requests:
                    found.append(f"maximum {name} usage per {item['type']} is {bound}.  No request is specified")
                elif requests[name] > bound:
                    found.append(f"maximum {name} usage per {item['type']} is {bound}, but request is {requests[name]}")
    return list(dict.fromkeys(found))


def _bounds(item: k8s.LimitRangeItem, field: _Bound) -> Iterator[tuple[str, Quantity]]:
    return iter(sorted(pod_resources.amounts(item.get(field)).items()))


def _faults(item: k8s.LimitRangeItem, requests: Amounts, limits: Amounts) -> list[str]:
    found = _below(item, requests, limits)
    for name, bound in _bounds(item, "max"):
        text = f"maximum {name} usage per {item['type']} is {bound}"
        if name not in limits:
            found.append(f"{text}.  No limit is specified")
        elif limits[name] > bound:
            found.append(f"{text}, but limit is {limits[name]}")
        elif name in requests and requests[name] > bound:
            found.append(f"{text}, but request is {requests[name]}")
    for name, bound in _bounds(item, "maxLimitRequestRatio"):
        text = f"{name} max limit to request ratio per {item['type']} is {bound}"
        if not requests.get(name):
            found.append(f"{text}, but no request is specified or request is 0")
        elif not limits.get(name):
            found.append(f"{text}, but no limit is specified or limit is 0")
        elif (ratio := _ratio(limits[name], requests[name])) > bound.milli_value / 1000:
            found.append(f"{text}, but provided ratio is {ratio:f}")
    return found


def _below(item: k8s.LimitRangeItem, requests: Amounts, limits: Amounts) -> list[str]:
    found = []
    for name, bound in _bounds(item, "min"):
        text = f"minimum {name} usage per {item['type']} is {bound}"
        if name not in requests:
            found.append(f"{text}.  No request is specified")
        elif requests[name] < bound:
            found.append(f"{text}, but request is {requests[name]}")
        elif name in limits and limits[name] < bound:
            found.append(f"{text}, but limit is {limits[name]}")
    return found


def _ratio(limit: Quantity, request: Quantity) -> float:
    if max(limit.value, request.value) <= _MILLI_MAX:
        return limit.milli_value / request.milli_value
    return limit.value / request.value
