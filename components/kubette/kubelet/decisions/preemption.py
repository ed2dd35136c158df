"""Pure: which pods make room for a critical pod that does not fit (kubelet/preemption).

As few Guaranteed pods as possible are preempted, then as few Burstable ones, then as few BestEffort ones.
"""

from collections.abc import Iterable, Mapping

from kubette.api import qos
from kubette.apimachinery import k8s
from kubette.kubelet.decisions import admission
from kubette.kubelet.pods import pod_spec

REASON = "Preempting"
MESSAGE = "Preempted in order to admit critical pod"
DISRUPTION_MESSAGE = "Pod was preempted by Kubelet to accommodate a critical pod."


class NoVictims(Exception):
    """Preempting all eligible pods would not free enough. The text is the message of the rejection."""


def victims(pod: k8s.Pod, active: Iterable[k8s.Pod], shortages: Iterable[admission.Shortage]) -> list[k8s.Pod]:
    """Return the pods to preempt so that the critical `pod` fits. Raises NoVictims."""
    missing = {shortage.resource: shortage.missing for shortage in shortages}
    candidates = [other for other in active if _may_preempt(pod, other)]
    if left := _after(missing, candidates):
        amounts = "".join(f"(res: {name}, q: {amount}), " for name, amount in left.items())
        raise NoVictims(
            "Unexpected error while attempting to recover from admission failure: preemption: "
            f"error finding a set of pods to preempt: no set of running pods found to reclaim resources: [{amounts}]"
        )
    chosen: list[k8s.Pod] = []
    for qos_class in (qos.GUARANTEED, qos.BURSTABLE, qos.BEST_EFFORT):
        of_class = [other for other in candidates if qos.qos_class(other) == qos_class]
        candidates = [other for other in candidates if qos.qos_class(other) != qos_class]
        chosen = _fewest(of_class, _after(missing, [*candidates, *chosen])) + chosen
    return chosen


def _may_preempt(pod: k8s.Pod, other: k8s.Pod) -> bool:
    """Return whether the other pod must yield. A static pod may have no priority, which compares with no other."""
    if not pod_spec.is_critical(other):
        return True
    if pod["spec"].get("priority") is None or other["spec"].get("priority") is None:
        return False
    return pod_spec.priority(other) < pod_spec.priority(pod)


def _after(missing: Mapping[str, int], gone: Iterable[k8s.Pod]) -> dict[str, int]:
    """Return what is still missing when these pods are gone."""
    left = dict(missing)
    for pod in gone:
        requests = admission.requests_of(pod)
        left = {name: amount - requests.get(name, 0) for name, amount in left.items()}
    return {name: amount for name, amount in left.items() if amount > 0}


def _fewest(pods: list[k8s.Pod], missing: dict[str, int]) -> list[k8s.Pod]:
    """Keep taking the pod that comes closest to what is missing. The smaller one wins a tie."""

    def distance(pod: k8s.Pod) -> tuple[float, int, int]:
        squares = sum((amount / missing[name]) ** 2 for name, amount in _after(missing, [pod]).items())
        requests = admission.requests_of(pod)
        return squares, requests.get("memory", 0), requests.get("cpu", 0)

    chosen = []
    while missing:
        best = min(pods, key=distance)
        chosen.append(best)
        pods = [pod for pod in pods if pod is not best]
        missing = _after(missing, [best])
    return chosen
