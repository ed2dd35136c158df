"""Carries out the plans for Jobs."""

from collections.abc import Mapping

from kubette.api import changes, pod_containers
from kubette.apimachinery import k8s, meta, selectors
from kubette.apimachinery.meta import key as key_of
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.store import by_namespace
from kubette.component_base import version
from kubette.kube_controller_manager import expectations, objects, owners, pod_control, pods
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.job import backoff, finalizers, indexes, metrics, per_index, plan, tracking
from kubette.kube_controller_manager.own_writes import OwnWrites
from kubette.kube_controller_manager.owners import NAMESPACE, OWNER
from kubette.kube_controller_manager.pod_batches import PodBatches
from kubette.stdx import derived, tasks
from kubette.stdx.backoff import Backoff

# Several pods of a Job often end at once, so their events are collected for a moment (upstream's SyncJobBatchPeriod).
BATCH_S = 0.2
GENERATE_NAME_MAX = 58  # The API server cuts a longer prefix off.
_SYNC_RETRIES = Backoff(base_s=1.0, cap_s=60.0)


class JobController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("job-controller")
        self._recorder = context.recorder("job-controller", self._client)
        self._clock = context.clock
        self._clears_start_time = changes.SUSPENSION_CLEARS_START_TIME.is_in(version.minor())
        self._awaits_pods = changes.JOB_AWAITS_ITS_PODS.is_in(version.minor())
        self._expectations = expectations.Expectations()
        self._batches = PodBatches(
            pod_control.PodControl(self._client, self._recorder), self._expectations, self._clock
        )
        self._own_writes = OwnWrites()
        self._metrics = metrics.JobMetrics(context.registry)
        self._records = derived.Dict[str, backoff.Record]()
        self._jobs = context.informer(resources.JOBS, {NAMESPACE: by_namespace})
        self._pods = context.informer(resources.PODS, {OWNER: owners.by_owner})
        self._controller = context.controller(
            "job", self.reconcile, (self._jobs, self._pods), context.options.concurrent_job_syncs, _SYNC_RETRIES
        )
        self._orphans = finalizers.OrphanPods(context, self._client, self._jobs, self._pods)
        self._jobs.on_change(self._controller.enqueue)
        self._jobs.add_handler(Handler(on_delete=lambda job: self._forget(key_of(job))))
        self._pods.add_handler(owners.expecting_handler(self._jobs, self._expectations, self._pod_changed))

    async def run(self) -> None:
        async with tasks.Scope() as scope:
            scope.start(self._controller.run(), "jobs")
            scope.start(self._orphans.run(), "orphan pods of jobs")
            await scope.wait()

    def _forget(self, key: str) -> None:
        self._expectations.forget(key)
        self._own_writes.forget(key)
        self._records.pop(key, None)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        for job in owners.concerned(self._jobs, pod):
            self._controller.enqueue_after(key_of(job), BATCH_S)

    async def reconcile(self, key: str) -> Result:
        job = self._jobs.get(key)
        if job is None or not finalizers.is_managed_here(job) or plan.is_finished(job):
            self._forget(key)
            return DONE
        if self._own_writes.is_stale(job):
            return DONE  # The old status lacks pods that are already released. The new one brings the next sync.
        job = {"apiVersion": "batch/v1", "kind": "Job", **job}
        began = self._clock.monotonic()
        # Check this before reading the pods. Otherwise an event in between would make a stale list look complete.
        is_trusted = self._expectations.satisfied(key, began)
        selector = selectors.from_label_selector(objects.spec(job).get("selector"))
        candidates = owners.candidates(self._pods, job)
        owned = await pod_control.claim(
            self._client, resources.PODS, resources.JOBS, job, selector, candidates, (tracking.FINALIZER,)
        )
        record = self._records.get(key, backoff.Record())
        decided = plan.plan_job(
            job, owned, is_trusted, self._clock.wall(), record, self._clears_start_time, self._awaits_pods
        )
        self._records[key] = decided.record
        result = "error"
        try:
            await self._carry_out(job, decided)
            result = "success"
        finally:
            self._metrics.synced(job, metrics.action_of(decided, is_trusted), result, self._clock.monotonic() - began)
        return Result(decided.check_after_s)

    async def _carry_out(self, job: k8s.Job, decided: plan.Plan) -> None:
        await self._release(decided.discard)
        new_pods = [new_pod(job, index, decided.failures) for index in decided.create]
        managed = await self._batches.write(job, new_pods, decided.discard)
        found = (decided.status or objects.status(job)).copy()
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

    async def _release(self, held: list[k8s.Pod]) -> None:
        await tasks.together(finalizers.release(self._client, pod) for pod in held)


def new_pod(job: k8s.Job, index: int | None, failures: Mapping[int, tuple[int, int]]) -> k8s.Pod:
    """Pure: return the pod for one completion. `failures` has each index's counts for backoffLimitPerIndex."""
    reference = meta.controller_reference(job, "batch/v1", "Job")
    prefix = f"{meta.name(job)}-"
    if index is not None:
        suffix = f"-{index}-"
        prefix = meta.name(job)[: GENERATE_NAME_MAX - len(suffix)] + suffix
    pod = objects.copy(pods.from_template(objects.spec(job)["template"], reference, prefix))
    metadata = pod["metadata"]
    if not tracking.has_finalizer(pod):
        metadata["finalizers"] = [*meta.finalizers(pod), tracking.FINALIZER]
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
        source: k8s.EnvVarSource = {"fieldRef": {"fieldPath": f"metadata.labels['{indexes.ANNOTATION}']"}}
        for container in pod_containers.without_ephemeral(pod["spec"]):
            env = container.get("env") or []
            if not any(variable["name"] == "JOB_COMPLETION_INDEX" for variable in env):
                container["env"] = [*env, {"name": "JOB_COMPLETION_INDEX", "valueFrom": source}]
    return pod
