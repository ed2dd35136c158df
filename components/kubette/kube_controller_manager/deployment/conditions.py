"""Pure: a Deployment's status: counts, availability, progress and its deadline (progress.go)."""

from collections.abc import Sequence
from typing import Literal

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.deployment.replica_sets import max_unavailable, replicas, total_replicas
from kubette.kube_controller_manager.objects import spec, status

AVAILABLE = "Available"
PROGRESSING = "Progressing"
REPLICA_FAILURE = "ReplicaFailure"

NEW_REPLICA_SET_CREATED = "NewReplicaSetCreated"
FAILED_CREATE = "ReplicaSetCreateError"
FOUND_NEW_REPLICA_SET = "FoundNewReplicaSet"
NEW_REPLICA_SET_AVAILABLE = "NewReplicaSetAvailable"
REPLICA_SET_UPDATED = "ReplicaSetUpdated"
TIMED_OUT = "ProgressDeadlineExceeded"
PAUSED = "DeploymentPaused"
RESUMED = "DeploymentResumed"

NO_DEADLINE = 2**31 - 1


def make(type: str, value: str, reason: str, message: str, now: float) -> k8s.DeploymentCondition:
    stamp = timestamps.format_time(now)
    return {
        "type": type,
        "status": value,
        "lastUpdateTime": stamp,
        "lastTransitionTime": stamp,
        "reason": reason,
        "message": message,
    }


def has_deadline(deployment: k8s.Deployment) -> bool:
    deadline = spec(deployment).get("progressDeadlineSeconds")
    return deadline is not None and deadline != NO_DEADLINE


def counts(
    deployment: k8s.Deployment, new: k8s.ReplicaSet | None, all_sets: Sequence[k8s.ReplicaSet], now: float
) -> k8s.DeploymentStatus:
    """Return the status without the progress condition."""
    old = status(deployment)

    def total(field: Literal["replicas", "readyReplicas", "availableReplicas"]) -> int:
        return sum(int(status(rs).get(field) or 0) for rs in all_sets)

    available = total("availableReplicas")
    found: k8s.DeploymentStatus = {
        "observedGeneration": meta.generation(deployment),
        "replicas": total("replicas"),
        "updatedReplicas": (status(new).get("replicas") or 0) if new is not None else 0,
        "readyReplicas": total("readyReplicas"),
        "availableReplicas": available,
        "unavailableReplicas": max(0, total_replicas(all_sets) - available),
    }
    # A ReplicaSet that its controller has not seen yet has no terminating pods.
    terminating = [status(rs).get("terminatingReplicas") for rs in all_sets if status(rs).get("observedGeneration")]
    if None not in terminating:
        found["terminatingReplicas"] = sum(int(number or 0) for number in terminating)
    if old.get("collisionCount") is not None:
        found["collisionCount"] = old["collisionCount"]
    if available >= replicas(deployment) - max_unavailable(deployment):
        condition = make(AVAILABLE, "True", "MinimumReplicasAvailable", "Deployment has minimum availability.", now)
    else:
        condition = make(
            AVAILABLE, "False", "MinimumReplicasUnavailable", "Deployment does not have minimum availability.", now
        )
    found["conditions"] = objects.set_condition(list(old.get("conditions") or []), condition)
    return found


def is_complete(deployment: k8s.Deployment, new_status: k8s.DeploymentStatus) -> bool:
    """Return whether all desired replicas are updated and available, and there are no others."""
    wanted = replicas(deployment)
    return (
        new_status["updatedReplicas"] == wanted
        and new_status["replicas"] == wanted
        and new_status["availableReplicas"] == wanted
        and new_status["observedGeneration"] >= meta.generation(deployment)
    )


def is_progressing(deployment: k8s.Deployment, new_status: k8s.DeploymentStatus) -> bool:
    """Return whether the rollout has advanced since the last status."""
    old = status(deployment)
    was_updated = old.get("updatedReplicas") or 0
    return (
        new_status["updatedReplicas"] > was_updated
        or new_status["replicas"] - new_status["updatedReplicas"] < (old.get("replicas") or 0) - was_updated
        or new_status["readyReplicas"] > (old.get("readyReplicas") or 0)
        or new_status["availableReplicas"] > (old.get("availableReplicas") or 0)
    )


