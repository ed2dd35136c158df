"""Pure: what `kubectl drain` does with a pod, why a drain hangs, and what to change (kubectl/pkg/drain).

`kubette rehearse` and the web page both give this account of a drain.
"""

import dataclasses
import re
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta, selectors
from kubette.stdx.mappings import get_in


@dataclass(frozen=True, slots=True)
class Cause:
    """Why a pod stays or is missing. `label` is a few words for a table. The other two are sentences."""

    label: str
    text: str
    change: str


NO_ROOM = "no room"
BUDGET = "a budget"
BARE = Cause(
    "a bare pod",
    "It has no controller, so nothing replaces it.",
    "Run it from a Deployment or a StatefulSet.",
)
ON_LOST_NODE = Cause(
    "a lost node",
    "Its pod stays Terminating, because the node is not ready.",
    "Repair the node first, or drain it with --skip-wait-for-delete-timeout.",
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


@dataclass(frozen=True, slots=True)
class Budget:
    """What an eviction needs to know of a PodDisruptionBudget. `failure` says why its status is unknown."""

    key: str
    selector: selectors.Selector
    allowed: int
    healthy: int
    needed: int
    expected: int
    frees_unready: bool
    failure: str

    @classmethod
    def of(cls, budget: k8s.PodDisruptionBudget) -> "Budget":
        status = budget.get("status") or {}
        condition = meta.condition(budget, "DisruptionAllowed") or {}
        return cls(
            key=meta.key(budget),
            selector=selectors.from_label_selector(get_in(budget, "spec", "selector")),
            allowed=status.get("disruptionsAllowed", 0),
            healthy=status.get("currentHealthy", 0),
            needed=status.get("desiredHealthy", 0),
            expected=status.get("expectedPods", 0),
            frees_unready=frees_unready(budget),
            failure=condition.get("message", "") if condition.get("reason") == "SyncFailed" else "",
        )

    def holds(self, is_ready: bool) -> bool:
        """Return whether the API refuses to evict a running pod that only this budget selects."""
        return self.allowed <= 0 and (is_ready or not self.frees_unready)


def frees_unready(budget: k8s.PodDisruptionBudget) -> bool:
    """Return whether a pod that is not ready may go, because the policy says so or the budget is met without it."""
    status = budget.get("status") or {}
    is_met = status.get("currentHealthy", 0) >= status.get("desiredHealthy", 0) > 0
    return is_met or get_in(budget, "spec", "unhealthyPodEvictionPolicy") == "AlwaysAllow"


def daemon_set_of(pod: k8s.Pod) -> str:
    """Return the key of the DaemonSet for whose sake kubectl leaves a pod alone, if that DaemonSet still exists."""
    owner = meta.controller_of(pod) or {}
    is_daemon = (owner.get("apiVersion"), owner.get("kind")) == ("apps/v1", "DaemonSet")
    is_finished = get_in(pod, "status", "phase") in ("Succeeded", "Failed")
    return f"{meta.namespace(pod)}/{owner['name']}" if is_daemon and not is_finished else ""


def of_budgets(names: Sequence[str]) -> Cause:
    text = f"kubectl gives up, because its pods have several budgets ({', '.join(names)})."
    return Cause("several budgets", text, "Let only one budget select them.")


def of_budget(budget: Budget, trouble: Cause | None) -> Cause:
    """Return why a budget holds a pod for good. `trouble` is what is wrong with the pod's workload."""
    if budget.failure:
        text = f"The budget {budget.key} cannot be worked out ({budget.failure})."
        return Cause(BUDGET, text, "Give the budget a minAvailable that is a plain number.")
    text = shortage(budget)
    if trouble:
        return Cause(f"{BUDGET}, and {trouble.label}", f"{text} {trouble.text}", trouble.change)
    if budget.healthy < budget.expected:
        change = "Repair the budget's pods that are not ready, or set unhealthyPodEvictionPolicy: AlwaysAllow."
        return Cause(BUDGET, text, change)
    return Cause(BUDGET, f"{text} That is so even when all is well.", "Add a replica, or relax the budget.")


def shortage(budget: Budget) -> str:
    return f"The budget {budget.key} has no pod to spare ({budget.healthy} ready, {budget.needed} needed)."


def of_unscheduled(message: str, is_tied: bool) -> Cause:
    """Explain the scheduler's message. It names only one reason for each node, so it may not get to the volumes."""
    reasons = message.partition(". ")[0].removesuffix(".")  # What follows is about preemption.
    cause = _FULL if re.search("Insufficient|Too many pods", reasons) else _CHOOSY
    # Older releases of upstream's scheduler use the second wording.
    if is_tied or re.search("PersistentVolume's node affinity|volume node affinity", reasons):
        cause = _TIED
    return dataclasses.replace(cause, text=f"{cause.text} ({reasons}).")


def of_unready(symptom: str) -> Cause:
    text = f"Its pods do not become ready ({symptom})."
    return Cause("pods that fail", text, "Repair the workload first, and see that a new pod of it starts.")


def of_terminating(pod: str) -> Cause:
    text = f"The pod {pod} has long been Terminating."
    return Cause("a pod that does not end", text, "Find out what holds it, such as a finalizer or a mount.")
