"""Pure: resizing a pod in place (KEP-1287; the kubelet's allocation manager).

A pod's resources exist three times: as its spec *desires* them, as the node has *allocated* them, and as they are
*actuated* in its cgroups. The allocation follows the spec only if the node has the room. What can never fit is
Infeasible, and what does not fit now is Deferred. Each of the three is represented as a pod here. `node/allocations.py`
keeps them, and after a restart of the kubelet reads them from the pod's status.
"""

import json
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal, TypeVar

from kubette.api import changes as api_changes
from kubette.api import pod_resources, qos
from kubette.api.changes import PREEMPTING_RESIZES_GO_FIRST
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, quantity
from kubette.kubelet.decisions import admission
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

RESIZABLE = ("cpu", "memory")
PENDING = "PodResizePending"
_STATIC_POLICIES = {"cpu": 'CPU Manager policy "static"', "memory": 'Memory Manager policy "Static"'}
_TITLES = {"cpu": "CPU", "memory": "memory"}
_Owner = TypeVar("_Owner", k8s.Container, k8s.PodSpec)
_Side = Literal["requests", "limits"]


@dataclass(frozen=True, slots=True)
class Change:
    """A running container gets other resources. `restarts` says that its resize policy demands a restart."""

    container: str
    restarts: bool
    is_init: bool = False


@dataclass(frozen=True, slots=True)
class Progress:
    """Holds the generation of a resize that is allocated but not actuated, and the error of its last attempt."""

    generation: int
    error: str = ""


@dataclass(frozen=True, slots=True)
class Resize:
    """The state of a resize. `pod` has its allocated resources. `pending` has the reason why it lacks the spec's."""

    pod: k8s.Pod
    changes: list[Change] = field(default_factory=list)
    pending: tuple[str, str] | None = None


def allocated(pod: k8s.Pod) -> k8s.Pod:
    """Return the pod with the resources that its status shows as allocated."""
    return _from_status(pod, is_allocation=True)


def actuated(pod: k8s.Pod) -> k8s.Pod:
    """Return the pod with the resources that its status shows as actuated."""
    return _from_status(pod, is_allocation=False)


def _from_status(pod: k8s.Pod, *, is_allocation: bool) -> k8s.Pod:
    spec = pod["spec"].copy()
    for group in ("containers", "initContainers"):
        entries = get_in(pod, "status", "containerStatuses" if group == "containers" else "initContainerStatuses")
        # A container that has not run yet gets what it asks for.
        shown = {entry["name"]: entry for entry in entries or () if entry.get("containerID")}
        if spec.get(group):
            spec[group] = [
                _as_shown(container, shown.get(container["name"], {}), is_allocation) for container in spec[group]
            ]
    if spec.get("resources"):
        spec = _as_shown(spec, _pod_level(pod), is_allocation)
    return pod if spec == pod["spec"] else {**pod, "spec": spec}


def _pod_level(pod: k8s.Pod) -> k8s.PodStatus:
    """Return the totals in the pod's status for the resources that `spec.resources` names, without the overhead."""
    status = pod.get("status") or {}
    if not status.get("resources"):
        return {}
    overhead = pod_resources.amounts(pod["spec"].get("overhead"))

    def own(side: _Side, totals: dict[str, str] | None) -> dict[str, str]:
        wanted = pod["spec"]["resources"].get(side) or {}
        known = pod_resources.amounts(totals)
        return {name: str(known[name] - overhead.get(name, quantity.zero())) for name in wanted if name in known}

    resources: k8s.ResourceRequirements = {}
    for side in ("requests", "limits"):
        resources[side] = own(side, get_in(status, "resources", side))
    return {"resources": resources, "allocatedResources": own("requests", status.get("allocatedResources"))}


def _as_shown(owner: _Owner, status: k8s.PodStatus | k8s.ContainerStatus, is_allocation: bool) -> _Owner:
    """Return a container, or a pod's spec, with the CPU and memory that its status shows."""
    if "resources" not in status:
        return owner
    requests = status.get("allocatedResources") if is_allocation else status["resources"].get("requests")
    known: dict[_Side, dict[str, str]] = {"requests": requests or {}, "limits": status["resources"].get("limits") or {}}
    wanted = owner.get("resources") or {}
    resources = wanted.copy()
    for side, amounts in known.items():
        kept = {name: value for name, value in (resources.pop(side, None) or {}).items() if name not in RESIZABLE}
        if merged := {**kept, **{name: value for name, value in amounts.items() if name in RESIZABLE}}:
            resources[side] = merged
    return owner if _same(resources, wanted) else {**owner, "resources": resources}


