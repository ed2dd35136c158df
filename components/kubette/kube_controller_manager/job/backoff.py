"""Pure: how long a Job waits after failed pods before it creates the next one (backoff_utils.go)."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.objects import status
from kubette.stdx.backoff import Backoff
from kubette.stdx.mappings import get_in

BASE_S = 10.0
CAP_S = 600.0


@dataclass(frozen=True, slots=True)
class Record:
    """The failures since the last success. It outlives the pods, which may be deleted at once."""

    failures: int = 0
    last_failure: float = 0.0
    # The uids of the pods that it has taken into account and that the next sync may see again.
    seen: frozenset[str] = frozenset()

    def after(self, finished: Sequence[k8s.Pod]) -> "Record":
        """Return the record with these finished pods added. A pod that has not succeeded counts as failed."""
        failures = self.failures
        last_failure = self.last_failure
        new = [pod for pod in finished if meta.uid(pod) not in self.seen]
        # Of two pods that ended in the same second, the success counts as the later one.
        for pod in sorted(new, key=lambda pod: (finished_at(pod), pods.phase(pod) == "Succeeded")):
            if pods.phase(pod) == "Succeeded":
                failures = 0
            else:
                failures += 1
                last_failure = finished_at(pod)
        return Record(failures, last_failure, frozenset(map(meta.uid, finished)))

    def left_s(self, now: float) -> float:
        if self.failures == 0:
            return 0.0
        delay_s = Backoff(BASE_S, CAP_S).delay(self.failures - 1)
        return max(0.0, self.last_failure + delay_s - now)


def finished_at(pod: k8s.Pod) -> float:
    """Return when the last container ended, or else the best guess that the pod allows."""
    ends = []
    for container in [*(status(pod).get("containerStatuses") or ()), *pods.sidecar_statuses(pod)]:
        terminated = get_in(container, "state", "terminated") or {}
        ends.append(terminated.get("finishedAt"))
    if ends and all(ends):
        return max(timestamps.parse_time(str(end)) for end in ends)
    ready = pods.ready_condition(pod) or {}
    if ready.get("status") == "False" and ready.get("lastTransitionTime"):
        return timestamps.parse_time(ready["lastTransitionTime"])
    if deadline := meta.deletion_timestamp(pod):
        return timestamps.parse_time(deadline) - (pod["metadata"].get("deletionGracePeriodSeconds") or 0)
    return timestamps.parse_time(meta.creation_timestamp(pod))
