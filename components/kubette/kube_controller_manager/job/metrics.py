"""The stable metrics of the Job controller (pkg/controller/job/metrics)."""

from typing import Literal

from kubette.apimachinery import k8s, meta
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_controller_manager.job import plan
from kubette.kube_controller_manager.objects import spec, status

_OUTCOMES: tuple[Literal["succeeded", "failed"], ...] = ("succeeded", "failed")
_SYNC_BUCKETS_S = tuple(0.004 * 2**doublings for doublings in range(15))


class JobMetrics:
    def __init__(self, registry: Registry) -> None:
        of_sync = ("action", "completion_mode", "result")
        self._durations = registry.histogram(
            "job_controller_job_sync_duration_seconds",
            "[STABLE] Seconds that the controller spent on one pass over a Job.",
            of_sync,
            _SYNC_BUCKETS_S,
        )
        self._syncs = registry.counter(
            "job_controller_job_syncs_total", "[STABLE] Passes of the controller over a Job.", of_sync
        )
        self._jobs = registry.counter(
            "job_controller_jobs_finished_total",
            "[STABLE] Jobs that have completed or failed.",
            ("completion_mode", "reason", "result"),
        )
        self._pods = registry.counter(
            "job_controller_job_pods_finished_total",
            "[STABLE] Pods whose end has been counted in their Job's status.",
            ("completion_mode", "result"),
        )

    def synced(self, job: k8s.Job, action: str, result: str, seconds: float) -> None:
        self._durations.observe(seconds, action, _mode(job), result)
        self._syncs.inc(action, _mode(job), result)

    def status_written(self, old: k8s.Job, new: k8s.Job) -> None:
        for outcome in _OUTCOMES:
            more = status(new).get(outcome, 0) - status(old).get(outcome, 0)
            self._pods.inc(_mode(new), outcome, by=max(0, more))  # An Indexed Job that shrinks loses successes.
        for kind, result in (("Complete", "succeeded"), ("Failed", "failed")):
            condition = meta.condition(new, kind)
            if condition is not None and condition["status"] == "True":
                self._jobs.inc(_mode(new), condition.get("reason", ""), result)


def action_of(decided: plan.Plan, is_trusted: bool) -> str:
    """Return upstream's label for what a sync did."""
    if decided.create:
        return "pods_created"
    if decided.discard:
        return "pods_deleted"
    return "tracking" if is_trusted and not decided.delete else "reconciling"


def _mode(job: k8s.Job) -> str:
    return spec(job).get("completionMode", "NonIndexed")
