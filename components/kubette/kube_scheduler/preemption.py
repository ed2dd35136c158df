"""Pure: DefaultPreemption: which pods must go so that a more important one fits (upstream: framework/plugins/defaultpreemption)."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import selectors
from kubette.kube_scheduler.framework import FitError, Profile, Rejection, Snapshot, explain, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo, Object, priority
from kubette.kube_scheduler.plugins.dynamic_resources import NOTHING_TO_DEALLOCATE, DynamicResources

_NOT_HELPFUL = unresolvable("Preemption is not helpful for scheduling")
_NO_VICTIMS = unresolvable("No preemption victims found for incoming pod")


@dataclass(frozen=True, slots=True)
class Candidate:
    """A node, and the pods whose eviction makes room on it."""

    node: str
    victims: tuple[Object, ...]
    violations: int  # victims whose eviction breaks a disruption budget


@dataclass(frozen=True, slots=True)
class Verdict:
    """Candidates, the cheapest first, or none and why."""

    candidates: Sequence[Candidate]
    message: str


def preempt(
    profile: Profile, pod: Object, snapshot: Snapshot, failure: FitError, budgets: Sequence[Object], promised: str = "", args: Object | None = None
) -> Verdict:
    """Nodes to make room on. The cheapest has the fewest broken budgets, then the least important victims, then the fewest.

    `promised` is the node where room is being made for this pod already: while somebody is leaving it, nobody else has to go.
    """
    if failure.pre_filter:
        return Verdict((), "")  # it is not the nodes that it lacks
    args = args or {}
    hopeful = sum(rejection.resolvable for rejection in failure.rejections.values())
    enough = max(hopeful * args.get("minCandidateNodesPercentage", 10) // 100, args.get("minCandidateNodesAbsolute", 100))
    verdict = _verdict(profile, pod, snapshot, failure, budgets, promised, enough)
    if verdict.message and any(isinstance(plugin, DynamicResources) for plugin in profile.filters):
        return Verdict((), f"{NOTHING_TO_DEALLOCATE}, {verdict.message}")
    return verdict


def _verdict(profile: Profile, pod: Object, snapshot: Snapshot, failure: FitError, budgets: Sequence[Object], promised: str, enough: int) -> Verdict:
    count = len(snapshot.nodes)
    if pod["spec"].get("preemptionPolicy") == "Never":
        return Verdict((), "preemption: not eligible due to preemptionPolicy=Never.")
    if promised and (promised not in failure.rejections or failure.rejections[promised].resolvable):
        there = next((node for node in snapshot.nodes if node.name == promised), None)
        if there is not None and any(p["metadata"].get("deletionTimestamp") and priority(p) < priority(pod) for p in there.pods.values()):
            return Verdict((), "preemption: not eligible due to a terminating pod on the nominated node.")
    refusals: dict[str, Rejection] = {}
    candidates = []
    for node in snapshot.nodes:
        rejection = failure.rejections.get(node.name)
        if rejection is not None and not rejection.resolvable:
            refusals[node.name] = _NOT_HELPFUL
        elif isinstance(found := _victims_on(profile, pod, node, snapshot, budgets), Rejection):
            refusals[node.name] = found
        else:
            candidates.append(found)
            if len(candidates) >= enough and not all(one.violations for one in candidates):
                break
    if candidates:
        return Verdict(sorted(candidates, key=cost), "")
    return Verdict((), f"preemption: 0/{count} nodes are available: {explain(refusals)}." if refusals else "")


def _victims_on(profile: Profile, pod: Object, node: NodeInfo, snapshot: Snapshot, budgets: Sequence[Object]) -> Candidate | Rejection:
    """Take away every less important pod, then put back as many as possible, the most important first. In the end the node is as it was."""
    if not node.priorities or min(node.priorities) >= priority(pod):
        return _NO_VICTIMS
    lower = [p for p in node.pods.values() if priority(p) < priority(pod)]
    victims, violations = [], 0
    try:
        for each in lower:
            node.remove_pod(each)
        if still := profile.rejection(pod, node, snapshot):
            return still
        for protected, group in zip((True, False), _split_by_budget(lower, budgets), strict=True):
            for each in sorted(group, key=lambda p: (-priority(p), (p.get("status") or {}).get("startTime") or "", p["metadata"]["name"])):
                node.add_pod(each)
                if profile.rejection(pod, node, snapshot):
                    node.remove_pod(each)
                    victims.append(each)
                    violations += protected
    finally:
        for each in lower:
            node.add_pod(each)
    return Candidate(node.name, tuple(victims), violations) if victims else _NO_VICTIMS


def _split_by_budget(pods: Sequence[Object], budgets: Sequence[Object]) -> tuple[list[Object], list[Object]]:
    """(pods whose eviction would break a budget, the others); each budget is spent as pods are counted."""
    left = {id(b): int((b.get("status") or {}).get("disruptionsAllowed") or 0) for b in budgets}
    broken: list[Object] = []
    fine: list[Object] = []
    for pod in sorted(pods, key=lambda p: -priority(p)):
        metadata = pod["metadata"]
        covering = [
            b
            for b in budgets
            if b["metadata"].get("namespace") == metadata.get("namespace")
            and (b.get("spec") or {}).get("selector")
            and selectors.from_label_selector(b["spec"]["selector"]).matches(metadata.get("labels") or {})
        ]
        for budget in covering:
            left[id(budget)] -= 1
        (broken if any(left[id(b)] < 0 for b in covering) else fine).append(pod)
    return broken, fine


def cost(candidate: Candidate) -> tuple[int, int, int, int, str]:
    priorities = [priority(p) for p in candidate.victims]
    return candidate.violations, max(priorities, default=-(2**31)), sum(priorities), len(priorities), candidate.node
