"""Carries out the plans for Jobs."""

from collections.abc import Mapping

from kubette.apimachinery import meta, selectors
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.store import by_namespace, key_of
from kubette.component_base import version
from kubette.kube_controller_manager import expectations, objects, owners, pod_control, pods
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.job import backoff, finalizers, indexes, metrics, per_index, plan
from kubette.kube_controller_manager.own_writes import OwnWrites
from kubette.kube_controller_manager.owners import NAMESPACE, OWNER
from kubette.kube_controller_manager.pod_batches import PodBatches
from kubette.stdx import tasks

# Several pods of a Job often end at once, so their events are collected for a moment (upstream's SyncJobBatchPeriod).
BATCH_S = 0.2
GENERATE_NAME_MAX = 58  # The API server cuts a longer prefix off.


class JobController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("job-controller")
        self._recorder = context.recorder("job-controller", self._client)
        self._clock = context.clock
        self._clears_start_time = version.major_minor() >= (1, 36)
        self._expectations = expectations.Expectations()
        self._batches = PodBatches(
            pod_control.PodControl(self._client, self._recorder), self._expectations, self._clock
        )
        self._own_writes = OwnWrites()
        self._metrics = metrics.JobMetrics(context.registry)
        self._records: dict[str, backoff.Record] = {}
        self._jobs = context.informer(resources.JOBS, {NAMESPACE: by_namespace})
        self._pods = context.informer(resources.PODS, {OWNER: owners.by_owner})
        self._controller = context.controller(
            "job", self.reconcile, (self._jobs, self._pods), context.options.concurrent_job_syncs
        )
        self._orphans = finalizers.OrphanPods(context, self._client, self._jobs, self._pods)
        self._jobs.on_change(self._controller.enqueue)
        self._jobs.add_handler(Handler(on_delete=lambda job: self._forget(key_of(job))))
        self._pods.add_handler(Handler(self._pod_added, self._pod_updated, self._pod_deleted))

    async def run(self) -> None:
        async with tasks.Scope() as scope:
            scope.start(self._controller.run(), "jobs")
            scope.start(self._orphans.run(), "orphan pods of jobs")
            await scope.wait()

    def _forget(self, key: str) -> None:
        self._expectations.forget(key)
        self._own_writes.forget(key)
        self._records.pop(key, None)

    def _pod_changed(self, pod: Object) -> None:
        for job in owners.concerned(self._jobs, pod):
            self._controller.enqueue_after(key_of(job), BATCH_S)

    def _pod_added(self, pod: Object) -> None:
        job = owners.controller_of(self._jobs, pod)
        if job is not None:
            self._expectations.creation_observed(key_of(job))
        self._pod_changed(pod)

    def _pod_updated(self, old: Object, new: Object) -> None:
        if meta.controller_of(old) != meta.controller_of(new):
            self._pod_changed(old)
        if meta.is_being_deleted(new):
            self._pod_deleted(new)
        else:
            self._pod_changed(new)

    def _pod_deleted(self, pod: Object) -> None:
        job = owners.controller_of(self._jobs, pod)
        if job is not None:
            self._expectations.deletion_observed(key_of(job), key_of(pod))
            self._pod_changed(pod)

    async def reconcile(self, key: str) -> Result:
        job = self._jobs.get(key)
        if job is None or not finalizers.is_managed_here(job) or plan.is_finished(job):
            self._forget(key)
            return DONE
        if self._own_writes.is_stale(job):
            return DONE  # The old status lacks pods that are already released. The new one brings the next sync.
        job = {"apiVersion": "batch/v1", "kind": "Job", **job}
        began = self._clock.monotonic()
        # Asked before the pods are read: an event in between would make an old list look complete.
        is_trusted = self._expectations.satisfied(key, began)
        selector = selectors.from_label_selector(objects.spec(job).get("selector"))
        candidates = owners.candidates(self._pods, job)
        owned = await pod_control.claim(
            self._client, resources.PODS, resources.JOBS, job, selector, candidates, (plan.FINALIZER,)
        )
        record = self._records.get(key, backoff.Record())
        decided = plan.plan_job(job, owned, is_trusted, self._clock.wall(), record, self._clears_start_time)
        self._records[key] = decided.record
        result = "error"
        try:
            await self._carry_out(job, decided)
            result = "success"
        finally:
            self._metrics.synced(job, metrics.action_of(decided, is_trusted), result, self._clock.monotonic() - began)
        return Result(decided.check_after_s)

    async def _carry_out(self, job: Object, decided: plan.Plan) -> None:
        await self._release(decided.discard)
        new_pods = [new_pod(job, index, decided.failures) for index in decided.create]
        managed = await self._batches.write(job, new_pods, decided.discard)
        found = dict(decided.status or objects.status(job))
        if managed.error is not None:
            found["active"] = found.get("active", 0) - managed.not_created + managed.not_deleted
            found["terminating"] = found.get("terminating", 0) - managed.not_deleted
        if not plan.same_status(job, found):
            shown = objects.without_zeros(found, "active", "succeeded", "failed", "completedIndexes")
            written = await self._client.update(resources.JOBS, objects.with_status(job, shown), "status")
            self._own_writes.note(written)
            self._metrics.status_written(job, written)
        for event in decided.events:
            self._recorder.event(job, event.type, event.reason, event.message)
        # A pod may only lose its finalizer once the status has noted its end.
        await self._release(decided.release)
        ended = await self._batches.write(job, delete=decided.delete)
        error = managed.error or ended.error
        if error is not None:
            raise error

    async def _release(self, held: list[Object]) -> None:
        for result in await pod_control.gather(finalizers.release(self._client, pod) for pod in held):
            if isinstance(result, BaseException):
                raise result


def new_pod(job: Object, index: int | None, failures: Mapping[int, tuple[int, int]]) -> Object:
    """Pure: the pod for one completion; `failures` has the counts of indexes that fail each for itself."""
    reference = meta.controller_reference(job, "batch/v1", "Job")
    prefix = f"{meta.name(job)}-"
    if index is not None:
        suffix = f"-{index}-"
        prefix = meta.name(job)[: GENERATE_NAME_MAX - len(suffix)] + suffix
    pod = objects.copy(pods.from_template(objects.spec(job)["template"], reference, prefix))
    metadata = pod["metadata"]
    if not plan.has_finalizer(pod):
        metadata["finalizers"] = [*meta.finalizers(pod), plan.FINALIZER]
    if index is not None:
        annotations = metadata.setdefault("annotations", {})
        annotations[indexes.ANNOTATION] = str(index)
        if index in failures:
            counted, ignored = failures[index]
            annotations[per_index.FAILURES] = str(counted)
            if ignored:
                annotations[per_index.IGNORED_FAILURES] = str(ignored)
        metadata.setdefault("labels", {})[indexes.ANNOTATION] = str(index)
        pod["spec"]["hostname"] = f"{meta.name(job)}-{index}"
        source = {"fieldRef": {"fieldPath": f"metadata.labels['{indexes.ANNOTATION}']"}}
        for field in ("initContainers", "containers"):
            for container in pod["spec"].get(field) or []:
                if not any(e["name"] == "JOB_COMPLETION_INDEX" for e in container.get("env") or []):
                    container["env"] = [
                        *(container.get("env") or []),
                        {"name": "JOB_COMPLETION_INDEX", "valueFrom": source},
                    ]
    return pod  # type: ignore[no-any-return]
