"""Pure: the Node object this kubelet registers and the status it reports (nodestatus setters).

`conditions` keep their transition time while their status is the same; heartbeats alone do not justify a write.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from kubette.api import changes
from kubette.apimachinery import k8s, quantity, timestamps
from kubette.component_base.feature_gates import FeatureGates
from kubette.kubelet.cri.runtime_state import Abilities
from kubette.kubelet.decisions import admission, eviction
from kubette.stdx.mappings import without_keys

IMAGE_NAMES_MAX = 5
# Upstream's scheduler and API server give a pod that uses one of these only to a node that declares it.
# Of the others that 1.38 has, ExtendWebSocketsToKubelet concerns no pod, and the rest are off by default.
DECLARED_FEATURES = (
    "DRAOptionalNodeOperations",
    "InPlacePodLevelResourcesVerticalScaling",
    "InPlacePodVerticalScalingInitContainers",
    "InPlacePodVerticalScalingMemoryBackedVolumes",
    "RestartAllContainersOnContainerExits",
)


@dataclass(frozen=True, slots=True)
class Machine:
    """Describes the machine. It is read once, when the kubelet starts."""

    cpus: int
    memory_bytes: int
    disk_bytes: int
    inodes: int
    machine_id: str
    system_uuid: str
    boot_id: str
    kernel_version: str
    os_image: str
    architecture: str
    swap_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Facts:
    """Holds the inputs of the node's status."""

    node_name: str
    hostname: str
    machine: Machine
    release: tuple[int, int]
    git_version: str
    runtime_version: str = ""
    addresses: tuple[str, ...] = ()
    port: int = 10250
    max_pods: int = 110
    reserved: tuple[Mapping[str, str], ...] = ()
    eviction_hard: Mapping[str, str] = field(default_factory=dict)
    pressure: frozenset[str] = frozenset()
    not_ready: tuple[str, ...] = ()  # why, in upstream's texts
    provider_id: str = ""
    abilities: Abilities = field(default_factory=Abilities)
    images: tuple[k8s.ContainerImage, ...] = ()
    declared: Mapping[str, str] = field(default_factory=dict)  # resources that the node has, whatever its machine has
    healthy: Mapping[str, str] = field(default_factory=dict)  # how much of them is allocatable, if not all
    declared_features: tuple[str, ...] = ()


def declared_features(gates: FeatureGates) -> tuple[str, ...]:
    return tuple(name for name in DECLARED_FEATURES if gates[name] and gates["NodeDeclaredFeatures"])


def capacity(machine: Machine, max_pods: int) -> dict[str, str]:
    return {
        "cpu": str(machine.cpus),
        "ephemeral-storage": f"{machine.disk_bytes // 1024}Ki",
        "hugepages-1Gi": "0",
        "hugepages-2Mi": "0",
        "memory": f"{machine.memory_bytes // 1024}Ki",
        "pods": str(max_pods),
    }


def allocatable(
    machine: Machine, max_pods: int, reserved: Iterable[Mapping[str, str]], eviction_hard: Mapping[str, str]
) -> dict[str, str]:
    """Return the capacity minus the system's reservations and the hard eviction thresholds."""
    total = capacity(machine, max_pods)
    cpu = quantity.parse(total["cpu"]).milli_value
    memory = machine.memory_bytes
    disk = machine.disk_bytes
    for share in reserved:
        cpu -= quantity.parse(share.get("cpu", "0")).milli_value
        memory -= quantity.parse(share.get("memory", "0")).value
        disk -= quantity.parse(share.get("ephemeral-storage", "0")).value
    if "memory.available" in eviction_hard:
        memory -= eviction.threshold_value(eviction_hard["memory.available"], machine.memory_bytes)
    if "nodefs.available" in eviction_hard:
        disk -= eviction.threshold_value(eviction_hard["nodefs.available"], machine.disk_bytes)
    return {
        **total,
        "cpu": str(quantity.of_milli(max(cpu, 0))),
        "memory": f"{max(memory, 0) // 1024}Ki",
        "ephemeral-storage": total["ephemeral-storage"] if disk == machine.disk_bytes else str(max(disk, 0)),
    }


def extended_resources(status: k8s.NodeStatus) -> dict[str, str]:
    """Return the resources that others have patched into the node's capacity. All of each is allocatable."""
    return {name: amount for name, amount in (status.get("capacity") or {}).items() if admission.is_extended(name)}


