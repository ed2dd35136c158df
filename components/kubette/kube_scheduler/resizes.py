"""Pure: DeferredPodScheduling: preemption for a running pod whose resize does not fit on its node.

The kubelet marks the resize as Deferred. The scheduler evicts less important pods from that node until the resize fits,
and then sets the condition SchedulerEvaluationCompleted. The kubelet alone grants the resize, and removes both.
"""

from dataclasses import replace
from typing import NamedTuple

from kubette.apimachinery import k8s, meta
from kubette.kube_scheduler import preemption
from kubette.kube_scheduler.framework import FitError, Profile, Rejection, Snapshot, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo, is_terminal
from kubette.kube_scheduler.plugins.node_resources import NodeResourcesFit
from kubette.kube_scheduler.profiles import RESIZES, Policy
from kubette.stdx.mappings import get_in

EVALUATED: k8s.PodCondition = {"type": "SchedulerEvaluationCompleted", "status": "True", "reason": "DeferredPodResize"}
_DISABLED = unresolvable("node had resize preemption disabled")
_NOT_HELPFUL = unresolvable("Preemption is not helpful for pod resize")
_NO_VICTIMS = unresolvable("No preemption victims found for pod resize")


class Shortage(NamedTuple):
    message: str
    candidate: preemption.Candidate | None


def awaits_evaluation(policy: Policy, pod: k8s.Pod) -> bool:
    if RESIZES not in policy.enabled["filter"] or not _is_deferred(pod):
        return False
    done = meta.condition(pod, EVALUATED["type"]) or {}
    is_evaluated = EVALUATED.items() <= done.items() and done.get("observedGeneration") == meta.generation(pod)
    return not (is_evaluated or is_terminal(pod) or meta.is_being_deleted(pod))


def judge(policy: Policy, pod: k8s.Pod, snapshot: Snapshot, budgets: preemption.Budgets) -> Shortage | None:
    """Return why the resize does not fit and whose eviction would help, or None if it fits."""
    home = next((node for node in snapshot.nodes if node.name == pod["spec"]["nodeName"]), None)
    if home is None:
        return Shortage(str(FitError(0, {})), None)
    node = _without(home, pod)
    profile = Profile([one for one in policy.profile.filters if isinstance(one, NodeResourcesFit)], ())
    is_disabled = get_in(node.node, "spec", "podPreemptionPolicy", "disableResizePreemption")
    refusal = _DISABLED if is_disabled else profile.rejection(pod, node, snapshot)
    if refusal is None:
        return None
    failure = FitError(1, {node.name: refusal})
    if "DefaultPreemption" not in policy.enabled["postFilter"]:
        return Shortage(str(failure), None)
    candidate = None
    if pod["spec"].get("preemptionPolicy") == "Never":
        outcome = "not eligible due to preemptionPolicy=Never."
    elif refusal.resolvable and preemption.is_making_room(node, pod):
        outcome = "not eligible due to a terminating pod on the assigned node."
    else:
        found = preemption.victims_on(profile, pod, node, snapshot, budgets) if refusal.resolvable else _NOT_HELPFUL
        if isinstance(found, Rejection):
            outcome = str(FitError(1, {node.name: _NO_VICTIMS if found is preemption.NO_VICTIMS else found}))
        else:
            candidate = found
            count = len(found.victims)
            outcome = f"found potential victims for pod resize on node {node.name}, preempting {count} victims"
    return Shortage(str(replace(failure, post_filter=f"preemption: {outcome}")), candidate)


def _is_deferred(pod: k8s.Pod) -> bool:
    return (meta.condition(pod, "PodResizePending") or {}).get("reason") == "Deferred"


def _without(home: NodeInfo, pod: k8s.Pod) -> NodeInfo:
    """Return a copy of the node that lacks the pod, and on which no other deferred resize takes room."""
    node = NodeInfo(home.node)
    for key, other in home.pods.items():
        if key != meta.key(pod):
            node.add_pod(_as_allocated(other) if _is_deferred(other) else other)
    return node


def _as_allocated(pod: k8s.Pod) -> k8s.Pod:
    # A pod with an infeasible resize holds only what it was allocated.
    conditions: list[k8s.PodCondition] = [
        {**one, "reason": "Infeasible"} if one["type"] == "PodResizePending" else one
        for one in pod["status"]["conditions"]
    ]
    return {**pod, "status": {**pod["status"], "conditions": conditions}}
