"""Pure: applies a LimitRange's defaults to a pod's containers, and checks pods and claims against its limits (upstream:
plugin/pkg/admission/limitranger).
"""

from collections.abc import Iterable, Iterator
from typing import Any, Literal

from kubette.api import pod_resources
from kubette.api.pod_resources import Amounts
from kubette.apimachinery import k8s
from kubette.apimachinery.quantity import Quantity
from kubette.stdx.mappings import get_in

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


def of_pod(pod: k8s.Pod, items: Iterable[k8s.LimitRangeItem]) -> list[str]:
    """Return the pod's violations of the limits, each once."""
    spec = pod["spec"]
    found: list[str] = []
    for item in items:
        if item["type"] == "Container":
            for container in [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]:
                resources = container.get("resources") or {}
                found += _faults(
                    item,
                    pod_resources.amounts(resources.get("requests")),
                    pod_resources.amounts(resources.get("limits")),
                )
        elif item["type"] == "Pod":
            requests = pod_resources.total(spec, "requests", with_overhead=False)
            limits = pod_resources.total(spec, "limits", with_overhead=False)
            found += _faults(item, requests, limits)
    return list(dict.fromkeys(found))


def of_claim(claim: k8s.PersistentVolumeClaim, items: Iterable[k8s.LimitRangeItem]) -> list[str]:
    """Return the limits that a claim violates. A claim has only requests, which give its size."""
    requests = pod_resources.amounts(get_in(claim, "spec", "resources", "requests"))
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


def _bounds(
    item: k8s.LimitRangeItem, field: Literal["min", "max", "maxLimitRequestRatio"]
) -> Iterator[tuple[str, Quantity]]:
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