def deadline_at(deployment: k8s.Deployment, conditions: list[k8s.DeploymentCondition]) -> float | None:
    """Return when the current rollout times out, or None if it cannot."""
    condition = objects.find_condition(conditions, PROGRESSING)
    if (
        not has_deadline(deployment)
        or condition is None
        or condition.get("reason") in (NEW_REPLICA_SET_AVAILABLE, TIMED_OUT)
    ):
        return None
    return timestamps.parse_time(condition["lastUpdateTime"]) + spec(deployment)["progressDeadlineSeconds"]


def is_timed_out(deployment: k8s.Deployment, conditions: list[k8s.DeploymentCondition], now: float) -> bool:
    condition = objects.find_condition(conditions, PROGRESSING)
    if condition is None or condition.get("reason") == NEW_REPLICA_SET_AVAILABLE:
        return False
    if condition.get("reason") == TIMED_OUT:
        return True
    at = deadline_at(deployment, conditions)
    return at is not None and at < now


def rollout_status(
    deployment: k8s.Deployment, new: k8s.ReplicaSet | None, all_sets: Sequence[k8s.ReplicaSet], now: float
) -> k8s.DeploymentStatus:
    """Return the whole status during a rollout."""
    found = counts(deployment, new, all_sets, now)
    current = objects.find_condition(found["conditions"], PROGRESSING)
    settled = (
        found["replicas"] == found["updatedReplicas"]
        and current is not None
        and current.get("reason") == NEW_REPLICA_SET_AVAILABLE
    )
    if not has_deadline(deployment):
        found["conditions"] = objects.without_condition(found["conditions"], PROGRESSING)
    elif not settled:
        found["conditions"] = _progress(deployment, new, found, current, now)
    new_first = all_sets if new is None else [new, *all_sets]
    failure = next(filter(None, (meta.condition(rs, REPLICA_FAILURE) for rs in new_first)), None)
    if failure is not None:
        since = timestamps.parse_time(failure["lastTransitionTime"]) if failure.get("lastTransitionTime") else now
        condition = make(
            REPLICA_FAILURE, failure["status"], failure.get("reason", ""), failure.get("message", ""), since
        )
        found["conditions"] = objects.set_condition(found["conditions"], condition)
    else:
        found["conditions"] = objects.without_condition(found["conditions"], REPLICA_FAILURE)
    return found


def _progress(
    deployment: k8s.Deployment,
    new: k8s.ReplicaSet | None,
    found: k8s.DeploymentStatus,
    current: k8s.DeploymentCondition | None,
    now: float,
) -> list[k8s.DeploymentCondition]:
    subject = f'ReplicaSet "{meta.name(new)}"' if new is not None else f'Deployment "{meta.name(deployment)}"'
    conditions: list[k8s.DeploymentCondition] = found["conditions"]
    if is_complete(deployment, found):
        return objects.set_condition(
            conditions,
            make(PROGRESSING, "True", NEW_REPLICA_SET_AVAILABLE, f"{subject} has successfully progressed.", now),
        )
    if is_progressing(deployment, found):
        condition = make(PROGRESSING, "True", REPLICA_SET_UPDATED, f"{subject} is progressing.", now)
        if current is not None and current.get("status") == "True":
            del condition["lastTransitionTime"]
            condition.update(objects.only(current, "lastTransitionTime"))
        # Remove the condition first, so that its update time changes. The deadline counts from that time.
        return [*objects.without_condition(conditions, PROGRESSING), condition]
    if is_timed_out(deployment, conditions, now):
        return objects.set_condition(
            conditions, make(PROGRESSING, "False", TIMED_OUT, f"{subject} has timed out progressing.", now)
        )
    return conditions
