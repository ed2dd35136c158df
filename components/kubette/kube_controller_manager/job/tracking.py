"""Pure: counting the finished pods of a Job exactly once, whatever crashes in between
(trackJobStatusAndRemoveFinalizers).

Every pod carries a finalizer. The uid of a finished pod is first noted in `status.uncountedTerminatedPods`, then its
finalizer is removed, and then the uid becomes one more in `succeeded` or `failed`. An Indexed Job notes a success in
`completedIndexes` instead.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.job import failure_policy, indexes, per_index
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

FINALIZER = "batch.kubernetes.io/job-tracking"
UNCOUNTED_MAX = 500  # It keeps the status small.


@dataclass(slots=True)
class Counts:
    """Counts a Job's pods. The numbers include the finished pods that its status does not show yet."""

    active: list[k8s.Pod]
    terminating: list[k8s.Pod]
    finished: list[k8s.Pod]  # those that still have the finalizer
    succeeded: int
    failed: int
    succeeded_indexes: set[int] = field(default_factory=set)
    failed_indexes: set[int] = field(default_factory=set)
    last_failed: dict[int, k8s.Pod] = field(default_factory=dict)  # of the indexes that are tried again


@dataclass(slots=True)
class Ledger:
    """The counters of the next status, and the pods that lose their finalizer once it is written."""

    succeeded: int
    failed: int
    uncounted_succeeded: list[str]
    uncounted_failed: list[str]
    release: list[k8s.Pod] = field(default_factory=list)
    is_whole: bool = True

    @property
    def is_settled(self) -> bool:
        return self.is_whole and not self.uncounted_succeeded and not self.uncounted_failed


def is_indexed(job: k8s.Job) -> bool:
    return spec(job).get("completionMode") == "Indexed"


def has_finalizer(pod: k8s.Pod) -> bool:
    return FINALIZER in meta.finalizers(pod)


def has_valid_index(job: k8s.Job, pod: k8s.Pod) -> bool:
    """Return whether the pod's completion index is in range. All pods of a non-indexed Job are valid."""
    if not is_indexed(job):
        return True
    index = indexes.of(pod)
    return index is not None and index < (spec(job).get("completions") or 0)


def _noted(job: k8s.Job, outcome: str) -> list[str]:
    return list(get_in(status(job), "uncountedTerminatedPods", outcome) or [])


def _counts_as_failure(job: k8s.Job, pod: k8s.Pod) -> bool:
    return failure_policy.action(job, pod) != failure_policy.IGNORE


def count_pods(job: k8s.Job, owned: Sequence[k8s.Pod]) -> Counts:
    tracked = [pod for pod in owned if has_finalizer(pod) and has_valid_index(job, pod)]
    succeeded = [pod for pod in tracked if pods.phase(pod) == "Succeeded"]
    failed = [pod for pod in tracked if per_index.is_failed(job, pod)]
    failed_uids = {meta.uid(pod) for pod in failed if _counts_as_failure(job, pod)}
    failed_uids.update(_noted(job, "failed"))
    # A pod that was noted as failed while it was being deleted stays failed, however it ends.
    succeeded_uids = {*map(meta.uid, succeeded), *_noted(job, "succeeded")} - failed_uids
    counts = Counts(
        active=[pod for pod in owned if pods.is_active(pod)],
        terminating=[pod for pod in owned if meta.is_being_deleted(pod) and not pods.is_terminal(pod)],
        finished=[*succeeded, *failed],
        succeeded=(status(job).get("succeeded") or 0) + len(succeeded_uids),
        failed=(status(job).get("failed") or 0) + len(failed_uids),
    )
    if is_indexed(job):
        completions = spec(job).get("completions") or 0
        counts.succeeded_indexes = indexes.parse(status(job).get("completedIndexes") or "", completions)
        counts.succeeded_indexes.update(index for index in map(indexes.of, succeeded) if index is not None)
        counts.succeeded = len(counts.succeeded_indexes)
    if per_index.applies(job):
        counts.failed_indexes = per_index.failed_indexes(job, tracked) - counts.succeeded_indexes
        settled = counts.succeeded_indexes | counts.failed_indexes
        counts.last_failed = per_index.last_failed(job, [*failed, *counts.active], settled)
    return counts


def ledger(job: k8s.Job, owned: Sequence[k8s.Pod], counts: Counts, is_ending: bool, is_failing: bool) -> Ledger:
    """Compute the next counters. `is_ending` releases all pods, and `is_failing` counts running ones as failed."""
    held = {meta.uid(pod): pod for pod in owned if has_finalizer(pod)}
    noted_succeeded = _noted(job, "succeeded")
    noted_failed = _noted(job, "failed")
    found = Ledger(
        succeeded=(status(job).get("succeeded") or 0) + sum(uid not in held for uid in noted_succeeded),
        failed=(status(job).get("failed") or 0) + sum(uid not in held for uid in noted_failed),
        uncounted_succeeded=[uid for uid in noted_succeeded if uid in held],
        uncounted_failed=[uid for uid in noted_failed if uid in held],
    )
    noted = {*noted_succeeded, *noted_failed}
    # These pods record how often their index has failed. They are kept until a replacement has taken over the count.
    kept = {meta.uid(pod) for pod in counts.last_failed.values()}
    for uid, pod in held.items():
        has_succeeded = pods.phase(pod) == "Succeeded"
        has_failed = per_index.is_failed(job, pod)
        if uid in noted:
            found.release.append(pod)
        elif len(found.uncounted_succeeded) + len(found.uncounted_failed) >= UNCOUNTED_MAX:
            found.is_whole = False
        elif has_succeeded:
            found.release.append(pod)
            if not is_indexed(job):
                found.uncounted_succeeded.append(uid)
        elif is_ending or (has_failed and uid not in kept):
            found.release.append(pod)
            if (has_failed or is_failing) and has_valid_index(job, pod) and _counts_as_failure(job, pod):
                found.uncounted_failed.append(uid)
    if is_indexed(job):
        found.succeeded = len(counts.succeeded_indexes)
    return found
