"""Pure: what a pod's containers get for themselves alone, and what they inherit from its init containers."""

from collections.abc import Callable, Collection, Mapping
from typing import TypeVar

from kubette.api import qos
from kubette.apimachinery import k8s, quantity
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

_Unit = TypeVar("_Unit")


def _guaranteed(pod: k8s.Pod, container: k8s.Container, resource: str) -> quantity.Quantity:
    has_pod_level = any((pod["spec"].get("resources") or {}).values())
    if has_pod_level or qos.qos_class(pod) != qos.GUARANTEED:
        return quantity.zero()
    return quantity.parse(get_in(container, "resources", "limits", resource) or "0")


def cpu_count(pod: k8s.Pod, container: k8s.Container) -> int:
    """Return how many CPUs the container owns under the CPU manager's static policy."""
    whole, fraction = divmod(_guaranteed(pod, container, "cpu").milli_value, 1000)
    return 0 if fraction else whole


def memory_bytes(pod: k8s.Pod, container: k8s.Container) -> int:
    """Return how much the memory manager's Static policy sets aside for the container."""
    return _guaranteed(pod, container, "memory").value


def short_lived(pod: k8s.Pod) -> list[str]:
    """Return the init containers that end before the next container starts."""
    return [container["name"] for container in pod_spec.init_containers(pod) if not pod_spec.is_sidecar(container)]


def reusable(pod: k8s.Pod, held: Mapping[str, Collection[_Unit]]) -> set[_Unit]:
    """Return the CPUs or devices that only such init containers hold. `held` has them by container."""
    passing: set[_Unit] = set()
    lasting: set[_Unit] = set()
    for name, units in held.items():
        (passing if name in short_lived(pod) else lasting).update(units)
    return passing - lasting


def peak(pod: k8s.Pod, need: Callable[[k8s.Container], int]) -> int:
    """Return the most that the pod's containers need at one time."""
    lasting = most = 0
    for container in [*pod_spec.init_containers(pod), *pod_spec.containers(pod)]:
        most = max(most, lasting + need(container))
        if container["name"] not in short_lived(pod):
            lasting += need(container)
    return most
