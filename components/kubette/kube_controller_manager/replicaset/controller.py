"""Carries out the plans for ReplicaSets, and for ReplicationControllers, which differ in their selector only."""

from kubette.apimachinery import k8s, meta, selectors, status
from kubette.apimachinery.meta import key as key_of
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.store import by_controller_uid, by_namespace
from kubette.kube_controller_manager import expectations, objects, owners, pod_control, pods
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.owners import NAMESPACE, OWNER
from kubette.kube_controller_manager.pod_batches import PodBatches
from kubette.kube_controller_manager.replicaset import plan
from kubette.program_options.kube_controller_manager.options import Options


class ReplicaSetController(QueueController):
    resource = resources.REPLICASETS
    name = "replicaset"
    account = "replicaset-controller"

    def __init__(self, context: Context) -> None:
        self._client = context.client_of(self.account)
        control = pod_control.PodControl(self._client, context.recorder(self.account, self._client))
        self._clock = context.clock
        self._features = context.features
        self._expectations = expectations.Expectations()
        self._batches = PodBatches(control, self._expectations, self._clock)
        self._sets = context.informer(self.resource, {NAMESPACE: by_namespace})
        self._pods = context.informer(resources.PODS, {OWNER: owners.by_owner})
        self._controller = context.controller(
            self.name, self.reconcile, (self._sets, self._pods), self._workers(context.options)
        )
        self._sets.add_handler(Handler(self._controller.enqueue, self._set_updated, self._set_deleted))
        self._pods.add_handler(Handler(self._pod_added, self._pod_updated, self._pod_deleted))

    def _workers(self, options: Options) -> int:
        return options.concurrent_replicaset_syncs

    def selector(self, rs: k8s.ReplicaSet) -> selectors.Selector:
        return selectors.from_label_selector(objects.spec(rs).get("selector"))

    def _set_updated(self, old: k8s.ReplicaSet, new: k8s.ReplicaSet) -> None:
        if meta.generation(old) == meta.generation(new):
            self._pods_changed(key_of(new))  # This is usually our own status update.
        else:
            self._controller.enqueue(new)

    def _set_deleted(self, rs: k8s.ReplicaSet) -> None:
        self._expectations.forget(key_of(rs))
        self._controller.enqueue(rs)

    def _owner_key(self, pod: k8s.Pod) -> str | None:
        """Return the key of the owning set, if the reference's uid is that of the set of that name."""
        rs = owners.controller_of(self._sets, pod)
        return None if rs is None else key_of(rs)

    def _pod_added(self, pod: k8s.Pod) -> None:
        # After a restart of this process, the first list shows terminating pods as added.
        if meta.is_being_deleted(pod):
            self._pod_deleted(pod)
            return
        key = self._owner_key(pod)
        if key is not None:
            self._expectations.creation_observed(key)
            self._pods_changed(key)
        elif meta.controller_of(pod) is None:
            self._enqueue_matching(pod)

    def _pod_updated(self, old: k8s.Pod, new: k8s.Pod) -> None:
        if meta.is_being_deleted(new):
            # A terminating pod counts as deleted, because its grace period may be long.
            self._pod_deleted(new)
        old_key = self._owner_key(old)
        key = self._owner_key(new)
        # A pod whose owner has changed concerns both sets.
        for changed in {old_key, key}:
            if changed is not None:
                self._pods_changed(changed)
        if key is None and meta.controller_of(new) is None:
            self._enqueue_matching(new)

    def _pod_deleted(self, pod: k8s.Pod) -> None:
        key = self._owner_key(pod)
        if key is not None:
            self._expectations.deletion_observed(key, key_of(pod))
            self._pods_changed(key)

    def _pods_changed(self, key: str) -> None:
        rs = self._sets.get(key) or {}
        # The events of a large set come in bursts. A short delay lets one sync deal with many of them.
        self._controller.enqueue_after(
            key, pod_control.settling_s(max(plan.replicas(rs), objects.status(rs).get("replicas", 0)))
        )

    def _enqueue_matching(self, pod: k8s.Pod) -> None:
        if not meta.labels(pod):
            return
        for rs in self._sets.store.by_index(NAMESPACE, meta.namespace(pod)):
            if self.selector(rs).matches(meta.labels(pod)):
                self._controller.enqueue(rs)

    async def reconcile(self, key: str) -> Result:
        rs = self._sets.get(key)
        if rs is None:
            self._expectations.forget(key)
            return DONE
        rs = {"apiVersion": self.resource.api_version, "kind": self.resource.kind, **rs}
        # This is read before the pods. In the other order, a pod that arrives in between would be created twice.
        trusted = self._expectations.satisfied(key, self._clock.monotonic())
        siblings = owners.candidates(self._pods, rs)
        candidates = [p for p in siblings if pods.is_active(p)]
        active = await pod_control.claim(self._client, resources.PODS, self.resource, rs, self.selector(rs), candidates)
        failure: tuple[str, str] | None = None
        error: BaseException | None = None
        # Until the cache shows our earlier creations and deletions, only the status is written.
        if trusted and not meta.is_being_deleted(rs):
            # The pods of related sets matter only for the choice of which pods to delete.
            related = self._related(rs) if len(active) > plan.replicas(rs) else []
            decided = plan.plan_replicas(rs, active, related, self._clock.wall())
            failure, error = await self._carry_out(rs, decided)
        now = self._clock.wall()
        found = plan.new_status(rs, active, failure, now, self._terminating(rs, siblings))
        if not plan.same_status(rs, found):
            shown = objects.without_zeros(found, "fullyLabeledReplicas", "readyReplicas", "availableReplicas")
            await self._client.update(self.resource, objects.with_status(rs, shown), "status")
        # The error waits until here, so that the status reports it first.
        if error is not None:
            raise error
        # No event comes when a ready pod has been ready for minReadySeconds.
        return Result(plan.next_availability_check_s(rs, active, now))

    def _terminating(self, rs: k8s.ReplicaSet, siblings: list[k8s.Pod]) -> int | None:
        """Count the terminating pods. Return None for older releases and for ReplicationControllers, which do not."""
        if self.resource is not resources.REPLICASETS or not self._features["DeploymentReplicaSetTerminatingReplicas"]:
            return None
        selector = self.selector(rs)
        count = 0
        for pod in siblings:
            is_terminating = meta.is_being_deleted(pod) and not pods.is_terminal(pod)
            if is_terminating and meta.is_controlled_by(pod, rs) and selector.matches(meta.labels(pod)):
                count += 1
        return count

    def _pods_of(self, rs: k8s.ReplicaSet) -> list[k8s.Pod]:
        namespace = meta.namespace(rs)
        return [p for p in self._pods.store.by_index(OWNER, meta.uid(rs)) if meta.namespace(p) == namespace]

    def _related(self, rs: k8s.ReplicaSet) -> list[k8s.Pod]:
        """Return the pods of all sets with the same owner."""
        owner = by_controller_uid(rs)
        if not owner:
            return []
        related: list[k8s.Pod] = []
        for other in self._sets.store.by_index(NAMESPACE, meta.namespace(rs)):
            if by_controller_uid(other) == owner:
                related += filter(pods.is_active, self._pods_of(other))
        return related

    async def _carry_out(
        self, rs: k8s.ReplicaSet, decided: plan.Plan
    ) -> tuple[tuple[str, str] | None, BaseException | None]:
        reference = meta.controller_reference(rs, self.resource.api_version, self.resource.kind)
        pod = pods.from_template(rs["spec"]["template"], reference, meta.name(rs) + "-")
        error = (await self._batches.write(rs, [pod] * decided.create, decided.delete)).error
        if error is None or status.is_namespace_terminating(error):
            return None, None
        return ("FailedCreate" if decided.create else "FailedDelete", str(error)), error


class ReplicationControllerController(ReplicaSetController):
    """Reconciles the older ReplicationControllers, whose selector is a plain map of labels."""

    resource = resources.REPLICATIONCONTROLLERS.carrying(k8s.ReplicaSet)
    name = "replicationcontroller"
    account = "replication-controller"

    def _workers(self, options: Options) -> int:
        return options.concurrent_rc_syncs

    def selector(self, rs: k8s.ReplicaSet) -> selectors.Selector:
        return selectors.from_label_selector({"matchLabels": objects.spec(rs).get("selector") or {}})
