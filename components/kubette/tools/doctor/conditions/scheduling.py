"""Pure: finds why a pod has no node."""

import re
from collections.abc import Iterator

from kubette.api import node_selectors, pod_resources, taints, volumes
from kubette.apimachinery import k8s, meta, quantity
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading
from kubette.tools.doctor._failures import classify
from kubette.tools.doctor._links import link
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Seen

UNSCHEDULED_S = 10.0
_USER_PRIORITY_MAX = 1_000_000_000
_OF_ROOM = "anti-affinity|free ports|Insufficient|Too many pods|ReadWriteOncePod"
# The first match gives the advice. Cordons and taints come last, because they keep pods off some nodes on purpose.
_PHRASES = (
    (
        r"volume node affinity conflict|PersistentVolume's node affinity",
        "its volume cannot be used on the nodes that could take it",
        "the pod can run only where its volume is: kubectl describe pv; kubectl get nodes",
    ),
    (
        r"Insufficient (\S+)",
        "nodes have less {0} left than the pod requests",
        "lower resources.requests, or make room: kubectl describe nodes",
    ),
    (
        r"didn't match Pod's node affinity/selector",
        "nodes lack the labels that nodeSelector or nodeAffinity ask for",
        "kubectl get nodes --show-labels",
    ),
    (r"didn't have free ports", "the hostPort is taken", "kubectl get pods -A -o wide"),
    (r"anti-affinity rules", "nodes have a pod that must not run beside this one", "look at spec.affinity"),
    (r"pod affinity rules", "nodes lack the pod beside which this one must run", "look at spec.affinity"),
    (r"missing required label", "nodes lack the label of a topologyKey", "kubectl get nodes --show-labels"),
    (
        r"topology spread",
        "the pods would be spread unevenly, and tainted nodes count too unless nodeTaintsPolicy is Honor",
        "look at spec.topologySpreadConstraints",
    ),
    (r'persistentvolumeclaim "(\S+?)" not found', "the claim {0} does not exist", "kubectl get pvc; create it"),
    (r"unbound immediate PersistentVolumeClaims", "a claim has no volume yet", "kubectl get pvc; kubectl describe pvc"),
    (r"available persistent volumes", "no free volume on these nodes fits its claim", "kubectl get pv,pvc"),
    (r"no nodes available", "the cluster has no node that takes pods", "kubectl get nodes"),
    (r"Too many pods", "nodes have as many pods as they may have", "kubectl describe nodes"),
    (r"were unschedulable", "nodes are cordoned", "kubectl get nodes"),
    (
        r"untolerated taint \{([^}:,]+)",
        "nodes have the taint {0} and the pod does not tolerate it",
        "compare its tolerations with the taints: kubectl describe nodes",
    ),
)


def _untolerated(pod: k8s.Pod, nodes: list[k8s.Node]) -> list[str]:
    """Return the keys of the taints that keep the pod off nodes. Newer schedulers do not name them."""
    found = (taint for node in nodes for taint in get_in(node, "spec", "taints") or ())
    return sorted(
        {taint["key"] for taint in found if taint["effect"] != "PreferNoSchedule" and not taints.tolerates(pod, taint)}
    )


def unschedulable(facts: Facts) -> Iterator[Seen]:
    for pod in facts.all(resources.PODS):
        scheduled = reading.condition(pod, "PodScheduled")
        if get_in(pod, "status", "phase") == "Pending" and scheduled.get("reason") == "Unschedulable":
            message = scheduled.get("message") or ""
            keys = " or ".join(_untolerated(pod, facts.all(resources.NODES)))
            named = message.replace("untolerated taint(s)", f"untolerated taint {{{keys}}}")
            decoded = sorted(_decoded(reason, pod) for reason in _reasons(named))
            why = "; ".join(
                [*_impossible_wishes(facts, pod), *_volume_places(facts, pod), *(why for _, why, _ in decoded)]
            )
            if "free ports" in message and (winner := _outranking(facts, pod)):
                what = f"it is Pending, because {pod_states.where(winner)} has its hostPort and a higher priority"
                yield Seen(pod_states.where(pod), what, why, "kubectl get priorityclasses", is_note=True)
            elif re.search(_OF_ROOM, message) and (deployment := _surging(facts, pod)):
                why = f"{why}; deployment/{deployment} stops no old pod before a new one is ready"
                remedy = f"if its old pods are in the way, give its strategy a maxUnavailable of 1; {decoded[0][2]}"
                yield Seen(pod_states.where(pod), f"Pending: {message}", why, remedy)
            else:
                yield Seen(pod_states.where(pod), f"Pending: {message}", why, decoded[0][2], about=(classify(message),))


