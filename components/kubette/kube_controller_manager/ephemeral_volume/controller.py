"""Creates the claims of ephemeral volumes, and recreates one that is deleted while its pod exists."""

from kubette.api import volumes
from kubette.apimachinery import k8s, meta, status
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.ephemeral_volume import plan
from kubette.kube_controller_manager.persistent_volumes.controller import by_claim


class NotOwned(Exception):
    """A claim of that name exists, but the pod does not own it."""


class EphemeralVolumeController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("ephemeral-volume-controller")
        self._recorder = context.recorder("ephemeral_volume", self._client)
        self._pods = context.informer(resources.PODS, {"claim": by_claim})
        self._claims = context.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._controller = context.controller("ephemeral_volume", self.reconcile, (self._pods, self._claims))
        # A pod's volumes never change.
        self._pods.add_handler(Handler(self._pod_added))
        self._claims.add_handler(Handler(on_delete=self._claim_deleted))

    def _pod_added(self, pod: k8s.Pod) -> None:
        if plan.ephemeral_volumes(pod):
            self._controller.enqueue(pod)

    def _claim_deleted(self, claim: k8s.PersistentVolumeClaim) -> None:
        for pod in self._pods.store.by_index("claim", meta.key(claim)):
            self._pod_added(pod)

    async def reconcile(self, key: str) -> Result:
        pod = self._pods.get(key)
        if pod is None or meta.is_being_deleted(pod):
            return DONE
        for volume in plan.ephemeral_volumes(pod):
            try:
                await self._provide(pod, plan.claim_for(pod, volume))
            except (NotOwned, status.ApiError) as error:
                message = f"ephemeral volume {volume['name']}: {error}"
                self._recorder.event(
                    {**pod, "apiVersion": "v1", "kind": "Pod"}, events.WARNING, "FailedBinding", message
                )
                raise
        return DONE

    async def _provide(self, pod: k8s.Pod, claim: k8s.PersistentVolumeClaim) -> None:
        held = self._claims.get(meta.key(claim))
        if held is None:
            await self._client.create(resources.PERSISTENTVOLUMECLAIMS, meta.namespace(pod), claim)
        elif foreign := volumes.not_made_for(pod, held):
            raise NotOwned(foreign)
