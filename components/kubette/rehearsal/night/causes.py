"""Pure: says why a workload lacks ready pods, and what to change."""

import dataclasses
import re
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.rehearsal.night.workloads import State, Tally, kind_of
from kubette.stdx.mappings import get_in


@dataclass(frozen=True, slots=True)
class Cause:
    """Why pods are missing. `label` is a few words for a table. The other two are sentences."""

    label: str
    text: str
    change: str


NO_ROOM = "no room"
_BARE = Cause(
    "a bare pod",
    "It has no controller, so nothing replaces it.",
    "Run it from a Deployment or a StatefulSet.",
)
_NOT_REPLACED = Cause("not replaced", "Its controller creates no replacement.", "Look at the controller's status.")
_STUCK = Cause(
    "stuck on a lost node",
    "Its pods keep their names, and stay Terminating while their node is away, so they are not replaced.",
    "When you are sure that the node is off, give it the taint node.kubernetes.io/out-of-service.",
)
_NOT_EVICTED = Cause(
    "not evicted",
    "Its pods are not evicted, because they tolerate a lost node or because too many nodes are lost at once.",
    "Give them tolerationSeconds, or delete them by hand.",
)
_TIED = Cause(
    "a local volume",
    "Its volume ties a pod to its place",
    "Keep replicas elsewhere, each with a volume of its own, or use storage that other nodes can attach.",
)
_FULL = Cause(NO_ROOM, "No other node has room for a replacement", "Add a node first, or lower the requests.")
_CHOOSY = Cause(
    "its placement rules",
    "No other node meets its rules for placement",
    "Add a node that meets them, or relax its affinity, selector, ports or spread.",
)


def of_shortage(tally: Tally, workload: str, refusal: str) -> Cause:
    """Return why a workload has fewer ready pods than it had, now that nothing changes any more."""
    if kind_of(workload) == "pod":
        return _BARE
    if tally.count(workload, State.LOST):
        return _NOT_EVICTED
    cause = of_trouble(tally, workload, refusal)
    return cause or (_STUCK if tally.count(workload, State.STOPPING) else _NOT_REPLACED)


def of_trouble(tally: Tally, workload: str, refusal: str) -> Cause | None:
    """Return what keeps pods of a workload from becoming ready, if anything does."""
    if unscheduled := tally.pods(workload, State.UNSCHEDULED):
        return _unscheduled(tally, _newest(unscheduled))
    if refusal:
        return _refused(refusal.rpartition("rror creating: ")[2])
    if unready := tally.pods(workload, State.UNREADY):
        text = f"Its pods do not become ready ({_symptom(_newest(unready))})."
        return Cause("pods that fail", text, "Repair the workload first, and see that a new pod of it starts.")
    return None


def _newest(pods: Sequence[k8s.Pod]) -> k8s.Pod:
    return max(pods, key=meta.creation_timestamp)


def _unscheduled(tally: Tally, pod: k8s.Pod) -> Cause:
    """The scheduler names only one reason for each node, so it may not get as far as the volumes."""
    message = (meta.condition(pod, "PodScheduled") or {}).get("message", "")
    reasons = message.partition(". ")[0].removesuffix(".")  # What follows is about preemption.
    cause = _FULL if re.search("Insufficient|Too many pods", reasons) else _CHOOSY
    cause = _TIED if tally.has_tied_volume(pod) else cause
    return dataclasses.replace(cause, text=f"{cause.text} ({reasons}).")


def _refused(message: str) -> Cause:
    text = f"The API server refuses a replacement ({message})."
    if "failed calling webhook" in message:
        change = "Run the webhook on several nodes with a budget, and exempt its own namespace from it."
        return Cause("a webhook", text, change)
    if "exceeded quota" in message:
        return Cause("a quota", text, "Raise the quota.")
    return Cause("admission", text, "Change the pods' template or the rule that refuses it.")


def _symptom(pod: k8s.Pod) -> str:
    statuses = [*pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())]
    for shown in statuses:
        waiting = get_in(shown, "state", "waiting") or {}
        if shown.get("restartCount"):
            return f"the container {shown['name']} crashes"
        if waiting.get("reason") == "ContainerCreating":
            return "a volume cannot be attached or mounted"
        if waiting.get("reason") not in (None, "PodInitializing"):
            return ": ".join(filter(None, (waiting["reason"], waiting.get("message"))))
    return "a probe, a readiness gate or an init container does not pass"


def of_budget(budget: k8s.PodDisruptionBudget, trouble: Cause | None) -> Cause:
    """Return why a budget holds a pod for good. `trouble` is what is wrong with the pod's workload."""
    status = budget.get("status") or {}
    name = meta.key(budget)
    condition = meta.condition(budget, "DisruptionAllowed") or {}
    if condition.get("reason") == "SyncFailed":
        text = f"The budget {name} cannot be worked out ({condition.get('message')})."
        return Cause("a budget", text, "Give the budget a minAvailable that is a plain number.")
    healthy = status.get("currentHealthy", 0)
    text = f"The budget {name} has no pod to spare ({healthy} ready, {status.get('desiredHealthy', 0)} needed)."
    if trouble:
        return Cause(f"a budget, and {trouble.label}", f"{text} {trouble.text}", trouble.change)
    if healthy < status.get("expectedPods", 0):
        change = "Repair the budget's pods that are not ready, or set unhealthyPodEvictionPolicy: AlwaysAllow."
        return Cause("a budget", text, change)
    return Cause("a budget", f"{text} That is so even when all is well.", "Add a replica, or relax the budget.")