def _replicas_exceed_nodes(facts: Facts) -> Iterator[Seen]:
    """Report a workload that runs, but has more replicas than its own anti-affinity allows."""
    serving = {pod_states.owner_uid(pod) for pod in facts.all(resources.PODS) if pod_states.is_serving(pod)}
    for pod in facts.all(resources.PODS):
        message = reading.condition(pod, "PodScheduled").get("message") or ""
        reasons = [reason for reason in _reasons(message) if not re.search("taint|node affinity/selector", reason)]
        is_only_reason = reasons and all("anti-affinity" in reason for reason in reasons)
        if is_only_reason and _repels_itself(pod) and pod_states.owner_uid(pod) in serving and not _surging(facts, pod):
            where = pod_states.where(pod)
            why = "its replicas must keep apart, and each node that could take it is too close to one of them"
            remedy = "add a node, lower the replicas, or make the anti-affinity a preferred one"
            yield Seen(where, f"Pending: {message}", why, remedy, effects=(link("pod-unschedulable", at=(where,)),))


def _repels_itself(pod: k8s.Pod) -> bool:
    rules = get_in(pod, "spec", "affinity", "podAntiAffinity") or {}
    terms = rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
    return any(pod_states.is_selected(pod, pod, term.get("labelSelector") or {}) for term in terms)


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
    chosen = [node for node in nodes if reading.matches(meta.labels(node), pod["spec"].get("nodeSelector") or {})]
    if 0 < len(chosen) < len(nodes) and all(_untolerated(pod, [node]) for node in chosen):
        yield f"its nodeSelector leaves only {', '.join(map(meta.name, chosen))}, where it needs a toleration"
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


def _decoded(reason: str, pod: k8s.Pod) -> tuple[int, str, str]:
    """Return a reason's rank, its explanation and its advice. An unknown reason is quoted, and comes first."""
    for rank, (pattern, why, advice) in enumerate(_PHRASES):
        if found := re.search(pattern, reason):
            return rank, why.format(*found.groups()), advice
    return -1, f"the scheduler says: {reason}", pod_states.describe(pod)


def _volume_places(facts: Facts, pod: k8s.Pod) -> Iterator[str]:
    """Say to which nodes the pod's volumes tie it. The scheduler gives only its first reason for each node."""
    for name in volumes.claims_of(pod):
        claim = facts.find(resources.PERSISTENTVOLUMECLAIMS, f"{meta.namespace(pod)}/{name}")
        volume = facts.find(resources.PERSISTENTVOLUMES, get_in(claim, "spec", "volumeName") or "")
        if required := get_in(volume, "spec", "nodeAffinity", "required"):
            nodes = [_with_state(node) for node in facts.all(resources.NODES) if _is_selected(node, required)]
            yield f"the volume of its claim {name} is only on {', '.join(nodes) or 'a node that does not exist'}"


def _is_selected(node: k8s.Node, selector: k8s.NodeSelector) -> bool:
    terms = selector.get("nodeSelectorTerms") or ()
    return any(node_selectors.term_matches(term, meta.labels(node), meta.name(node)) for term in terms)


def _with_state(node: k8s.Node) -> str:
    if get_in(node, "spec", "unschedulable"):
        return f"{meta.name(node)} (cordoned)"
    return meta.name(node) if meta.is_condition_true(node, "Ready") else f"{meta.name(node)} (NotReady)"


def unnoticed(facts: Facts) -> Iterator[Seen]:
    """Report a pod that no scheduler has tried to schedule."""
    for pod in facts.all(resources.PODS):
        spec = pod.get("spec") or {}
        status = pod.get("status") or {}
        if gates := spec.get("schedulingGates"):
            why = f"it waits until these gates are removed: {', '.join(gate['name'] for gate in gates)}"
            yield Seen(
                pod_states.where(pod), f"SchedulingGated: {why}", why, "look at spec.schedulingGates", is_note=True
            )
            continue
        is_tried = bool(reading.condition(pod, "PodScheduled"))
        if (
            status.get("phase") == "Pending"
            and not spec.get("nodeName")
            and not is_tried
            and reading.age_s(pod, facts.now) > UNSCHEDULED_S
        ):
            scheduler = spec.get("schedulerName", "default-scheduler")
            if scheduler != "default-scheduler":
                why = f'its schedulerName is "{scheduler}", and no scheduler with that name is running'
                remedy = "leave schedulerName out, or start that scheduler"
            else:
                why = "no scheduler is running, or none has processed the pod yet"
                remedy = "kubectl get pods -n kube-system | grep scheduler"
            yield Seen(pod_states.where(pod), "Pending, and no Scheduled or FailedScheduling event", why, remedy)


CONDITIONS = (
    Condition("pod-unschedulable", ERROR, "a pod fits on no node", unschedulable),
    Condition("replicas-exceed-nodes", WARNING, "a workload has more replicas than nodes", _replicas_exceed_nodes),
    Condition("pod-not-noticed", ERROR, "no scheduler processes a pod", unnoticed),
)