def with_resources(pod: k8s.Pod, source: k8s.Pod, containers: Collection[str] | None = None) -> k8s.Pod:
    """Return `pod` with the resources of its other version `source`, or only with those of the named `containers`."""
    spec = _with_resources(pod["spec"], source["spec"]) if containers is None else pod["spec"].copy()
    if containers is None and (resized := resized_volumes(pod, source)):
        sources = pod_spec.memory_volumes(source)
        spec["volumes"] = [
            {**volume, "emptyDir": sources[volume["name"]]} if volume["name"] in resized else volume
            for volume in spec["volumes"]
        ]
    for group in ("containers", "initContainers"):
        if spec.get(group):
            pairs = zip(spec[group], source["spec"][group], strict=True)
            spec[group] = [
                _with_resources(own, other) if containers is None or own["name"] in containers else own
                for own, other in pairs
            ]
    return pod if spec == pod["spec"] else {**pod, "spec": spec}


def resized_volumes(before: k8s.Pod, after: k8s.Pod) -> list[str]:
    """Return the memory-backed volumes whose `sizeLimit` differs between two versions of a pod."""
    old = pod_spec.memory_volumes(before)
    return [name for name, source in pod_spec.memory_volumes(after).items() if source != old.get(name, source)]


def _with_resources(owner: _Owner, source: _Owner) -> _Owner:
    if _same(owner.get("resources") or {}, source.get("resources") or {}):
        return owner.copy()
    return {**owner, "resources": source.get("resources") or {}}


def differs(one: k8s.Pod, other: k8s.Pod) -> bool:
    """Return whether two versions of a pod have different resources."""
    return with_resources(one, other) is not one


def _same(one: k8s.ResourceRequirements, other: k8s.ResourceRequirements) -> bool:
    return not _changed(one, other)


def _amounts(resources: k8s.ResourceRequirements, side: _Side) -> dict[str, quantity.Quantity]:
    return {name: quantity.parse(value) for name, value in (resources.get(side) or {}).items() if name in RESIZABLE}


def plan(
    pod: k8s.Pod,
    active: Callable[[], Iterable[k8s.Pod]],
    allocatable: Mapping[str, str],
    held: k8s.Pod | None = None,
    pinned: Collection[str] = (),
    minor: int = NEWEST_MINOR,
) -> Resize:
    """Decide whether the pod gets the resources that its spec now asks for.

    `held` has the resources that are allocated so far. By default they come from the pod's status. `active` returns the
    node's pods with their allocations. The `pinned` resources have a static policy.
    """
    before = allocated(pod) if held is None else with_resources(pod, held)
    if before is pod or pod_spec.is_deleted(pod):
        return Resize(before)
    if pod_spec.is_static(pod):
        return Resize(before, pending=("Infeasible", "In-place resize of static pods is not supported"))
    for name in pinned if qos.qos_class(pod) == qos.GUARANTEED else ():
        pairs = zip(pod_spec.all_containers(before), pod_spec.all_containers(pod), strict=True)
        if any(name in _changed(old.get("resources") or {}, new.get("resources") or {}) for old, new in pairs):
            text = f"Resize is infeasible for Guaranteed Pods alongside {_STATIC_POLICIES[name]}"
            if api_changes.RESIZE_NAMES_ALLOCATION_MODE.is_in(minor):
                text = f"Resize is infeasible for Guaranteed Pods when {_TITLES[name]} allocation mode is exclusive"
            return Resize(before, pending=("Infeasible", text))
    if not api_changes.OVERSIZED_RESIZE_WAITS.is_in(minor) and (text := _beyond_capacity(pod, allocatable)):
        return Resize(before, pending=("Infeasible", text))
    if rejection := admission.room(pod, [p for p in active() if pod_spec.uid(p) != pod_spec.uid(pod)], allocatable):
        return Resize(before, pending=("Deferred", rejection.message))
    return Resize(pod, changes(before, pod))


def _beyond_capacity(pod: k8s.Pod, allocatable: Mapping[str, str]) -> str:
    """Return why the pod would not fit even on the empty node, or an empty string."""
    wanted = pod_resources.total(pod["spec"], "requests")
    for name in ("memory", "cpu"):
        capacity = quantity.parse(allocatable.get(name, "0"))
        if name in wanted and wanted[name] > capacity:
            numbers = [q.milli_value if name == "cpu" else q.value for q in (wanted[name], capacity)]
            return f"Node didn't have enough capacity: {name}, requested: {numbers[0]}, capacity: {numbers[1]}"
    return ""


def urgency(pod: k8s.Pod, held: k8s.Pod, minor: int = NEWEST_MINOR) -> tuple[bool, int, bool, bool]:
    """Return the sort key of a waiting resize.

    Those that do not grow come first, then priority decides, then the right to preempt, then Guaranteed.
    """
    before = admission.requests_of(held)
    after = admission.requests_of(pod)
    grows = any(after.get(name, 0) > before.get(name, 0) for name in RESIZABLE)
    yields = pod["spec"].get("preemptionPolicy") == "Never" and PREEMPTING_RESIZES_GO_FIRST.is_in(minor)
    return grows, -pod_spec.priority(pod), yields, qos.qos_class(pod) != qos.GUARANTEED


