"""Pure: whether a Job has failed or met its success policy, in the order in which upstream asks (syncJob)."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.job import failure_policy, per_index, success_policy
from kubette.kube_controller_manager.job.tracking import Counts
from kubette.kube_controller_manager.objects import spec, status

COMPLETE = "Complete"
FAILED = "Failed"
# The condition that announces each outcome while the Job's pods are still ending.
INTERIM = {COMPLETE: "SuccessCriteriaMet", FAILED: "FailureTarget"}


@dataclass(frozen=True, slots=True)
class Verdict:
    outcome: str
    reason: str
    message: str


COMPLETIONS_REACHED = Verdict(COMPLETE, "CompletionsReached", "Reached expected number of succeeded pods")


def early(job: k8s.Job, owned: Sequence[k8s.Pod], counts: Counts, now: float) -> Verdict | None:
    """Return what ends the Job before it has reached its completions, or what was announced before."""
    for outcome, interim in INTERIM.items():
        announced = meta.condition(job, interim)
        if announced is not None and announced["status"] == "True":
            return Verdict(outcome, announced.get("reason", ""), announced.get("message", ""))
    for pod in owned:
        if per_index.is_failed(job, pod) and (message := failure_policy.failure_message(job, pod)):
            return Verdict(FAILED, "PodFailurePolicy", message)
    if counts.failed > spec(job).get("backoffLimit", 6) or _has_too_many_restarts(job, owned):
        return Verdict(FAILED, "BackoffLimitExceeded", "Job has reached the specified backoff limit")
    left_s = deadline_left_s(job, now)
    if left_s is not None and left_s <= 0:
        return Verdict(FAILED, "DeadlineExceeded", "Job was active longer than specified deadline")
    if counts.failed_indexes:
        limit = spec(job).get("maxFailedIndexes")
        if limit is not None and len(counts.failed_indexes) > limit:
            return Verdict(
                FAILED, "MaxFailedIndexesExceeded", "Job has exceeded the specified maximal number of failed indexes"
            )
        if len(counts.failed_indexes) + len(counts.succeeded_indexes) >= spec(job)["completions"]:
            return Verdict(FAILED, "FailedIndexes", "Job has failed indexes")
    if message := success_policy.met(job, counts.succeeded_indexes):
        return Verdict(COMPLETE, "SuccessPolicy", message)
    return None


def has_enough_successes(job: k8s.Job, counts: Counts) -> bool:
    """Return whether enough pods have succeeded. Without `completions`, one success is enough."""
    completions = spec(job).get("completions")
    return counts.succeeded >= (1 if completions is None else completions)


def deadline_left_s(job: k8s.Job, now: float) -> float | None:
    """Return the time until the Job's deadline, or None if no deadline is running."""
    deadline_s = spec(job).get("activeDeadlineSeconds")
    if deadline_s is None or spec(job).get("suspend"):
        return None
    start = status(job).get("startTime")
    return (timestamps.parse_time(start) if start else now) + float(deadline_s) - now


def _has_too_many_restarts(job: k8s.Job, owned: Sequence[k8s.Pod]) -> bool:
    """Return whether the kubelet's container restarts under restartPolicy OnFailure have reached `backoffLimit`."""
    if spec(spec(job)["template"]).get("restartPolicy") != "OnFailure":
        return False
    restarts = 0
    for pod in owned:
        if pods.phase(pod) in ("Pending", "Running"):
            containers = [
                *(status(pod).get("initContainerStatuses") or ()),
                *(status(pod).get("containerStatuses") or ()),
            ]
            restarts += sum(container.get("restartCount") or 0 for container in containers)
    return restarts >= max(1, spec(job).get("backoffLimit", 6))
