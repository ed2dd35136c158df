"""Pure: resizing a pod in place (KEP-1287; the kubelet's allocation manager).

What a pod may use is what the node has *allocated* to it. That follows the spec only if the node has the room: what can never fit is Infeasible, what does
not fit now is Deferred and looked at again when other pods end. The allocation is not stored here: the status in the API server tells it, container by
container, so that a kubelet that starts anew knows it as well.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from kubette.api import pod_resources
from kubette.apimachinery import quantity
from kubette.kubelet.decisions import admission
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_spec import Pod

Object = dict[str, Any]

RESIZABLE = ("cpu", "memory")
PENDING, IN_PROGRESS = "PodResizePending", "PodResizeInProgress"


@dataclass(frozen=True, slots=True)
class Change:
    """One running container that is to get other resources; `restarts` if its policy wants to begin anew with them."""

    container: str
    restarts: bool


@dataclass(frozen=True, slots=True)
class Resize:
    """`pod` has the resources that are allocated to it; `pending` is why the spec's are not, as reason and message."""

    pod: Pod
    changes: list[Change] = field(default_factory=list)
    pending: tuple[str, str] | None = None


def allocated(pod: Pod) -> Pod:
    """The pod with the resources that its status shows as allocated."""
    shown = {s["name"]: s for group in ("containerStatuses", "initContainerStatuses") for s in (pod.get("status") or {}).get(group) or []}
    spec = dict(pod["spec"])
    for group in ("containers", "initContainers"):
        if spec.get(group):
            spec[group] = [_with_allocated(container, shown.get(container["name"])) for container in spec[group]]
    return pod if spec == pod["spec"] else {**pod, "spec": spec}


def _with_allocated(container: Object, status: Object | None) -> Object:
    if status is None or not status.get("containerID") or "resources" not in status:
        return container  # it has not run yet: it gets what it asks for
    known = {"requests": status.get("allocatedResources") or {}, "limits": status["resources"].get("limits") or {}}
    wanted, resources = container.get("resources") or {}, {}
    for side, amounts in known.items():
        kept = {name: value for name, value in (wanted.get(side) or {}).items() if name not in RESIZABLE}
        if merged := {**kept, **{name: value for name, value in amounts.items() if name in RESIZABLE}}:
            resources[side] = merged
    others = {name: value for name, value in wanted.items() if name not in known}
    return container if _same(resources, wanted) else {**container, "resources": {**others, **resources}}


def _same(one: Object, other: Object) -> bool:
    return all(_amounts(one, side) == _amounts(other, side) for side in ("requests", "limits"))


def _amounts(resources: Object, side: str) -> dict[str, quantity.Quantity]:
    return {name: quantity.parse(value) for name, value in (resources.get(side) or {}).items() if name in RESIZABLE}


def plan(pod: Pod, active: Callable[[], Iterable[Pod]], allocatable: Mapping[str, str]) -> Resize:
    """Whether the pod gets what its spec asks for now. `active` answers the node's pods with what is allocated to them; it is asked only when needed."""
    before = allocated(pod)
    if before is pod or pod_spec.is_deleted(pod):
        return Resize(before)
    if pod_spec.is_static(pod):
        return Resize(before, pending=("Infeasible", "In-place resize of static pods is not supported"))
    wanted = pod_resources.total(pod["spec"], "requests")
    for name in ("memory", "cpu"):
        if name in wanted and wanted[name] > quantity.parse(allocatable.get(name, "0")):
            numbers = [q.milli_value if name == "cpu" else q.value for q in (wanted[name], quantity.parse(allocatable.get(name, "0")))]
            return Resize(
                before, pending=("Infeasible", f"Node didn't have enough capacity: {name}, requested: {numbers[0]}, capacity: {numbers[1]}")
            )
    if rejection := admission.room(pod, [p for p in active() if pod_spec.uid(p) != pod_spec.uid(pod)], allocatable):
        return Resize(before, pending=("Deferred", rejection.message))
    changes = []
    for old, new in zip(_resizable(before), _resizable(pod), strict=True):
        if changed := _changed(old.get("resources") or {}, new.get("resources") or {}):
            policies = {p["resourceName"]: p["restartPolicy"] for p in new.get("resizePolicy") or []}
            changes.append(Change(str(new["name"]), any(policies.get(name) == "RestartContainer" for name in changed)))
    return Resize(pod, changes)


def _resizable(pod: Pod) -> list[Object]:
    return [*pod_spec.containers(pod), *(c for c in pod_spec.init_containers(pod) if pod_spec.is_sidecar(c))]


def _changed(old: Object, new: Object) -> set[str]:
    found = set()
    for side in ("requests", "limits"):
        before, after = _amounts(old, side), _amounts(new, side)
        found |= {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
    return found
