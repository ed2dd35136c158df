"""Pure: what a pod asks for as a whole (component-helpers' resource.PodRequests and PodLimits)."""

from collections.abc import Mapping

from kubette.apimachinery import k8s, meta, quantity
from kubette.apimachinery.quantity import Quantity
from kubette.stdx.mappings import get_in

Amounts = dict[str, Quantity]


def amounts(given: Mapping[str, str] | None) -> Amounts:
    """Parse the quantities of a resource list."""
    return {name: quantity.parse(value) for name, value in (given or {}).items()}


def add(total: Amounts, more: Amounts) -> None:
    for name, amount in more.items():
        total[name] = total[name] + amount if name in total else amount


def total(spec: k8s.PodSpec, field: str, *, with_overhead: bool = True) -> Amounts:
    """Return a pod's `requests` or `limits`, unless `spec.resources` overrides them.

    They are the sum of its containers and sidecars, or the peak during its init containers if that is more.
    """
    found: Amounts = {}
    for container in spec.get("containers") or ():
        add(found, _of(container, field))
    sidecars: Amounts = {}
    peak: Amounts = {}
    for container in spec.get("initContainers") or ():
        moment = dict(sidecars)
        add(moment, _of(container, field))
        if container.get("restartPolicy") == "Always":
            sidecars = moment
        _raise_to(peak, moment)
    add(found, sidecars)
    _raise_to(found, peak)
    found |= _of(spec, field)
    if with_overhead:
        overhead = amounts(spec.get("overhead"))
        # Overhead is added only to existing limits. A resource without a limit stays unlimited.
        add(
            found,
            overhead if field == "requests" else {name: amount for name, amount in overhead.items() if found.get(name)},
        )
    return found


def held(pod: k8s.Pod, field: str) -> Amounts:
    """Like `total`, for a pod that may be in the middle of a resize.

    A container holds the larger of what it has and what it asks for.
    """
    statuses = {one["name"]: one for one in _container_statuses(pod) if one.get("resources") is not None}
    if not statuses:
        return total(pod["spec"], field)
    # The node will never grant an infeasible request, so it takes no room.
    is_infeasible = (meta.condition(pod, "PodResizePending") or {}).get("reason") == "Infeasible"

    def as_held(container: k8s.Container) -> k8s.Container:
        current = statuses.get(container["name"])
        if current is None:
            return container
        found = {} if is_infeasible else _of(container, field)
        _raise_to(found, _of(current, field))
        if field == "requests":
            _raise_to(found, amounts(current.get("allocatedResources")))
        texts = {name: str(amount) for name, amount in found.items()}
        return {**container, "resources": {"requests": texts} if field == "requests" else {"limits": texts}}

    spec = pod["spec"].copy()
    spec["containers"] = [as_held(one) for one in spec.get("containers") or ()]
    spec["initContainers"] = [
        as_held(one) if one.get("restartPolicy") == "Always" else one for one in spec.get("initContainers") or ()
    ]
    return total(spec, field)


def reported(pod: k8s.Pod) -> list[object]:
    """Return the parts of a pod's status that `held` reads. Comparing them is cheaper than adding them up."""
    found: list[object] = []
    for one in _container_statuses(pod):
        if one.get("resources") or one.get("allocatedResources"):
            found += [one["name"], one.get("resources"), one.get("allocatedResources")]
    if pending := meta.condition(pod, "PodResizePending"):
        found.append(pending.get("reason"))
    return found


def _container_statuses(pod: k8s.Pod) -> list[k8s.ContainerStatus]:
    status = pod.get("status") or {}
    return [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]


def _raise_to(found: Amounts, floor: Amounts) -> None:
    for name, amount in floor.items():
        if name not in found or found[name] < amount:
            found[name] = amount


def _of(owner: k8s.PodSpec | k8s.Container | k8s.ContainerStatus, field: str) -> Amounts:
    return amounts(get_in(owner, "resources", field))
