"""Carries out the plans for StatefulSets."""

from kubette.api import changes
from kubette.apimachinery import k8s, meta, selectors
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.store import by_namespace
from kubette.component_base import version
from kubette.kube_controller_manager import objects, owners, pod_control, revision_control, revisions
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.own_deletions import OwnDeletions
from kubette.kube_controller_manager.own_writes import OwnWrites
from kubette.kube_controller_manager.owners import NAMESPACE, OWNER
from kubette.kube_controller_manager.statefulset import plan, pods_of
from kubette.kube_controller_manager.statefulset.pod_writer import PodWriter

_RECREATE = "StatefulSetRecreateStrategy"


class StatefulSetController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("statefulset-controller")
        self._clock = context.clock
        self._features = context.features
        self._own_writes = OwnWrites()
        self._sets = context.informer(resources.STATEFULSETS, {NAMESPACE: by_namespace})
        self._pods = context.informer(resources.PODS, {OWNER: owners.by_owner})
        self._own_deletions = OwnDeletions(self._pods)
        self._revisions = context.informer(resources.CONTROLLERREVISIONS, {OWNER: owners.by_owner})
        claims = context.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._recorder = context.recorder("statefulset-controller", self._client)
        self._writer = PodWriter(self._client, self._recorder, claims)
        caches = (self._sets, self._pods, self._revisions, claims)
        self._controller = context.controller(
            "statefulset", self.reconcile, caches, context.options.concurrent_statefulset_syncs
        )
        self._sets.on_change(self._controller.enqueue)
        self._pods.add_handler(owners.child_handler(self._pod_changed))
        claims.add_handler(Handler(on_delete=self._claim_gone))

    def _claim_gone(self, claim: k8s.PersistentVolumeClaim) -> None:
        """Queue the claim's set, because a pod may have waited for the deletion or may need a new claim."""
        for found in self._sets.store.by_index(NAMESPACE, meta.namespace(claim)):
            if pods_of.is_claim_of(found, claim):
                self._controller.enqueue(found)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        for found in owners.concerned(self._sets, pod):
            self._controller.enqueue(found)

    async def reconcile(self, key: str) -> Result:
        stateful_set = self._sets.get(key)
        if stateful_set is None:
            self._own_writes.forget(key)
            return DONE
        if self._own_writes.is_stale(stateful_set):
            return DONE  # The status decides the revision of a new pod. Its arrival in the cache brings the next sync.
        stateful_set = {"apiVersion": "apps/v1", "kind": "StatefulSet", **stateful_set}
        selector = selectors.from_label_selector(objects.spec(stateful_set).get("selector"))
        history = owners.candidates(self._revisions, stateful_set)
        known = await pod_control.claim(
            self._client, resources.CONTROLLERREVISIONS, resources.STATEFULSETS, stateful_set, selector, history
        )
        members = [pod for pod in owners.candidates(self._pods, stateful_set) if pods_of.is_member(stateful_set, pod)]
        if changes.ORDINALS_HAVE_NO_LEADING_ZERO.is_in(version.minor()):
            members = [pod for pod in members if not pods_of.has_leading_zero(pod)]
        owned = await pod_control.claim(
            self._client, resources.PODS, resources.STATEFULSETS, stateful_set, selector, members
        )
        data = plan.template_data(stateful_set)
        if meta.is_being_deleted(stateful_set) and not revisions.find_equal(known, data):
            return DONE  # The garbage collector has orphaned or deleted the revision. It must not come back.
        update = await revision_control.current_revision(
            self._client, resources.STATEFULSETS, stateful_set, data, known
        )
        current_name = objects.status(stateful_set).get("currentRevision")
        current = next((revision for revision in known if meta.name(revision) == current_name), update)
        if plan.recreates(stateful_set) and not self._features[_RECREATE]:
            message = f"statefulset {key} uses Recreate strategy but feature gate {_RECREATE} is disabled"
            self._recorder.event(stateful_set, events.WARNING, "UnknownStrategy", message)
            return DONE
        has_room = self._features["MaxUnavailableStatefulSet"]
        room = plan.max_unavailable(stateful_set, version.minor()) if has_room else None
        decided = plan.plan_set(
            stateful_set,
            owned,
            meta.name(current),
            meta.name(update),
            self._clock.wall(),
            room,
            version.minor(),
        )
        error = await self._run_stages(stateful_set, decided, current, update)
        await self._write_status(stateful_set, decided.status or {})
        live = {meta.name(current), meta.name(update), *map(pods_of.revision_of, owned)}
        await revision_control.forget(
            self._client, revisions.surplus(known, live, revisions.history_limit(stateful_set))
        )
        if error is not None:
            raise error
        return Result(decided.check_after_s)

    async def _run_stages(
        self,
        stateful_set: k8s.StatefulSet,
        decided: plan.Plan,
        current: k8s.ControllerRevision,
        update: k8s.ControllerRevision,
    ) -> BaseException | None:
        """Run the stages, and return the error that ended them early, if any. The status is still written."""
        for stage in decided.stages:
            for result in await pod_control.gather(
                self._run_step(stateful_set, step, current, update) for step in stage
            ):
                if isinstance(result, BaseException):
                    return result
        return None

    async def _run_step(
        self,
        stateful_set: k8s.StatefulSet,
        step: plan.Step,
        current: k8s.ControllerRevision,
        update: k8s.ControllerRevision,
    ) -> None:
        if isinstance(step, plan.Create):
            await self._writer.create(stateful_set, update if step.is_updated else current, step.ordinal)
        elif isinstance(step, plan.Delete):
            await self._delete(stateful_set, step.pod)
        else:
            await self._writer.repair(stateful_set, step.pod)

    async def _delete(self, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> None:
        if not self._own_deletions.is_unseen(pod):
            await self._writer.delete(stateful_set, pod)
            self._own_deletions.note(pod)

    async def _write_status(self, stateful_set: k8s.StatefulSet, found: k8s.StatefulSetStatus) -> None:
        shown = objects.without_zeros(found, "readyReplicas", "currentReplicas", "updatedReplicas")
        if shown != objects.status(stateful_set):
            written = await self._client.update(
                resources.STATEFULSETS, objects.with_status(stateful_set, shown), "status"
            )
            self._own_writes.note(written)
