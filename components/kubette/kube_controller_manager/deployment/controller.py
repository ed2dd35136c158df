"""Carries out the plans for Deployments."""

from kubette.api import changes
from kubette.apimachinery import k8s, meta, selectors, status
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.store import by_controller_uid, by_namespace
from kubette.component_base import version
from kubette.kube_controller_manager import objects, owners, pod_control
from kubette.kube_controller_manager.absence import delete_if_present
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.deployment import conditions, plan, replica_sets, rollback
from kubette.stdx.mappings import get_in

PODS_BY_OWNER = "controller-uid"
NAMESPACE = "namespace"
_COUNTS = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas", "unavailableReplicas")


class DeploymentController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("deployment-controller")
        self._recorder = context.recorder("deployment-controller", self._client)
        self._clock = context.clock
        self._counts_terminating = context.features["DeploymentReplicaSetTerminatingReplicas"]
        self._deployments = context.informer(resources.DEPLOYMENTS, {NAMESPACE: by_namespace})
        self._replica_sets = context.informer(resources.REPLICASETS, {owners.OWNER: owners.by_owner})
        self._pods = context.informer(resources.PODS, {PODS_BY_OWNER: by_controller_uid})
        caches = (self._deployments, self._replica_sets, self._pods)
        self._controller = context.controller(
            "deployment", self.reconcile, caches, context.options.concurrent_deployment_syncs
        )
        self._deployments.on_change(self._controller.enqueue)
        self._replica_sets.add_handler(owners.child_handler(self._replica_set_changed))
        # Pods matter only to the strategy Recreate. Everything else shows in the status of the ReplicaSets.
        self._pods.on_change(self._pod_changed)

    def _replica_set_changed(self, rs: k8s.ReplicaSet) -> None:
        for deployment in owners.concerned(self._deployments, rs):
            self._controller.enqueue(deployment)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        """Queue the pod's Deployment if its strategy is Recreate, which waits for the old pods to end."""
        ref = meta.controller_of(pod)
        if ref is None or ref.get("kind") != "ReplicaSet":
            return
        rs = self._replica_sets.get(f"{meta.namespace(pod)}/{ref['name']}")
        owner = meta.controller_of(rs) if rs is not None else None
        if owner is None or owner.get("kind") != "Deployment":
            return
        deployment = self._deployments.get(f"{meta.namespace(pod)}/{owner['name']}")
        if deployment is not None and get_in(objects.spec(deployment), "strategy", "type") == "Recreate":
            self._controller.enqueue(deployment)

    async def reconcile(self, key: str) -> Result:
        deployment = self._deployments.get(key)
        if deployment is None:
            # The garbage collector removes the ReplicaSets of a Deployment that is gone.
            return DONE
        # Objects in a list have no kind, and references to this one need it.
        deployment = {"apiVersion": "apps/v1", "kind": "Deployment", **deployment}
        selector = selectors.from_label_selector(objects.spec(deployment).get("selector"))
        if selector.empty:
            self._recorder.event(
                deployment,
                events.WARNING,
                "SelectingAll",
                "This deployment is selecting all pods. A non-empty selector is required.",
            )
            return DONE
        # Claiming adopts the orphans that match, and releases the ReplicaSets that no longer do.
        candidates = owners.candidates(self._replica_sets, deployment)
        owned = await pod_control.claim(
            self._client, resources.REPLICASETS, resources.DEPLOYMENTS, deployment, selector, candidates
        )
        undone = rollback.plan_rollback(deployment, owned)
        if undone is not None:
            # This write brings the Deployment back into the queue, and the next sync rolls the template out.
            await self._client.update(resources.DEPLOYMENTS, undone.deployment)
            severity = events.NORMAL if undone.reason == rollback.DONE else events.WARNING
            self._recorder.event(deployment, severity, undone.reason, undone.message)
            return DONE
        pods = []
        for rs in owned:
            pods += self._pods.store.by_index(PODS_BY_OWNER, meta.uid(rs))
        decided = plan.plan_deployment(deployment, owned, pods, self._clock.wall())
        if decided.status is not None and not self._counts_terminating:
            decided.status.pop("terminatingReplicas", None)
        await self._carry_out(deployment, decided)
        return Result(decided.check_after_s)

    async def _carry_out(self, deployment: k8s.Deployment, decided: plan.Plan) -> None:
        if decided.create is not None:
            await self._create(deployment, decided)
        try:
            for change in decided.resize:
                await self._resize(deployment, change)
        except status.ApiError as error:
            # A conflict means that the plan is stale. After another error, the status can tell of the deadline.
            if changes.FAILED_ROLLOUT_GETS_STATUS.is_in(version.minor()) and not status.is_conflict(error):
                await self._write_planned_status(deployment, decided)
            raise
        for rs in decided.delete:
            await delete_if_present(self._client, resources.REPLICASETS, rs)
        if decided.revision:
            body = objects.annotated(deployment, {replica_sets.REVISION: decided.revision})
            # As upstream, write through the status subresource. Otherwise the annotation would raise the generation.
            deployment = {
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                **await self._client.update(resources.DEPLOYMENTS, body, "status"),
            }
        await self._write_planned_status(deployment, decided)

    async def _write_planned_status(self, deployment: k8s.Deployment, decided: plan.Plan) -> None:
        # An unchanged status is not written, or each sync would cause the next.
        if decided.status is not None and objects.without_zeros(decided.status, *_COUNTS) != objects.status(deployment):
            await self._update_status(deployment, decided.status)

    async def _update_status(self, deployment: k8s.Deployment, new_status: k8s.DeploymentStatus) -> None:
        new_status = objects.without_zeros(new_status, *_COUNTS)
        await self._client.update(resources.DEPLOYMENTS, objects.with_status(deployment, new_status), "status")

    async def _create(self, deployment: k8s.Deployment, decided: plan.Plan) -> None:
        rs = decided.create
        assert rs is not None
        assert decided.status is not None
        name = meta.name(rs)
        now = self._clock.wall()
        try:
            await self._client.create(resources.REPLICASETS, meta.namespace(rs), rs)
        except status.ApiError as error:
            if status.is_already_exists(error):
                await self._resolve_collision(deployment, rs)
                return
            if not status.is_namespace_terminating(error):
                await self._report_failed_create(
                    deployment, decided.status, f'Failed to create new replica set "{name}": {error}'
                )
            raise
        count = replica_sets.replicas(rs)
        if count > 0:
            self._recorder.event(
                deployment, events.NORMAL, "ScalingReplicaSet", f"Scaled up replica set {name} from 0 to {count}"
            )
        if conditions.has_deadline(deployment):
            created = conditions.make(
                conditions.PROGRESSING,
                "True",
                conditions.NEW_REPLICA_SET_CREATED,
                f'Created new replica set "{name}"',
                now,
            )
            decided.status["conditions"] = objects.set_condition(decided.status["conditions"], created)

    async def _report_failed_create(
        self, deployment: k8s.Deployment, new_status: k8s.DeploymentStatus, message: str
    ) -> None:
        """Write the status now, because the error ends the sync before its usual write."""
        self._recorder.event(deployment, events.WARNING, conditions.FAILED_CREATE, message)
        if conditions.has_deadline(deployment):
            failed = conditions.make(
                conditions.PROGRESSING, "False", conditions.FAILED_CREATE, message, self._clock.wall()
            )
            new_status["conditions"] = objects.set_condition(new_status["conditions"], failed)
            await self._update_status(deployment, new_status)

    async def _resolve_collision(self, deployment: k8s.Deployment, rs: k8s.ReplicaSet) -> None:
        """Count a collision, which changes the hash, unless our own earlier attempt has taken the name."""
        # The cache does not have it, or we would not have tried to create it.
        existing = await self._client.get(resources.REPLICASETS, meta.namespace(rs), meta.name(rs))
        same = replica_sets.same_template(existing["spec"]["template"], deployment["spec"]["template"])
        if meta.is_controlled_by(existing, deployment) and same:
            return
        count = (objects.status(deployment).get("collisionCount") or 0) + 1
        await self._update_status(deployment, {**objects.status(deployment), "collisionCount": count})
        raise status.already_exists("replicasets.apps", meta.name(rs))

    async def _resize(self, deployment: k8s.Deployment, change: plan.Resize) -> None:
        rs = change.replica_set
        before = replica_sets.replicas(rs)
        # The body keeps the cached resourceVersion, so a decision from a stale cache ends in a conflict.
        body = objects.with_metadata(rs, {"annotations": change.annotations})
        body["spec"] = {**rs["spec"], "replicas": change.replicas}
        if change.min_ready_s is not None:
            body["spec"]["minReadySeconds"] = change.min_ready_s
        await self._client.update(resources.REPLICASETS, body)
        if change.replicas != before:
            direction = "up" if change.replicas > before else "down"
            message = f"Scaled {direction} replica set {meta.name(rs)} from {before} to {change.replicas}"
            self._recorder.event(deployment, events.NORMAL, "ScalingReplicaSet", message)