def default_labels(hostname: str, architecture: str) -> dict[str, str]:
    return {
        "beta.kubernetes.io/arch": architecture,
        "beta.kubernetes.io/os": "linux",
        "kubernetes.io/arch": architecture,
        "kubernetes.io/hostname": hostname,
        "kubernetes.io/os": "linux",
    }


def initial_node(
    facts: Facts, labels: Mapping[str, str], taints: list[k8s.Taint], old: k8s.Node | None, now: float
) -> k8s.Node:
    """Return the Node that the kubelet registers."""
    spec: k8s.NodeSpec = {"taints": taints} if taints else {}
    if facts.provider_id:
        spec["providerID"] = facts.provider_id
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": facts.node_name,
            "labels": {**default_labels(facts.hostname, facts.machine.architecture), **labels},
            "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
        },
        "spec": spec,
        "status": compute_status(facts, (old or {}).get("status") or {}, now),
    }


def compute_status(facts: Facts, old: k8s.NodeStatus, now: float) -> k8s.NodeStatus:
    """Compute the node's complete status. `old` is the status in the API server."""
    machine = facts.machine
    info: k8s.NodeSystemInfo = {
        "machineID": machine.machine_id,
        "systemUUID": machine.system_uuid,
        "bootID": machine.boot_id,
        "kernelVersion": machine.kernel_version,
        "osImage": machine.os_image,
        "containerRuntimeVersion": facts.runtime_version,
        "kubeletVersion": facts.git_version,
        "kubeProxyVersion": facts.git_version if facts.release < (1, 33) and facts.git_version != "v1.31.0" else "",
        "operatingSystem": "linux",
        "architecture": machine.architecture,
    }
    if machine.swap_bytes and facts.release >= (1, 33):
        info["swap"] = {"capacity": machine.swap_bytes}
    addresses: list[k8s.NodeAddress] = [{"type": "InternalIP", "address": ip} for ip in facts.addresses]
    handlers: list[k8s.NodeRuntimeHandler] = [
        {"name": name, "features": {"recursiveReadOnlyMounts": read_only, "userNamespaces": users}}
        for name, read_only, users in facts.abilities.handlers
    ]
    extended = {**extended_resources(old), **facts.declared}
    status: k8s.NodeStatus = {"declaredFeatures": list(facts.declared_features)} if facts.declared_features else {}
    if handlers and facts.release >= (1, 31):
        status["runtimeHandlers"] = handlers
    if handlers and facts.release >= (1, 33):
        status["features"] = {"supplementalGroupsPolicy": facts.abilities.strict_groups}
    for_pods = allocatable(machine, facts.max_pods, facts.reserved, facts.eviction_hard)
    total = capacity(machine, facts.max_pods)
    if changes.DECIMAL_EPHEMERAL_STORAGE.is_in(facts.release[1]):
        for amounts in (total, for_pods):
            amounts["ephemeral-storage"] = str(quantity.parse(amounts["ephemeral-storage"]).value)
    return status | {
        "addresses": [*addresses, {"type": "Hostname", "address": facts.hostname}],
        "capacity": _canonical({**total, **extended}),
        "allocatable": _canonical({**for_pods, **extended, **facts.healthy}),
        "conditions": conditions(facts, old.get("conditions") or [], now),
        "daemonEndpoints": {"kubeletEndpoint": {"Port": facts.port}},
        "nodeInfo": info,
        "images": list(facts.images),
    }


def _canonical(amounts: Mapping[str, str]) -> dict[str, str]:
    """Spell the amounts as the API server stores them. Otherwise an unchanged status would seem to differ."""
    return {name: str(quantity.parse(amount)) for name, amount in amounts.items()}


def image_list(images: Iterable[tuple[list[str], int]], images_max: int) -> tuple[k8s.ContainerImage, ...]:
    """Turn names and sizes into the status's images, largest first. A maximum of -1 means no limit."""
    entries: list[k8s.ContainerImage] = [
        {"names": names[:IMAGE_NAMES_MAX], "sizeBytes": size} for names, size in images if names
    ]
    entries.sort(key=lambda e: (-e["sizeBytes"], e["names"]))
    return tuple(entries if images_max < 0 else entries[:images_max])


