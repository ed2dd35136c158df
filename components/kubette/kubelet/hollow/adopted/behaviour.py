"""Pure: how a pod of a copy behaves on its node, as settings for its `Book`."""

import hashlib
import ipaddress
import math
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from kubette.api.copies import record, signatures
from kubette.api.copies.record import Conduct, Original, Trouble
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.status import container_statuses
from kubette.stdx.mappings import get_in

_KILLED = 137
_LONG_GRACE_S = 60
_EVICTED_STOP_S_MIN = 1.0  # By then, our own cache shows that the budget has been charged.
_REPAIRS = {"exit-code", "fail-probes", "pull-error", "run-for"}  # With one of these, the user decides about health.
# The controllers of the copy remove these themselves.
_OWN_FINALIZERS = ("batch.kubernetes.io/job-tracking", meta.DELETE_DEPENDENTS, meta.ORPHAN_DEPENDENTS)
# Many network plugins give their nodes no range. RFC 2544 and RFC 5180 reserve these for tests.
_SPARE_IPV4 = "198.18.0.0/15"
_SPARE_IPV6 = "2001:2::/64"


@dataclass(frozen=True, slots=True)
class Pace:
    """How long things take. A rehearsal wants times to plan with, and no work for a crash that changes nothing."""

    stop_s: float = 0.0  # A pod takes this long to stop, if its grace period allows it.
    repeats_crashes: bool = True


def is_backing_off(status: k8s.PodStatus) -> bool:
    reasons = (get_in(one, "state", "waiting", "reason") for one in container_statuses.all_of(status))
    return "CrashLoopBackOff" in reasons


def conduct_of(original: Original, pod: k8s.Pod) -> Conduct:
    """Return what the pod did in the original, or else what its siblings did."""
    own = original["troubled"].get(meta.uid(pod))
    if own is not None:
        return own
    model = record.model_of(original, pod, meta.namespace(pod)) or {}
    conduct = model.get("conduct", {})
    return {} if conduct and meta.uid(pod) in original["spared"] else conduct


def settings(
    original: Original,
    pod: k8s.Pod,
    annotated: Object,
    budgets: Iterable[k8s.PodDisruptionBudget],
    stop_s_min: float = 0.0,
) -> Object:
    """Return the settings of a pod. `annotated` are those of its annotations, and `budgets` those of its namespace."""
    model = record.model_of(original, pod, meta.namespace(pod)) or {}
    made: Object = {"start-delay": model.get("startsIn", 0)}
    if pod_spec.is_deleted(pod):
        made["stop-delay"] = max(_stop_s(pod, budgets), min(stop_s_min, pod_spec.grace_period_s(pod)))
    if pod_spec.restart_policy(pod) != "Always":
        made["stop-code"] = _KILLED  # An exit code of 0 would count as work that is done.
    if "exit-code" not in annotated:
        made["run-for"] = math.inf
    if not _REPAIRS & annotated.keys():
        made["containers"] = _container_settings(pod, conduct_of(original, pod))
    return made | annotated


def _stop_s(pod: k8s.Pod, budgets: Iterable[k8s.PodDisruptionBudget]) -> float:
    """Return how long a deleted pod takes to stop.

    An evicted pod must stay until the disruption controller has seen it go. Otherwise its budget would take a
    replacement of the same name for the evicted pod, and refuse further evictions for two minutes.
    """
    if any(meta.name(pod) in disrupted_pods(budget) for budget in budgets):
        return pod_spec.grace_period_s(pod)
    is_evicted = (meta.condition(pod, "DisruptionTarget") or {}).get("reason") == "EvictionByEvictionAPI"
    sleeps = [get_in(one, "lifecycle", "preStop", "sleep", "seconds", default=0) for one in pod_spec.containers(pod)]
    return float(max([*sleeps, _EVICTED_STOP_S_MIN if is_evicted else 0]))


def disrupted_pods(budget: k8s.PodDisruptionBudget) -> Collection[str]:
    return get_in(budget, "status", "disruptedPods") or ()


def _container_settings(pod: k8s.Pod, conduct: Conduct) -> dict[str, Object]:
    found = {}
    for name, trouble in conduct.get("troubles", {}).items():
        container = pod_spec.find_container(pod, name)
        if container is not None and trouble.get("signature") in (None, signatures.of(container)):
            found[name] = _of_trouble(trouble)
    return found


