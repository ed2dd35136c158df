"""Creating and deleting many pods of one owner, with the expectations that keep it from counting them twice."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import pod_control
from kubette.kube_controller_manager.expectations import Expectations, slow_start_batches
from kubette.stdx.clock import Clock


@dataclass(slots=True)
class Outcome:
    """How many of the writes failed or were not tried, and the first error."""

    not_created: int = 0
    not_deleted: int = 0
    error: BaseException | None = None


class PodBatches:
    def __init__(self, control: pod_control.PodControl, expectations: Expectations, clock: Clock) -> None:
        self._control = control
        self._expectations = expectations
        self._clock = clock

    async def write(
        self, owner: k8s.KubeObject, create: Sequence[k8s.Pod] = (), delete: Sequence[k8s.Pod] = ()
    ) -> Outcome:
        """Create pods in growing batches until one fails, then delete the others. Errors are returned, not raised."""
        outcome = Outcome()
        if create or delete:
            doomed = [meta.key(pod) for pod in delete]
            self._expectations.add(meta.key(owner), len(create), doomed, self._clock.monotonic())
            await self._create(owner, create, outcome)
            await self._delete(owner, delete, outcome)
        return outcome

    async def _create(self, owner: k8s.KubeObject, pods: Sequence[k8s.Pod], outcome: Outcome) -> None:
        namespace = meta.namespace(owner)
        created = 0
        for size in slow_start_batches(len(pods)):
            batch = pods[created : created + size]
            results = await pod_control.gather(self._control.create(owner, namespace, pod) for pod in batch)
            errors = [result for result in results if isinstance(result, BaseException)]
            created += size - len(errors)
            if errors:
                outcome.error = errors[0]
                break
        outcome.not_created = len(pods) - created
        for _ in range(outcome.not_created):
            self._expectations.creation_observed(meta.key(owner))

    async def _delete(self, owner: k8s.KubeObject, pods: Sequence[k8s.Pod], outcome: Outcome) -> None:
        results = await pod_control.gather(self._control.delete(owner, pod) for pod in pods)
        for pod, result in zip(pods, results, strict=True):
            if result is not True:
                # No event follows a deletion that failed, or one of a pod that was already gone.
                self._expectations.deletion_observed(meta.key(owner), meta.key(pod))
            if isinstance(result, BaseException):
                outcome.not_deleted += 1
                outcome.error = outcome.error or result