def changes(before: k8s.Pod, after: k8s.Pod) -> list[Change]:
    """Return the containers whose resources differ. Falling memory limits come first, so the sum never overshoots."""
    found = []
    for container in [*pod_spec.init_containers(after), *pod_spec.containers(after)]:
        name = container["name"]
        if changed := _changed(effective(before, name), effective(after, name)):
            policies = {p["resourceName"]: p["restartPolicy"] for p in container.get("resizePolicy") or []}
            restarts = any(policies.get(resource) == "RestartContainer" for resource in changed)
            found.append(Change(name, restarts, container in pod_spec.init_containers(after)))
    return sorted(found, key=lambda change: not _lowered_memory(before, after, change.container))


def effective(pod: k8s.Pod, name: str) -> k8s.ResourceRequirements:
    """Return a container's resources, with the pod's limits where it has none of its own."""
    own = (pod_spec.find_container(pod, name) or {}).get("resources") or {}
    of_pod = get_in(pod["spec"], "resources", "limits") or {}
    return {**own, "limits": {**of_pod, **(own.get("limits") or {})}}


def pod_limits(pod: k8s.Pod) -> pod_resources.Amounts:
    """Return the pod's own CPU and memory limits, or the sum of its containers' limits if all have one."""
    names = [container["name"] for container in (*pod_spec.init_containers(pod), *pod_spec.containers(pod))]
    declared = set(RESIZABLE)
    for name in names:
        limits = _amounts(effective(pod, name), "limits")
        declared &= {resource for resource, amount in limits.items() if amount.milli_value}
    return {
        resource: amount
        for resource, amount in pod_resources.total(pod["spec"], "limits").items()
        if resource in declared
    }


def _memory_limit(pod: k8s.Pod, container: str | None) -> int:
    """Return the memory limit of a container, or with None that of the pod. 0 means no limit."""
    limits = pod_limits(pod) if container is None else _amounts(effective(pod, container), "limits")
    return limits["memory"].value if "memory" in limits else 0


def _lowered_memory(before: k8s.Pod, after: k8s.Pod, container: str | None) -> int:
    """Return the new memory limit if it is lower than the old one or there was none. Otherwise return 0."""
    old = _memory_limit(before, container)
    new = _memory_limit(after, container)
    return new if not old or new < old else 0


def lowers_memory(before: k8s.Pod, after: k8s.Pod) -> bool:
    names = [None, *(container["name"] for container in pod_spec.all_containers(after))]
    return any(_lowered_memory(before, after, name) for name in names)


def below_usage(before: k8s.Pod, after: k8s.Pod, usage: Mapping[str, int]) -> str:
    """Return why the new memory limits would kill something at once, or an empty string.

    `usage` is in bytes, of the containers that keep running.
    """
    problems = []
    total = sum(usage.values())
    if 0 < (limit := _lowered_memory(before, after, None)) <= total:
        problems.append(f"attempting to set pod memory limit ({limit}) below current usage ({total})")
    for name, used in usage.items():
        if 0 < (limit := _lowered_memory(before, after, name)) <= used:
            problems.append(f'attempting to set container "{name}" memory limit ({limit}) below current usage ({used})')
    if not problems:
        return ""
    return "cannot decrease memory limits: " + (problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]")


def event_text(what: str, pod: k8s.Pod, generation: int, error: str, minor: int) -> str:
    """Return the message of an event about a resize; `what` is `started`, `completed`, `error`, `Deferred` or
    `Infeasible`.

    Generation 0 is left out.
    """
    summary: dict[str, object] = {}
    for group in ("initContainers", "containers"):
        if containers := get_in(pod, "spec", group):
            summary[group] = [{"name": c["name"], "resources": c.get("resources") or {}} for c in containers]
    volumes = pod_spec.memory_volumes(pod)
    if volumes and api_changes.RESIZE_EVENTS_LIST_VOLUMES.is_in(minor):
        summary["volumes"] = [{"name": name, "emptyDir": source} for name, source in volumes.items()]
    if generation:
        summary["generation"] = generation
    if error:
        summary["error"] = error
    return f"Pod resize {what}: {json.dumps(summary, separators=(',', ':'))}"


def _changed(old: k8s.ResourceRequirements, new: k8s.ResourceRequirements) -> set[str]:
    found = set()
    for side in ("requests", "limits"):
        before = _amounts(old, side)
        after = _amounts(new, side)
        found |= {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
    return found
