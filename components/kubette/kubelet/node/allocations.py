"""The resources that each admitted pod holds, and the resizes that wait or are under way (kubelet/allocation).

`decisions/resize.py` explains the words and makes the decisions.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.component_base import logs
from kubette.kubelet.decisions import resize
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder

log = logs.logger(__name__)


@dataclass(slots=True)
class Allocation:
    """A pod's allocated and actuated resources. Each is stored as a pod, of which only the resources matter."""

    allocated: k8s.Pod
    actuated: k8s.Pod
    progress: resize.Progress | None = None
    pending: tuple[str, str] | None = None  # The reason and message of a resize that waits.


class Allocations:
    def __init__(self, recorder: EventRecorder, release: tuple[int, int], pinned: Collection[str] = ()) -> None:
        self._pinned = pinned
        self._recorder = recorder
        self._release = release
        self._by_uid: dict[str, Allocation] = {}
        self._waiting: dict[
            str, k8s.Pod
        ] = {}  # The pods whose spec differs from their allocation, longest waiting first.

    def admit(self, pod: k8s.Pod) -> None:
        """Record a pod's allocation from its status, because an earlier kubelet may have run it."""
        allocation = Allocation(resize.allocated(pod), resize.actuated(pod))
        if resize.differs(allocation.allocated, allocation.actuated):
            allocation.progress = resize.Progress(_generation(pod))
        self._by_uid[pod_spec.uid(pod)] = allocation

    def release(self, uid: str) -> None:
        self._by_uid.pop(uid, None)
        self._waiting.pop(uid, None)

    def get(self, uid: str) -> Allocation | None:
        return self._by_uid.get(uid)

    def applied(self, pod: k8s.Pod) -> k8s.Pod:
        """Return the pod with the resources that are allocated to it."""
        allocation = self._by_uid.get(pod_spec.uid(pod))
        return pod if allocation is None else resize.with_resources(pod, allocation.allocated)

    def desire(self, pod: k8s.Pod) -> None:
        """Note the pod's newest spec. `retry` then decides whether it gets it."""
        uid = pod_spec.uid(pod)
        allocation = self._by_uid.get(uid)
        if allocation is None:
            return
        if resize.differs(pod, allocation.allocated) and not pod_spec.is_deleted(pod):
            self._waiting[uid] = pod
        else:
            self._waiting.pop(uid, None)
            allocation.pending = None

    def retry(self, active: Callable[[], Iterable[k8s.Pod]], allocatable: Callable[[], Mapping[str, str]]) -> list[str]:
        """Allocate the waiting resizes that fit, and return the uids of the pods for which something changed."""
        changed = []
        for pod in sorted(
            self._waiting.values(), key=lambda pod: resize.urgency(pod, self.applied(pod), self._release[1])
        ):
            uid = pod_spec.uid(pod)
            allocation = self._by_uid[uid]
            plan = resize.plan(pod, active, allocatable(), allocation.allocated, self._pinned, self._release[1])
            if plan.pending is None:
                log.v(
                    2,
                    "Pod resize was allocated",
                    pod=pod_spec.key(pod),
                    containers=",".join(change.container for change in plan.changes),
                )
                del self._waiting[uid]
                allocation.allocated = pod
                allocation.progress = resize.Progress(_generation(pod))
                if self._release >= (1, 35):
                    self._tell(pod, NORMAL, "started", _generation(pod))
            elif plan.pending == allocation.pending:
                continue
            else:
                reason, message = plan.pending
                self._tell(pod, WARNING, reason, _generation(pod), message)
            allocation.pending = plan.pending
            changed.append(uid)
        return changed

    def actuated(self, pod: k8s.Pod, containers: Collection[str] | None = None) -> None:
        """Note that these containers have the resources of `pod` now. Without names, the whole pod has them."""
        allocation = self._by_uid[pod_spec.uid(pod)]
        allocation.actuated = resize.with_resources(allocation.actuated, pod, containers)
        # Another resize may have been allocated meanwhile.
        if (
            containers is None
            and allocation.progress is not None
            and not resize.differs(allocation.actuated, allocation.allocated)
        ):
            self._tell(pod, NORMAL, "completed", allocation.progress.generation)
            allocation.progress = None

    def failed(self, pod: k8s.Pod, error: str) -> None:
        """Note why the resources of `pod` could not be actuated."""
        allocation = self._by_uid[pod_spec.uid(pod)]
        progress = allocation.progress
        if progress is None or progress.error == error or resize.differs(pod, allocation.allocated):
            return
        allocation.progress = resize.Progress(progress.generation, error)
        self._tell(pod, WARNING, "error", progress.generation, error)

    def _tell(self, pod: k8s.Pod, severity: str, what: str, generation: int, error: str = "") -> None:
        text = resize.event_text(what, pod, generation if self._release >= (1, 35) else 0, error, self._release[1])
        self._recorder.pod(pod, severity, f"Resize{what.capitalize()}", text)


def _generation(pod: k8s.Pod) -> int:
    return int(pod["metadata"].get("generation") or 0)
