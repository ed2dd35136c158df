"""Pure: finds why a pod has no node."""

import itertools
import re
from collections.abc import Iterator

from kubette.api import node_selectors, pod_resources, taints, volumes
from kubette.apimachinery import k8s, meta, quantity
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import PLACEMENT, POD_NETWORK, WORKLOAD

UNSCHEDULED_S = 10.0


@PLACEMENT.error("pod-unschedulable", "a pod fits on no node", resources.PODS)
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
    # What follows the first sentence is about preemption.
    says = re.sub(r"^\d+/\d+ nodes are available: ", "", message).partition(". ")[0].removesuffix(".")
    why = "; ".join([f"the scheduler says: {says}", *reasons])
    needs = (POD_NETWORK,) if "node.kubernetes.io/not-ready" in keys else ()
    yield Seen(pod_states.where(pod), f"Pending: {message}", why, pod_states.describe(pod), needs=needs)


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


def _volume_places(facts: Facts, pod: k8s.Pod) -> Iterator[str]:
    """Say to which nodes the pod's volumes tie it. The scheduler gives only its first reason for each node."""
    for name in volumes.claims_of(pod):
        claim = facts.find(resources.PERSISTENTVOLUMECLAIMS, f"{meta.namespace(pod)}/{name}")
        volume = facts.find(resources.PERSISTENTVOLUMES, get_in(claim, "spec", "volumeName") or "")
        terms = get_in(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms") or ()
        pairs = itertools.product(facts.all(resources.NODES), terms)
        fitting = (
            node for node, term in pairs if node_selectors.term_matches(term, meta.labels(node), meta.name(node))
        )
        nodes = sorted(set(map(_with_state, fitting)))
        if terms:
            yield f"the volume of its claim {name} is only on {', '.join(nodes) or 'a node that does not exist'}"


def _with_state(node: k8s.Node) -> str:
    if get_in(node, "spec", "unschedulable"):
        return f"{meta.name(node)} (cordoned)"
    return meta.name(node) if meta.is_condition_true(node, "Ready") else f"{meta.name(node)} (NotReady)"


@WORKLOAD.symptom("pod-not-noticed", "no scheduler processes a pod", resources.PODS)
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