_TEXTS = {
    "MemoryPressure": (
        ("KubeletHasInsufficientMemory", "kubelet has insufficient memory available"),
        ("KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
    ),
    "DiskPressure": (
        ("KubeletHasDiskPressure", "kubelet has disk pressure"),
        ("KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ),
    "PIDPressure": (
        ("KubeletHasInsufficientPID", "kubelet has insufficient PID available"),
        ("KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ),
}
# Condition and its status -> the reason of the event about it.
EVENT_REASONS = {
    ("MemoryPressure", "True"): "NodeHasInsufficientMemory",
    ("MemoryPressure", "False"): "NodeHasSufficientMemory",
    ("DiskPressure", "True"): "NodeHasDiskPressure",
    ("DiskPressure", "False"): "NodeHasNoDiskPressure",
    ("PIDPressure", "True"): "NodeHasInsufficientPID",
    ("PIDPressure", "False"): "NodeHasSufficientPID",
    ("Ready", "True"): "NodeReady",
    ("Ready", "False"): "NodeNotReady",
}


def conditions(facts: Facts, old: list[k8s.NodeCondition], now: float) -> list[k8s.NodeCondition]:
    """Compute the kubelet's four conditions, and keep those of other components, such as NetworkUnavailable."""
    before = {c["type"]: c for c in old}
    answer = []
    for kind, (bad, good) in _TEXTS.items():
        under = kind in facts.pressure
        reason, message = bad if under else good
        answer.append(_condition(kind, "True" if under else "False", reason, message, before, now))
    if facts.not_ready:
        text = facts.not_ready[0] if len(facts.not_ready) == 1 else f"[{', '.join(facts.not_ready)}]"
        answer.append(_condition("Ready", "False", "KubeletNotReady", text, before, now))
    else:
        answer.append(_condition("Ready", "True", "KubeletReady", "kubelet is posting ready status", before, now))
    own = {c["type"] for c in answer}
    return [c for c in old if c["type"] not in own] + answer


def _condition(
    kind: str, status: str, reason: str, message: str, before: Mapping[str, k8s.NodeCondition], now: float
) -> k8s.NodeCondition:
    known = before.get(kind)
    stamp = timestamps.format_time(now)
    same = known is not None and known.get("status") == status
    return {
        "type": kind,
        "status": status,
        "lastHeartbeatTime": stamp,
        "lastTransitionTime": known["lastTransitionTime"] if same and known is not None else stamp,
        "reason": reason,
        "message": message,
    }


def without_heartbeats(status: k8s.NodeStatus) -> dict[str, object]:
    """Return a status that can be compared, since heartbeat times always differ."""
    kept = [without_keys(condition, ["lastHeartbeatTime"]) for condition in status.get("conditions") or []]
    return {**status, "conditions": kept}


def status_patch(old: k8s.NodeStatus, new: k8s.NodeStatus) -> dict[str, object]:
    """Return the strategic merge patch of `status`. It sets the kubelet's fields whole, and conditions by type."""
    patch: dict[str, object] = {"conditions": new["conditions"]}
    for name in ("capacity", "allocatable"):
        # Only what differs is sent: `old` may be stale, and must not bring back an extended resource that was removed
        # since.
        shown = old[name] if old.get(name) else {}
        changed: dict[str, str | None] = {
            resource: amount for resource, amount in new[name].items() if shown.get(resource) != amount
        }
        changed |= dict.fromkeys(filter(admission.is_extended, shown.keys() - new[name].keys()))
        if changed:
            patch[name] = changed
    for whole in ("daemonEndpoints", "nodeInfo", "images", "runtimeHandlers", "features"):
        if whole in new and old.get(whole) != new[whole]:
            patch[whole] = new[whole]
    if old.get("declaredFeatures") != new.get("declaredFeatures"):
        patch["declaredFeatures"] = new.get("declaredFeatures")
    if old.get("addresses") != new["addresses"]:
        patch["addresses"] = [{"$patch": "replace"}, *new["addresses"]]
    return patch


def network_error(condition: tuple[bool, str, str] | None) -> str:
    """Return upstream's message for a network that is not ready, or an empty string if it is ready."""
    return _not_ready(condition, "network not ready: NetworkReady")


def runtime_error(condition: tuple[bool, str, str] | None) -> str:
    return _not_ready(condition, "not ready: RuntimeReady")


def _not_ready(condition: tuple[bool, str, str] | None, what: str) -> str:
    if condition is None:
        return "container runtime status check may not have completed yet"
    ready, reason, message = condition
    return "" if ready else f"container runtime {what}=false reason:{reason} message:{message}"
