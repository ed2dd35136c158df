"""Pure: counts the failures of each index for backoffLimitPerIndex (backoff_utils.go, indexed_job_utils.go).

An annotation on an index's newest pod records how often the index has failed. So the last failed pod keeps its
finalizer until a replacement has taken over the count, and no crash can lose a failure.
"""

from collections.abc import Sequence

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.job import failure_policy, indexes
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx import go_integers

FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED_FAILURES = "batch.kubernetes.io/job-index-ignored-failure-count"


def applies(job: k8s.Job) -> bool:
    return spec(job).get("backoffLimitPerIndex") is not None


def replaces_only_failed(job: k8s.Job) -> bool:
    """Return whether a pod that is being deleted keeps its place until it has really ended."""
    return spec(job).get("podReplacementPolicy") == "Failed" or spec(job).get("podFailurePolicy") is not None


def is_failed(job: k8s.Job, pod: k8s.Pod) -> bool:
    """Return whether the pod counts as failed. A terminating pod does, unless the Job replaces only ended pods."""
    if pods.phase(pod) == "Failed":
        return True
    return meta.is_being_deleted(pod) and pods.phase(pod) != "Succeeded" and not replaces_only_failed(job)


def _number(pod: k8s.Pod, annotation: str) -> int:
    number = go_integers.int_or_none(meta.annotations(pod).get(annotation, "0"), bits=32)
    return max(number or 0, 0)


def failures(pod: k8s.Pod) -> int:
    """Return how many pods of this index had failed when this one was made, whether they count or not."""
    return _number(pod, FAILURES) + _number(pod, IGNORED_FAILURES)


def next_counts(job: k8s.Job, replaced: k8s.Pod | None) -> tuple[int, int]:
    """Return the counted and the ignored failures, for the annotations of an index's next pod."""
    if replaced is None:
        return 0, 0
    counted = _number(replaced, FAILURES)
    ignored = _number(replaced, IGNORED_FAILURES)
    return (
        (counted, ignored + 1)
        if failure_policy.action(job, replaced) == failure_policy.IGNORE
        else (counted + 1, ignored)
    )


def _ends_its_index(job: k8s.Job, pod: k8s.Pod) -> bool:
    action = failure_policy.action(job, pod)
    if action == failure_policy.FAIL_INDEX:
        return True
    return action != failure_policy.IGNORE and _number(pod, FAILURES) >= spec(job)["backoffLimitPerIndex"]


def failed_indexes(job: k8s.Job, owned: Sequence[k8s.Pod]) -> set[int]:
    """Return the indexes that are not tried again."""
    completions = spec(job).get("completions") or 0
    found = indexes.parse(status(job).get("failedIndexes") or "", completions)
    for pod in owned:
        index = indexes.of(pod)
        if index is not None and index < completions and is_failed(job, pod) and _ends_its_index(job, pod):
            found.add(index)
    return found


def last_failed(job: k8s.Job, owned: Sequence[k8s.Pod], settled: set[int]) -> dict[int, k8s.Pod]:
    """Return each index's newest failed pod that has no replacement yet. `settled` indexes need none."""
    busy = settled | {index for p in owned if pods.is_active(p) and (index := indexes.of(p)) is not None}
    found: dict[int, k8s.Pod] = {}
    for pod in owned:
        index = indexes.of(pod)
        if index is None or index in busy or not is_failed(job, pod):
            continue
        if index not in found or failures(found[index]) <= failures(pod):
            found[index] = pod
    return found
