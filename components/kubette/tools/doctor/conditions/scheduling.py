"""Pure: finds why a pod has no node."""

import re
from collections.abc import Iterator

from kubette.api import node_selectors, pod_resources, taints, volumes
from kubette.apimachinery import k8s, meta, quantity
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.failures import classify
from kubette.tools.doctor.finding import ERROR, WARNING, Seen, rule
from kubette.tools.doctor.links import link

UNSCHEDULED_S = 10.0
_USER_PRIORITY_MAX = 1_000_000_000
_OF_ROOM = "anti-affinity|free ports|Insufficient|Too many pods|ReadWriteOncePod"


@rule("pod-unschedulable", ERROR, "a pod fits on no node", resources.PODS)
def unschedulable(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    scheduled = reading.condition(pod, "PodScheduled")
    if get_in(pod, "status", "phase") != "Pending" or scheduled.get("reason") != "Unschedulable":
        return
    message = pod_states.scheduler_says(pod)
    reasons = [*_impossible_wishes(facts, pod), *_volume_places(facts, pod)]
    # Newer schedulers do not name the taints.
    found = [taint for node in facts.all(resources.NODES) for taint in get_in(node, "spec", "taints") or ()]
    strict = [taint for taint in found if taint["effect"] != "PreferNoSchedule"]
    if keys := sorted({taint["key"] for taint in strict if not taints.tolerates(pod, taint)}):
        reasons.append(f"it does not tolerate these taints: {', '.join(keys)}")
    if re.search(_OF_ROOM, message) and (deployment := _surging(facts, pod)):
        reasons.append(f"deployment/{deployment} still has all its old pods")
    why = "; ".join([f"the scheduler says: {', '.join(_reasons(message))}", *reasons])
    where = pod_states.where(pod)
    if "free ports" in message and (winner := _outranking(facts, pod)):
        what = f"it is Pending, and {pod_states.where(winner)} has its hostPort and a higher priority"
        yield Seen(where, what, why, "kubectl get priorityclasses", is_note=True)
    else:
        yield Seen(where, f"Pending: {message}", why, pod_states.describe(pod), about=(classify(message),))


@rule("replicas-exceed-nodes", WARNING, "a workload has more replicas than nodes")
def _replicas_exceed_nodes(facts: Facts) -> Iterator[Seen]:
    serving = {pod_states.owner_uid(pod) for pod in facts.all(resources.PODS) if pod_states.is_serving(pod)}
    for pod in facts.all(resources.PODS):
        message = pod_states.scheduler_says(pod)
        reasons = [reason for reason in _reasons(message) if not re.search("taint|node affinity/selector", reason)]
        is_only_reason = reasons and all("anti-affinity" in reason for reason in reasons)
        rules = get_in(pod, "spec", "affinity", "podAntiAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
        repels_itself = any(pod_states.is_selected(pod, pod, term.get("labelSelector") or {}) for term in rules or ())
        if is_only_reason and repels_itself and pod_states.owner_uid(pod) in serving and not _surging(facts, pod):
            where = pod_states.where(pod)
            why = "its replicas must keep apart, and anti-affinity rules out every node that could take it"
            remedy = "add a node, lower the replicas, or make the anti-affinity a preferred one"
            yield Seen(where, f"Pending: {message}", why, remedy, effects=(link("pod-unschedulable", at=(where,)),))


def _surging(facts: Facts, pod: k8s.Pod) -> str | None:
    """Return the Deployment that rolls this pod out while all its old pods are still there."""
    replica_set = next((each for each in facts.all(resources.REPLICASETS) if meta.is_controlled_by(pod, each)), None)
    for deployment in facts.all(resources.DEPLOYMENTS):
        if replica_set and meta.is_controlled_by(replica_set, deployment):
            status = deployment.get("status") or {}
            old = status.get("replicas", 0) - status.get("updatedReplicas", 0)
            if min(old, status.get("availableReplicas", 0)) >= deployment["spec"].get("replicas", 1):
                return meta.name(deployment)
    return None


def _impossible_wishes(facts: Facts, pod: k8s.Pod) -> Iterator[str]:
    """Name what the pod asks for and no node has, even when it is empty."""
    nodes = facts.all(resources.NODES)
    labels = {f"{key}={value}" for node in nodes for key, value in meta.labels(node).items()}
    for key, value in (pod["spec"].get("nodeSelector") or {}).items():
        if nodes and f"{key}={value}" not in labels:
            yield f"no node has the label {key}={value}"
    for name, amount in pod_resources.total(pod["spec"], "requests").items():
        offers = [quantity.parse(get_in(node, "status", "allocatable", name) or "0") for node in nodes]
        if offers and amount > max(offers):
            yield f"it requests {amount} of {name}, but the largest node has {max(offers)}"


def _outranking(facts: Facts, pod: k8s.Pod) -> k8s.Pod | None:
    """Return a pod that has this one's hostPort because the user has ranked it higher."""
    wanted = {port["hostPort"] for port in reading.declared_ports([pod]) if port.get("hostPort")}
    for other in facts.all(resources.PODS):
        is_higher = pod["spec"].get("priority", 0) < other["spec"].get("priority", 0) <= _USER_PRIORITY_MAX
        if is_higher and other["spec"].get("nodeName"):
            if any(port.get("hostPort") in wanted for port in reading.declared_ports([other])):
                return other
    return None


def _reasons(message: str) -> list[str]:
    """Split a scheduler's message into its reasons. What follows the first sentence is about preemption."""
    sentence = re.sub(r"^\d+/\d+ nodes are available: ", "", message).partition(". ")[0]
    return re.split(r", (?=\d+ )", sentence.removesuffix("."))


def _volume_places(facts: Facts, pod: k8s.Pod) -> Iterator[str]:
    """Say to which nodes the pod's volumes tie it. The scheduler gives only its first reason for each node."""
    for name in volumes.claims_of(pod):
        claim = facts.find(resources.PERSISTENTVOLUMECLAIMS, f"{meta.namespace(pod)}/{name}")
        volume = facts.find(resources.PERSISTENTVOLUMES, get_in(claim, "spec", "volumeName") or "")
        if terms := get_in(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms"):
            nodes = [_with_state(node) for node in facts.all(resources.NODES) if _is_selected(node, terms)]
            yield f"the volume of its claim {name} is only on {', '.join(nodes) or 'a node that does not exist'}"


def _is_selected(node: k8s.Node, terms: list[k8s.NodeSelectorTerm]) -> bool:
    return any(node_selectors.term_matches(term, meta.labels(node), meta.name(node)) for term in terms)


def _with_state(node: k8s.Node) -> str:
    if get_in(node, "spec", "unschedulable"):
        return f"{meta.name(node)} (cordoned)"
    return meta.name(node) if meta.is_condition_true(node, "Ready") else f"{meta.name(node)} (NotReady)"


@rule("pod-not-noticed", ERROR, "no scheduler processes a pod", resources.PODS)
def unnoticed(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    spec = pod.get("spec") or {}
    if gates := spec.get("schedulingGates"):
        what = f"SchedulingGated: it waits until these gates are removed: {', '.join(g['name'] for g in gates)}"
        yield Seen(pod_states.where(pod), what, is_note=True)
        return
    is_tried = spec.get("nodeName") or reading.condition(pod, "PodScheduled")
    if pod_states.is_active(pod) and not is_tried and reading.age_s(pod, facts.now) > UNSCHEDULED_S:
        why = f'no scheduler has tried to place it; its schedulerName is "{spec.get("schedulerName", "")}"'
        remedy = "check that a scheduler of that name runs, and look at its log"
        yield Seen(pod_states.where(pod), "Pending, without the condition PodScheduled", why, remedy)
