"""Pure: what a pod asks for and what a node has left (upstream: pkg/scheduler/framework/types.go).

Amounts are integers: thousandths of a CPU, and whole units of everything else.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Protocol, TypeVar

from kubette.api import pod_resources
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.quantity import Quantity
from kubette.stdx.mappings import get_in

Amounts = dict[str, int]
Key = TypeVar("Key")

# The default requests of a container that has none. They count for scoring, but never for filtering.
_RANKED_AT_LEAST = {"cpu": "100m", "memory": "200Mi"}
AMOUNT_MAX = 2**55  # 32 PiB. More counts as this, so that a hundred times a sum of two is an int64.


def _amounts(parsed: Mapping[str, Quantity]) -> Amounts:
    return {
        name: min(amount.milli_value if name == "cpu" else amount.value, AMOUNT_MAX) for name, amount in parsed.items()
    }


def requests(pod: k8s.Pod) -> Amounts:
    return _amounts(pod_resources.held(pod, "requests"))


def ranked_requests(pod: k8s.Pod) -> Amounts:
    """Like `requests`, with a default for each container that asks for no CPU or memory."""
    spec = pod["spec"].copy()
    spec["containers"] = [_with_default_requests(one) for one in spec.get("containers") or ()]
    spec["initContainers"] = [_with_default_requests(one) for one in spec.get("initContainers") or ()]
    return requests({**pod, "spec": spec})


def _with_default_requests(container: k8s.Container) -> k8s.Container:
    asked = get_in(container, "resources", "requests") or {}
    return {**container, "resources": {"requests": _RANKED_AT_LEAST | asked}}


def priority(pod: k8s.Pod) -> int:
    return pod["spec"].get("priority") or 0


def has_pod_affinity(pod: k8s.Pod) -> bool:
    affinity = pod["spec"].get("affinity")
    return bool(affinity and (affinity.get("podAffinity") or affinity.get("podAntiAffinity")))


def host_ports(pod: k8s.Pod) -> Iterator[tuple[str, str, int]]:
    """Yield the host IP, the protocol and the number of every port that the pod takes on its node."""
    spec = pod["spec"]
    for container in [
        *(spec.get("containers") or ()),
        *(c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always"),
    ]:
        for port in container.get("ports") or ():
            if port.get("hostPort"):
                yield port.get("hostIP") or "0.0.0.0", port.get("protocol") or "TCP", port["hostPort"]


def is_terminal(pod: k8s.Pod) -> bool:
    return get_in(pod, "status", "phase") in ("Succeeded", "Failed")


class Observer(Protocol):
    """An observer maintains data that is derived from nodes and their pods."""

    def node_set(self, node: "NodeInfo") -> None: ...

    def node_removed(self, node: "NodeInfo") -> None: ...

    def pod_counted(self, node: "NodeInfo", pod: k8s.Pod, sign: int) -> None:
        """Note that a pod was added (1) or removed (-1)."""


@dataclass(slots=True, eq=False)
class NodeInfo:
    """One node and the pods that are on it or assumed to be."""

    node: k8s.Node
    name: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    taints: list[k8s.Taint] = field(default_factory=list)
    images: dict[str, int] = field(default_factory=dict)  # name -> bytes
    allocatable: Amounts = field(default_factory=dict)
    pods: dict[str, k8s.Pod] = field(default_factory=dict)
    pods_with_affinity: dict[str, k8s.Pod] = field(default_factory=dict)
    requested: Amounts = field(default_factory=dict)
    ranked: Amounts = field(default_factory=dict)
    ports: dict[tuple[str, str, int], int] = field(default_factory=dict)
    priorities: dict[int, int] = field(default_factory=dict)  # how many pods have each
    observer: Observer | None = None

    def __post_init__(self) -> None:
        self.set_node(self.node)

    def set_node(self, node: k8s.Node) -> None:
        status = node.get("status") or {}
        self.node = node
        self.name = meta.name(node)
        self.labels = meta.labels(node)
        self.taints = get_in(node, "spec", "taints") or []
        self.images = {
            name: image.get("sizeBytes", 0) for image in status.get("images") or () for name in image.get("names") or ()
        }
        self.allocatable = _amounts(pod_resources.amounts(status.get("allocatable") or status.get("capacity")))
        if self.observer is not None:
            self.observer.node_set(self)

    def add_pod(self, pod: k8s.Pod) -> None:
        """Add a pod, or update one that is already here."""
        key = meta.key(pod)
        known = self.pods.get(key)
        self.pods[key] = pod
        self.pods_with_affinity.pop(key, None)
        if has_pod_affinity(pod):
            self.pods_with_affinity[key] = pod
        if known is not None:
            if _counted_part(known) == _counted_part(pod):
                return
            self._count(known, -1)
        self._count(pod, 1)

    def remove_pod(self, pod: k8s.Pod) -> None:
        key = meta.key(pod)
        self.pods_with_affinity.pop(key, None)
        if (known := self.pods.pop(key, None)) is not None:
            self._count(known, -1)

    def _count(self, pod: k8s.Pod, sign: int) -> None:
        for total, counted in ((self.requested, requests(pod)), (self.ranked, ranked_requests(pod))):
            for name, amount in counted.items():
                tally(total, name, sign * amount)
        for port in host_ports(pod):
            tally(self.ports, port, sign)
        tally(self.priorities, priority(pod), sign)
        if self.observer is not None:
            self.observer.pod_counted(self, pod, sign)


def tally(counts: dict[Key, int], key: Key, change: int) -> None:
    """Change a count, and remove its key at zero."""
    if count := counts.pop(key, 0) + change:
        counts[key] = count


def _counted_part(pod: k8s.Pod) -> tuple[object, ...]:
    return pod["spec"], meta.labels(pod), meta.is_being_deleted(pod), pod_resources.reported(pod)
