"""Pure: whether a pod that was bound to this node may run here (lifecycle's predicate admission handler).

The scheduler decided on what it knew; the node has the last word, because two schedulers, a stale cache or a changed
label may be wrong.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubette.api import node_selectors, pod_resources, qos, taints
from kubette.apimachinery import k8s, meta, quantity
from kubette.kubelet.decisions import sysctls
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

OS_LABEL = "kubernetes.io/os"
_FIRST_RESOURCES = ("pods", "cpu", "memory", "ephemeral-storage")
_OF_CONTROL_PLANE = {"cpu": 650, "memory": 100 << 20}  # what kubeadm's four static pods request together
_MEMORY_PRESSURE_TAINT: k8s.Taint = {"key": "node.kubernetes.io/memory-pressure", "effect": "NoSchedule"}


@dataclass(frozen=True, slots=True)
class Rejection:
    """Reason and message of the failed pod."""

    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class Shortage:
    """A resource of which the node has too little for a pod. CPU is counted in thousandths."""

    resource: str
    requested: int
    used: int
    capacity: int

    @property
    def missing(self) -> int:
        return self.requested + self.used - self.capacity


WRONG_LABELS = Rejection(
    "NodeAffinity", "Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector"
)


def admit(
    pod: k8s.Pod,
    others: Iterable[k8s.Pod],
    node: k8s.Node,
    allocatable: Mapping[str, str],
    unsafe_sysctls: Collection[str] = (),
    counts_resources: bool = True,
) -> Rejection | None:
    """Return why the pod may not run, or None if it may.

    `others` are the pods that are admitted and not finished; `allocatable` is asked of a live node, not of the API.
    """
    active = [p for p in others if pod_spec.uid(p) != pod_spec.uid(pod)]
    if refusal := sysctls.refusal(pod, unsafe_sysctls):
        return Rejection("SysctlForbidden", f"forbidden sysctl: {refusal}")
    if rejection := _operating_system(pod):
        return rejection
    if counts_resources and (rejection := room(pod, active, allocatable)):
        return rejection
    labels = get_in(node, "metadata", "labels") or {}
    if not node_affinity_matches(pod, labels, str(get_in(node, "metadata", "name", default=""))):
        return WRONG_LABELS
    if _ports_collide(pod, active):
        return _failed("NodePorts", "node(s) didn't have free ports for the requested pod ports")
    if pod_spec.is_static(pod):
        return None
    for taint in get_in(node, "spec", "taints") or []:
        if taint.get("effect") == "NoExecute" and not taints.tolerates(pod, taint):
            return _failed("TaintToleration", "node(s) had taints that the pod didn't tolerate")
    return None


def _failed(predicate: str, why: str) -> Rejection:
    return Rejection(predicate, f"Predicate {predicate} failed: {why}")


def under_pressure(pod: k8s.Pod, conditions: Sequence[str]) -> Rejection | None:
    """Reject a pod that is not critical while the node is under pressure.

    Memory pressure alone keeps out only BestEffort pods that do not tolerate it.
    """
    if not conditions or pod_spec.is_critical(pod):
        return None
    if list(conditions) == ["MemoryPressure"] and (
        qos.qos_class(pod) != qos.BEST_EFFORT or taints.tolerates(pod, _MEMORY_PRESSURE_TAINT)
    ):
        return None
    return Rejection("Evicted", f"The node had condition: [{' '.join(conditions)}]. ")


def _operating_system(pod: k8s.Pod) -> Rejection | None:
    """Reject a pod that asks for another operating system. A node runs Linux, whatever its label says."""
    if get_in(pod["metadata"], "labels", OS_LABEL, default="linux") != "linux":
        return Rejection(
            "PodOSSelectorNodeLabelDoesNotMatch",
            "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label",
        )
    if get_in(pod["spec"], "os", "name", default="linux") != "linux":
        return Rejection("PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS")
    return None


def is_extended(resource: str) -> bool:
    """Return whether this is an extended resource, such as `example.com/dongle`."""
    return "/" in resource and "kubernetes.io/" not in resource


def requests_of(pod: k8s.Pod) -> dict[str, int]:
    """Return the pod's requests, including one of the node's `pods`. CPU is counted in thousandths."""
    requests = {name: _number(name, amount) for name, amount in pod_resources.total(pod["spec"], "requests").items()}
    # Resources that a claim provides do not count against the node.
    for mapping in get_in(pod, "status", "extendedResourceClaimStatus", "requestMappings") or ():
        requests.pop(mapping["resourceName"], None)
    return {**requests, "pods": 1}


def _number(resource: str, amount: quantity.Quantity) -> int:
    return amount.milli_value if resource == "cpu" else amount.value


def shortages(pod: k8s.Pod, active: Iterable[k8s.Pod], allocatable: Mapping[str, str]) -> list[Shortage]:
    """Return the resources that the node lacks for the pod, in upstream's order."""
    used: Counter[str] = Counter()
    for other in active:
        used.update(requests_of(other))
    wanted = requests_of(pod)
    available = {"pods": "110", **allocatable}
    found = []
    for name in dict.fromkeys([*_FIRST_RESOURCES, *sorted(wanted)]):
        # An extended resource that the node does not list may belong to the cluster, so the node does not count it.
        if not wanted.get(name) or (is_extended(name) and name not in available):
            continue
        shortage = Shortage(name, wanted[name], used[name], _number(name, quantity.parse(available.get(name, "0"))))
        if shortage.missing > 0:
            found.append(shortage)
    return found


def is_excused(pod: k8s.Pod, shortage: Shortage) -> bool:
    """Return whether a pod of kubeadm's may start although it does not fit, because the node is too small for them.

    A real server has room for them, so rejecting the pod would show no mistake of the user's.
    """
    labels = meta.labels(pod)
    is_kubeadms = pod_spec.is_static(pod) and labels.get("tier") == "control-plane"
    needed = _OF_CONTROL_PLANE.get(shortage.resource, 0)
    return is_kubeadms and shortage.capacity < needed and shortage.requested <= needed


def room(pod: k8s.Pod, active: list[k8s.Pod], allocatable: Mapping[str, str]) -> Rejection | None:
    """Return a rejection if the node lacks the resources to run the pod beside the active pods."""
    found = shortages(pod, active, allocatable)
    if not found:
        return None
    first = found[0]
    numbers = f"requested: {first.requested}, used: {first.used}, capacity: {first.capacity}"
    return Rejection(f"OutOf{first.resource}", f"Node didn't have enough resource: {first.resource}, {numbers}")


def node_affinity_matches(pod: k8s.Pod, labels: Mapping[str, str], node_name: str) -> bool:
    """Return whether the node satisfies the pod's nodeSelector and required node affinity."""
    return node_selectors.required_matches(pod, labels, node_name)


def _host_ports(pod: k8s.Pod) -> set[tuple[str, str, int]]:
    ports = set()
    for container in pod_spec.long_running_containers(pod):
        for port in container.get("ports") or []:
            if port.get("hostPort"):
                ports.add((port.get("hostIP") or "0.0.0.0", port.get("protocol") or "TCP", int(port["hostPort"])))
    return ports


def _ports_collide(pod: k8s.Pod, others: list[k8s.Pod]) -> bool:
    wanted = _host_ports(pod)
    if not wanted:
        return False
    taken = {entry for other in others for entry in _host_ports(other)}
    for ip, protocol, port in wanted:
        for other_ip, other_protocol, other_port in taken:
            if (protocol, port) == (other_protocol, other_port) and (ip == other_ip or "0.0.0.0" in (ip, other_ip)):
                return True
    return False
