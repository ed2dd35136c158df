"""Records that a claim which has grown waits for its driver's resizer. As upstream, no plugin here can expand it."""

from kubette.apimachinery import k8s
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.volume_expand import plan


class VolumeExpandController(QueueController):
    def __init__(self, context: Context) -> None:
        self._recorder = context.recorder("volume_expand", context.client_of("expand-controller"))
        self._claims = context.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._controller = context.controller("volume_expand", self.reconcile, (self._claims,))
        self._claims.add_handler(Handler(self._controller.enqueue, self._updated))

    def _updated(self, old: k8s.PersistentVolumeClaim, new: k8s.PersistentVolumeClaim) -> None:
        if plan.requested(new) > plan.requested(old):
            self._controller.enqueue(new)

    async def reconcile(self, key: str) -> Result:
        claim = self._claims.get(key)
        if claim is not None and plan.wants_more(claim):
            reference = {**claim, "apiVersion": "v1", "kind": "PersistentVolumeClaim"}
            self._recorder.event(reference, events.NORMAL, "ExternalExpanding", plan.WAITING)
        return DONE
