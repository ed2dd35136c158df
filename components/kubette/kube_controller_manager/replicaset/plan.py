"""Pure: the pods that a ReplicaSet creates or deletes, and its status (replica_set.go, replica_set_utils.go)."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.selectors import EQUALS, Requirement, Selector
from kubette.kube_controller_manager import objects, pods
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

BURST_REPLICAS = 500  # creations or deletions in one go


@dataclass(slots=True)
class Plan:
    create: int = 0
    delete: list[k8s.Pod] = field(default_factory=list)


def replicas(rs: k8s.ReplicaSet) -> int:
    value = spec(rs).get("replicas")
    return 1 if value is None else int(value)


def plan_replicas(rs: k8s.ReplicaSet, active: Sequence[k8s.Pod], related: Sequence[k8s.Pod], now: float) -> Plan:
    """Plan creations or deletions. `related` are all pods of the Deployment, which show the crowded nodes."""
    difference = len(active) - replicas(rs)
    if difference < 0:
        return Plan(create=min(-difference, BURST_REPLICAS))
    if difference == 0:
        return Plan()
    difference = min(difference, BURST_REPLICAS)
    on_node = Counter(spec(p).get("nodeName") for p in related)
    ranked = sorted(active, key=lambda p: pods.deletion_rank(p, on_node[spec(p).get("nodeName")], now))
    return Plan(delete=ranked[:difference])


def new_status(
    rs: k8s.ReplicaSet,
    active: Sequence[k8s.Pod],
    failure: tuple[str, str] | None,
    now: float,
    terminating: int | None = None,
) -> k8s.ReplicaSetStatus:
    """Compute the status. `failure` is the reason and message of a creation or deletion that has just failed."""
    template_labels = get_in(spec(rs), "template", "metadata", "labels") or {}
    template = Selector(tuple(Requirement(k, EQUALS, (v,)) for k, v in template_labels.items()))
    min_ready_s = spec(rs).get("minReadySeconds") or 0
    found: k8s.ReplicaSetStatus = {
        "replicas": len(active),
        "fullyLabeledReplicas": sum(1 for p in active if template.matches(meta.labels(p))),
        "readyReplicas": sum(1 for p in active if pods.is_ready(p)),
        "availableReplicas": sum(1 for p in active if pods.is_available(p, min_ready_s, now)),
        "observedGeneration": meta.generation(rs),
    }
    if terminating is not None:
        found["terminatingReplicas"] = terminating
    conditions = list(status(rs).get("conditions") or [])
    had_failure = objects.find_condition(conditions, "ReplicaFailure") is not None
    if failure is not None and not had_failure:
        reason, message = failure
        condition: k8s.ReplicaSetCondition = {
            "type": "ReplicaFailure",
            "status": "True",
            "lastTransitionTime": timestamps.format_time(now),
            "reason": reason,
            "message": message,
        }
        conditions = objects.set_condition(conditions, condition)
    elif failure is None and had_failure:
        conditions = objects.without_condition(conditions, "ReplicaFailure")
    if conditions:
        found["conditions"] = conditions
    return found


def same_status(rs: k8s.ReplicaSet, found: k8s.ReplicaSetStatus) -> bool:
    old = status(rs)
    numbers = ("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "observedGeneration")
    if old.get("terminatingReplicas") != found.get("terminatingReplicas"):
        return False
    return all((old.get(f) or 0) == found.get(f) for f in numbers) and (old.get("conditions") or []) == (
        found.get("conditions") or []
    )


def next_availability_check_s(rs: k8s.ReplicaSet, active: Sequence[k8s.Pod], now: float) -> float | None:
    """Return when the next ready pod will have been ready long enough."""
    return pods.next_available_in_s(active, spec(rs).get("minReadySeconds") or 0, now)
