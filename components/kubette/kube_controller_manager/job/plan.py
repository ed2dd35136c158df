"""Pure: what to do next about one Job: which pods to create and delete, and its status (job_controller.go)."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import objects, pods
from kubette.kube_controller_manager.job import backoff, indexes, per_index, tracking, verdict
from kubette.kube_controller_manager.job.tracking import has_finalizer, is_indexed
from kubette.kube_controller_manager.objects import spec, status

PODS_PER_SYNC_MAX = 500


class Event(NamedTuple):
    type: str
    reason: str
    message: str


@dataclass(slots=True)
class Plan:
    """A plan is carried out in this order: `create` or `discard`, the status, `release`, `delete`."""

    status: k8s.JobStatus | None = None  # None if nothing has changed
    release: list[k8s.Pod] = field(default_factory=list)  # These lose their finalizer.
    delete: list[k8s.Pod] = field(default_factory=list)  # These still run although the Job has ended.
    # These are not needed. They lose their finalizer before they are deleted, because they are not failures.
    discard: list[k8s.Pod] = field(default_factory=list)
    create: list[int | None] = field(default_factory=list)  # a completion index each, None for non-indexed jobs
    # With backoffLimitPerIndex: how often each index has failed, and how many more failures were ignored.
    failures: dict[int, tuple[int, int]] = field(default_factory=dict)
    check_after_s: float | None = None
    events: list[Event] = field(default_factory=list)
    record: backoff.Record = field(default_factory=backoff.Record)  # for the next plan

    def check_within(self, seconds: float) -> None:
        self.check_after_s = min(self.check_after_s or seconds, seconds)


def is_finished(job: k8s.Job) -> bool:
    return any(meta.is_condition_true(job, outcome) for outcome in verdict.INTERIM)


def plan_job(
    job: k8s.Job,
    owned: Sequence[k8s.Pod],
    trusted: bool,
    now: float,
    record: backoff.Record | None = None,
    clears_start_time: bool = True,
    awaits_pods: bool = True,
) -> Plan:
    """Plan one sync of a Job. `trusted` says that the cache shows all earlier pod creations and deletions.

    `record` is the previous plan's back-off record. Without one, the finished pods that still exist stand in for it.
    `clears_start_time` says whether suspending a Job removes its `startTime`, as it does from 1.36 on.
    `awaits_pods` says whether a Job announces its outcome and ends only after its pods, as it does from 1.31 on.
    """
    if is_finished(job):
        return Plan(release=[pod for pod in owned if has_finalizer(pod)])
    counts = tracking.count_pods(job, owned)
    if record is None:
        record = backoff.Record().after([pod for pod in owned if pods.is_terminal(pod)])
    plan = Plan(record=record.after(counts.finished))
    new: k8s.JobStatus = {**status(job), "conditions": list(status(job).get("conditions") or [])}
    if not new.get("startTime") and not spec(job).get("suspend"):
        new["startTime"] = timestamps.format_time(now)
    decided = verdict.early(job, owned, counts, now) if trusted else None
    is_managed = trusted and decided is None and not meta.is_being_deleted(job)
    if decided is not None:
        plan.delete = counts.active
    elif is_managed:
        _manage(plan, job, counts, now)
    _count_running(new, plan, counts)
    if trusted and decided is None and new["active"] == 0 and verdict.has_enough_successes(job, counts):
        decided = verdict.COMPLETIONS_REACHED if awaits_pods else verdict.Verdict(verdict.COMPLETE, "", "")
    if decided is None and is_managed:
        _note_suspension(plan, job, new, now, clears_start_time)
    is_ending = decided is not None or meta.is_being_deleted(job)
    is_failing = decided is not None and decided.outcome == verdict.FAILED
    ledger = tracking.ledger(job, owned, counts, is_ending, is_failing)
    plan.release = ledger.release
    _count_finished(new, job, counts, ledger)
    if decided is not None:
        if awaits_pods or decided.reason == "PodFailurePolicy":
            _set_condition(new, verdict.INTERIM[decided.outcome], "True", decided.reason, decided.message, now)
        if ledger.is_settled and not (awaits_pods and new["terminating"]):
            _finish(plan, job, new, decided, now)
    elif (left_s := verdict.deadline_left_s({**job, "status": new}, now)) is not None and left_s > 0:
        plan.check_within(left_s)
    if not new["conditions"]:
        del new["conditions"]
    if not same_status(job, new):
        plan.status = new
    return plan


def wanted_active(job: k8s.Job, counts: tracking.Counts) -> int:
    if spec(job).get("suspend"):
        return 0
    parallelism = spec(job).get("parallelism", 1)
    completions = spec(job).get("completions")
    if completions is None:
        # A work queue: after the first success no new workers are started.
        return len(counts.active) if counts.succeeded else parallelism
    return max(0, min(parallelism, completions - counts.succeeded))


def _manage(plan: Plan, job: k8s.Job, counts: tracking.Counts, now: float) -> None:
    """Discard the excess pods. Otherwise create those that are missing, once the back-off is over."""
    wanted = wanted_active(job, counts)
    plan.discard = _surplus(job, counts.active, wanted)[:PODS_PER_SYNC_MAX]
    occupying = list(counts.active)
    if per_index.replaces_only_failed(job):
        occupying += counts.terminating
    missing = min(wanted - len(occupying), PODS_PER_SYNC_MAX)
    if plan.discard or missing <= 0:
        return
    left_s = 0.0 if per_index.applies(job) else plan.record.left_s(now)
    if left_s > 0:
        plan.check_within(left_s)
    elif is_indexed(job):
        settled = counts.succeeded_indexes | counts.failed_indexes
        for index in indexes.missing(spec(job)["completions"], settled, map(indexes.of, occupying), missing):
            _start_index(plan, job, index, counts.last_failed.get(index), now)
    else:
        plan.create = [None] * missing


def _start_index(plan: Plan, job: k8s.Job, index: int, replaced: k8s.Pod | None, now: float) -> None:
    """Plan a pod for an index. With backoffLimitPerIndex, each index first waits for its own back-off."""
    if replaced is not None:
        left_s = backoff.Record(per_index.failures(replaced) + 1, backoff.finished_at(replaced)).left_s(now)
        if left_s > 0:
            plan.check_within(left_s)
            return
    plan.create.append(index)
    if per_index.applies(job):
        plan.failures[index] = per_index.next_counts(job, replaced)


def _surplus(job: k8s.Job, active: Sequence[k8s.Pod], wanted: int) -> list[k8s.Pod]:
    """Return the pods with an invalid or duplicate index, and then the least advanced ones beyond `wanted`."""
    doomed = []
    kept = []
    taken = set()
    for pod in sorted(active, key=pods.progress_rank, reverse=True):
        if is_indexed(job) and (not tracking.has_valid_index(job, pod) or indexes.of(pod) in taken):
            doomed.append(pod)
        else:
            taken.add(indexes.of(pod))
            kept.append(pod)
    return [*doomed, *kept[wanted:]]


def _count_running(new: k8s.JobStatus, plan: Plan, counts: tracking.Counts) -> None:
    leaving = {meta.uid(pod) for pod in [*plan.delete, *plan.discard]}
    staying = [pod for pod in counts.active if meta.uid(pod) not in leaving]
    new["active"] = len(staying) + len(plan.create)
    new["ready"] = sum(pods.is_ready(pod) for pod in staying)
    new["terminating"] = len(counts.terminating) + len(leaving)


def _count_finished(new: k8s.JobStatus, job: k8s.Job, counts: tracking.Counts, ledger: tracking.Ledger) -> None:
    new["succeeded"] = ledger.succeeded
    new["failed"] = ledger.failed
    uncounted = k8s.UncountedTerminatedPods(succeeded=ledger.uncounted_succeeded, failed=ledger.uncounted_failed)
    new["uncountedTerminatedPods"] = objects.without_zeros(uncounted, "succeeded", "failed")
    if is_indexed(job):
        new["completedIndexes"] = indexes.show(counts.succeeded_indexes)
    if per_index.applies(job):
        new["failedIndexes"] = indexes.show(counts.failed_indexes)


def _note_suspension(plan: Plan, job: k8s.Job, new: k8s.JobStatus, now: float, clears_start_time: bool) -> None:
    if spec(job).get("suspend"):
        if _set_condition(new, "Suspended", "True", "JobSuspended", "Job suspended", now):
            plan.events.append(Event("Normal", "Suspended", "Job suspended"))
            if clears_start_time:
                new.pop("startTime", None)
    elif meta.is_condition_true(job, "Suspended"):
        _set_condition(new, "Suspended", "False", "JobResumed", "Job resumed", now)
        plan.events.append(Event("Normal", "Resumed", "Job resumed"))
        new["startTime"] = timestamps.format_time(now)  # The deadline counts from here.


def _finish(plan: Plan, job: k8s.Job, new: k8s.JobStatus, decided: verdict.Verdict, now: float) -> None:
    _set_condition(new, decided.outcome, "True", decided.reason, decided.message, now)
    stamp = timestamps.format_time(now)
    completions = spec(job).get("completions")
    if completions != 0:
        # A Job can end while it is suspended, and the API server refuses a finished one without a start.
        new.setdefault("startTime", stamp)
    if decided.outcome == verdict.FAILED:
        plan.events.append(Event("Warning", decided.reason, decided.message))
        return
    # The clock of an earlier leader may have been ahead.
    new["completionTime"] = max(stamp, new.get("startTime", stamp))
    if completions is not None and new["succeeded"] > completions:
        plan.events.append(
            Event("Warning", "TooManySucceededPods", "Too many succeeded pods running after completion count reached")
        )
    plan.events.append(Event("Normal", "Completed", "Job completed"))


def _set_condition(new: k8s.JobStatus, kind: str, value: str, reason: str, message: str, now: float) -> bool:
    """Set a condition, which keeps its place in the list. Return whether anything has changed."""
    stamp = timestamps.format_time(now)
    content: k8s.JobCondition = {"type": kind, "status": value, "reason": reason, "message": message}
    condition: k8s.JobCondition = {**content, "lastProbeTime": stamp, "lastTransitionTime": stamp}
    for position, old in enumerate(new["conditions"]):
        if old["type"] == kind:
            if all(old.get(name, "") == text for name, text in content.items()):
                return False
            new["conditions"][position] = condition
            return True
    new["conditions"].append(condition)
    return True


def same_status(job: k8s.Job, new: k8s.JobStatus) -> bool:
    """Return whether the status is unchanged. An absent counter equals zero, but a first status is always written."""
    old = status(job)
    if "ready" not in old:
        return False
    return all((old.get(name) or None) == (new.get(name) or None) for name in old.keys() | new.keys())
