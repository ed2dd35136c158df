"""Pure: an Indexed job whose indexes fail each for itself (backoffLimitPerIndex; upstream: backoff_utils.go,
indexed_job_utils.go).

How often an index has failed stands in an annotation of its newest pod. So the last failed pod of an index keeps its
finalizer until a replacement carries the number on: whatever crashes in between, no failure is forgotten.
"""

from collections.abc import Sequence

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.job import failure_policy, indexes
from kubette.kube_controller_manager.objects import spec, status

FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED_FAILURES = "batch.kubernetes.io/job-index-ignored-failure-count"


def applies(job: Object) -> bool:
    return spec(job).get("backoffLimitPerIndex") is not None


def replaces_only_failed(job: Object) -> bool:
    """Whether a pod that is being deleted keeps its place until it has really ended."""
    return spec(job).get("podReplacementPolicy") == "Failed" or spec(job).get("podFailurePolicy") is not None


def is_failed(job: Object, pod: Object) -> bool:
    """A pod that is being deleted has failed, unless the job replaces only what has really ended."""
    if pods.phase(pod) == "Failed":
        return True
    return meta.is_being_deleted(pod) and pods.phase(pod) != "Succeeded" and not replaces_only_failed(job)


def _number(pod: Object, annotation: str) -> int:
    text = meta.annotations(pod).get(annotation, "")
    return int(text) if text.isdigit() else 0


def failures(pod: Object) -> int:
    """How many pods of this index had failed when this one was made, whether they count or not."""
    return _number(pod, FAILURES) + _number(pod, IGNORED_FAILURES)


def next_counts(job: Object, replaced: Object | None) -> tuple[int, int]:
    """(failures, ignored failures) for the annotations of the next pod of an index."""
    if replaced is None:
        return 0, 0
    counted = _number(replaced, FAILURES)
    ignored = _number(replaced, IGNORED_FAILURES)
    return (
        (counted, ignored + 1)
        if failure_policy.action(job, replaced) == failure_policy.IGNORE
        else (counted + 1, ignored)
    )


def _ends_its_index(job: Object, pod: Object) -> bool:
    action = failure_policy.action(job, pod)
    if action == failure_policy.FAIL_INDEX:
        return True
    return action != failure_policy.IGNORE and _number(pod, FAILURES) >= int(spec(job)["backoffLimitPerIndex"])


def failed_indexes(job: Object, owned: Sequence[Object]) -> set[int]:
    """Those that are not tried again."""
    completions = int(spec(job).get("completions") or 0)
    found = indexes.parse(status(job).get("failedIndexes") or "", completions)
    for pod in owned:
        index = indexes.of(pod)
        if index is not None and index < completions and is_failed(job, pod) and _ends_its_index(job, pod):
            found.add(index)
    return found


def last_failed(job: Object, owned: Sequence[Object], settled: set[int]) -> dict[int, Object]:
    """By index the newest failed pod that nothing has replaced yet; `settled` indexes need no replacement."""
    busy = settled | {index for p in owned if pods.is_active(p) and (index := indexes.of(p)) is not None}
    found: dict[int, Object] = {}
    for pod in owned:
        index = indexes.of(pod)
        if index is None or index in busy or not is_failed(job, pod):
            continue
        if index not in found or failures(found[index]) <= failures(pod):
            found[index] = pod
    return found
