"""Pure: DefaultPreemption: which pods must be evicted so that a more important one fits."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from kubette.api import changes
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta, selectors, timestamps
from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import FitError, Profile, Rejection, Snapshot, explain, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo, priority
from kubette.kube_scheduler.plugins.dynamic_resources import DynamicResources
from kubette.stdx.mappings import get_in

_NOT_HELPFUL = unresolvable("Preemption is not helpful for scheduling")
NO_VICTIMS = unresolvable("No preemption victims found for incoming pod")
DEFAULT_ARGUMENTS = {"minCandidateNodesPercentage": 10, "minCandidateNodesAbsolute": 100}


@dataclass(frozen=True, slots=True)
class Candidate:
    """A node, and the pods whose eviction makes room on it."""

    node: str
    victims: tuple[k8s.Pod, ...]
    violations: int  # victims whose eviction breaks a disruption budget


@dataclass(frozen=True, slots=True)
class Verdict:
    """The candidates for preemption, cheapest first, or the reason why there are none."""

    candidates: Sequence[Candidate]
    message: str
    is_hopeless: bool = False  # every node was tried in vain


class Budgets(NamedTuple):
    """The disruption budgets, and the release whose reading of them applies."""

    all: Sequence[k8s.PodDisruptionBudget]
    minor: int


def preempt(
    profile: Profile,
    pod: k8s.Pod,
    snapshot: Snapshot,
    failure: FitError,
    budgets: Sequence[k8s.PodDisruptionBudget],
    promised: str = "",
    args: Object | None = None,
    minor: int = NEWEST_MINOR,
) -> Verdict:
    """Find nodes for preemption. The best has the fewest broken budgets, then the least important victims, then the
    fewest victims.

    `promised` is the node already nominated for this pod. While a pod is leaving it, no others are preempted.
    """
    devices_plugin = DynamicResources.of(profile)
    if failure.pre_filter and devices_plugin:
        # Upstream's DynamicResources comes first here, and fails to find its state when an earlier plugin has refused
        # the pod.
        has_state = any(rejection.plugin == "DynamicResources" for rejection in failure.rejections.values())
        return Verdict((), "" if has_state else "not found")
    args = DEFAULT_ARGUMENTS | (args or {})
    hopeful = sum(rejection.resolvable for rejection in failure.rejections.values())
    enough = max(hopeful * args["minCandidateNodesPercentage"] // 100, args["minCandidateNodesAbsolute"])
    verdict = _verdict(profile, pod, snapshot, failure, Budgets(budgets, minor), promised, enough)
    if verdict.message and devices_plugin:
        remedy = devices_plugin.remedy(pod, snapshot, failure)
        return replace(verdict, message=", ".join(filter(None, (remedy.message, verdict.message))))
    return verdict


def _verdict(
    profile: Profile,
    pod: k8s.Pod,
    snapshot: Snapshot,
    failure: FitError,
    budgets: Budgets,
    promised: str,
    enough: int,
) -> Verdict:
    count = len(snapshot.nodes)
    if pod["spec"].get("preemptionPolicy") == "Never":
        return Verdict((), "preemption: not eligible due to preemptionPolicy=Never.")
    if promised and (promised not in failure.rejections or failure.rejections[promised].resolvable):
        there = next((node for node in snapshot.nodes if node.name == promised), None)
        if there is not None and is_making_room(there, pod):
            return Verdict((), "preemption: not eligible due to a terminating pod on the nominated node.")
    refusals: dict[str, Rejection] = {}
    candidates = []
    for node in snapshot.nodes:
        rejection = failure.rejections.get(node.name)
        if rejection is not None and not rejection.resolvable:
            refusals[node.name] = _NOT_HELPFUL
        elif isinstance(found := victims_on(profile, pod, node, snapshot, budgets), Rejection):
            refusals[node.name] = found
        else:
            candidates.append(found)
            if len(candidates) >= enough and not all(one.violations for one in candidates):
                break
    if candidates:
        return Verdict(sorted(candidates, key=cost), "")
    return Verdict(
        (), f"preemption: 0/{count} nodes are available: {explain(refusals)}." if refusals else "", is_hopeless=True
    )


def victims_on(
    profile: Profile, pod: k8s.Pod, node: NodeInfo, snapshot: Snapshot, budgets: Budgets
) -> Candidate | Rejection:
    """Remove all less important pods, and put back as many as fit, the most important first. The node is restored."""
    if not node.priorities or min(node.priorities) >= priority(pod):
        return NO_VICTIMS
    lower = [p for p in node.pods.values() if priority(p) < priority(pod)]
    victims = []
    violations = 0
    try:
        for each in lower:
            node.remove_pod(each)
        if still := profile.rejection(pod, node, snapshot):
            return still
        for protected, group in zip((True, False), _split_by_budget(lower, budgets), strict=True):
            for each in sorted(group, key=_importance):
                node.add_pod(each)
                if profile.rejection(pod, node, snapshot):
                    node.remove_pod(each)
                    victims.append(each)
                    violations += protected
    finally:
        for each in lower:
            node.add_pod(each)
    return Candidate(node.name, tuple(victims), violations) if victims else NO_VICTIMS


def _split_by_budget(pods: Sequence[k8s.Pod], budgets: Budgets) -> tuple[list[k8s.Pod], list[k8s.Pod]]:
    """Return the pods whose eviction would break a budget, and the others. Each pod uses up some of its budgets."""
    left = {id(b): int(get_in(b, "status", "disruptionsAllowed") or 0) for b in budgets.all}
    broken: list[k8s.Pod] = []
    fine: list[k8s.Pod] = []
    for pod in sorted(pods, key=_importance):
        covering = [budget for budget in budgets.all if _spends(pod, budget, budgets.minor)]
        for budget in covering:
            left[id(budget)] -= 1
        (broken if any(left[id(b)] < 0 for b in covering) else fine).append(pod)
    return broken, fine


def _spends(pod: k8s.Pod, budget: k8s.PodDisruptionBudget, minor: int) -> bool:
    """Return whether evicting the pod takes from the budget. A pod that it lists as disrupted was already counted."""
    selector = get_in(budget, "spec", "selector")
    if selector is None or meta.namespace(budget) != meta.namespace(pod):
        return False
    if not (selector and meta.labels(pod)) and not changes.PREEMPTION_HONORS_EMPTY_SELECTOR.is_in(minor):
        return False
    if meta.name(pod) in (get_in(budget, "status", "disruptedPods") or {}):
        return False
    return selectors.from_label_selector(selector).matches(meta.labels(pod))


def is_making_room(node: NodeInfo, pod: k8s.Pod) -> bool:
    """Return whether a victim that is less important than the pod is leaving the node."""
    return any(_is_being_preempted(other) and priority(other) < priority(pod) for other in node.pods.values())


def _is_being_preempted(pod: k8s.Pod) -> bool:
    condition = meta.condition(pod, "DisruptionTarget") or {}
    return (
        meta.is_being_deleted(pod)
        and condition.get("status") == "True"
        and condition.get("reason") == "PreemptionByScheduler"
    )


def _started_at(pod: k8s.Pod) -> float:
    """Return the pod's start time. A pod that has not started counts as the youngest."""
    start_time = get_in(pod, "status", "startTime")
    return timestamps.parse_time(start_time) if start_time else math.inf


def _importance(pod: k8s.Pod) -> tuple[int, float, str]:
    """Return the sort key that puts the highest priority first, and among equals the pod that has run longest."""
    return -priority(pod), _started_at(pod), meta.name(pod)


def cost(candidate: Candidate) -> tuple[int, int, int, int, float, str]:
    """Sort candidates. Among equals, the one whose most important victim started last loses the least work."""
    priorities = [priority(victim) for victim in candidate.victims]
    highest = max(priorities, default=-(2**31))
    # Shifted above zero, so that one more victim always costs more.
    total = sum(one + 2**31 for one in priorities)
    started = min(
        (_started_at(victim) for victim in candidate.victims if priority(victim) == highest), default=math.inf
    )
    return candidate.violations, highest, total, len(priorities), -started, candidate.node