def _of_trouble(trouble: Trouble) -> Object:
    made: Object = {}
    if "waiting" in trouble:
        made["waiting"] = trouble["waiting"]
    if "failedProbe" in trouble:
        made["fail-probes"] = [trouble["failedProbe"]]
    if trouble.get("hangs"):
        made["run-for"] = math.inf
    if "exitCode" in trouble:
        made |= {"run-for": trouble["runsFor"], "exit-code": trouble["exitCode"], "exit-reason": trouble["exitReason"]}
    return made


def keeps_status(original: Original, pod: k8s.Pod, conduct: Conduct) -> bool:
    """Return whether nothing would happen to a pod by itself, so that its status can stay as it is."""
    if pod_spec.is_deleted(pod):
        return meta.uid(pod) in original["undeletable"]
    has_crashes = any("exitCode" in one for one in conduct.get("troubles", {}).values())
    if has_crashes or "activeDeadlineSeconds" in pod["spec"]:
        return False
    return meta.uid(pod) in original["troubled"] or (_is_at_rest(pod) and meta.is_condition_true(pod, "Ready"))


def _is_at_rest(pod: k8s.Pod) -> bool:
    """Return whether all containers are ready, and all readiness gates are open."""
    gates = [gate["conditionType"] for gate in pod["spec"].get("readinessGates") or ()]
    return all(meta.is_condition_true(pod, kind) for kind in ("ContainersReady", *gates))


def gates_to_open(pod: k8s.Pod, conduct: Conduct, now: float) -> list[k8s.PodCondition]:
    """Return the conditions that the pod's operator would set."""
    opened: list[k8s.PodCondition] = []
    for gate in pod["spec"].get("readinessGates") or ():
        kind = gate["conditionType"]
        if kind in conduct.get("openGates", ()) and not meta.is_condition_true(pod, kind):
            opened.append({"type": kind, "status": "True", "lastTransitionTime": timestamps.format_time(now)})
    return opened


def for_resuming(pod: k8s.Pod) -> k8s.Pod:
    """Return the pod with its images spelt as in its spec. A real runtime reports their full names."""
    status = pod["status"].copy()
    for group in container_statuses.Group:
        respelt = []
        for shown in group.entries(status):
            container = pod_spec.find_container(pod, shown["name"]) or {}
            required: k8s.ContainerStatus = {"restartCount": 0, "state": {}}  # A manifest may leave these out.
            respelt.append(required | shown | {"image": container.get("image", "")})
        status[group.value] = respelt
    return pod | {"status": status}


def address(pod: k8s.Pod, node: k8s.Node, taken: Collection[str]) -> str:
    """Return an address for a new pod. It never runs out, because the original's plugin may have had more."""
    host_address = next(iter(host_addresses(node)), "")
    if pod_spec.host_network(pod):
        return host_address
    spare = _SPARE_IPV6 if ":" in host_address else _SPARE_IPV4
    network = ipaddress.ip_network(get_in(node, "spec", "podCIDR") or spare, strict=False)
    first = int.from_bytes(hashlib.sha256(meta.uid(pod).encode()).digest()[:8])
    usable = max(1, network.num_addresses - 3)
    for step in range(len(taken) + 1):
        candidate = str(network.network_address + 2 + (first + step) % usable)
        if candidate not in taken:
            break
    return candidate


def host_addresses(node: k8s.Node) -> tuple[str, ...]:
    """Return the node's first address of each family."""
    by_family: dict[bool, str] = {}
    for one in get_in(node, "status", "addresses") or ():
        if one["type"] == "InternalIP":
            by_family.setdefault(":" in one["address"], one["address"])
    return tuple(by_family.values())


def foreign_finalizers(pod: k8s.Pod) -> list[str]:
    return [name for name in meta.finalizers(pod) if name not in _OWN_FINALIZERS]


def stop_doubts(pod: k8s.Pod, is_operated: bool) -> list[str]:
    """Say what is a guess about the end of a deleted pod."""
    doubts = []
    grace_s = pod["spec"].get("terminationGracePeriodSeconds", 0)
    if grace_s > _LONG_GRACE_S:
        doubts.append(f"Its pods stop early here, but may use their whole grace period of {grace_s} s.")
    if finalizers := ", ".join(foreign_finalizers(pod)):
        fate = "is removed at once" if is_operated else "stays for ever"
        doubts.append(f"The finalizer {finalizers} {fate}, because its controller does not run here.")
    return doubts


def workload(pod: k8s.Pod) -> k8s.ObjectReference:
    """Return the subject of a pod's caveats. That is its owner, so that all its siblings share one."""
    owner = meta.controller_of(pod) or meta.controller_reference(pod, "v1", "Pod")
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "namespace": meta.namespace(pod),
        "name": owner["name"],
        "uid": owner["uid"],
    }
