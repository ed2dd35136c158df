"""Deletes each PodCertificateRequest after a quarter of an hour, whatever its state (upstream's pcrcleaner)."""

from kubette.apimachinery import meta, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.kube_controller_manager.context import Context, QueueController

LIFE_S = 900.0


class PodRequestCleaner(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("podcertificaterequestcleaner")
        self._clock = context.clock
        self._requests = context.informer(resources.PODCERTIFICATEREQUESTS)
        self._controller = context.controller("podcertificaterequestcleaner", self.reconcile, (self._requests,))
        self._requests.on_change(self._controller.enqueue)

    async def reconcile(self, key: str) -> Result:
        request = self._requests.get(key)
        if request is None or meta.is_being_deleted(request):
            return DONE
        left_s = timestamps.parse_time(request["metadata"]["creationTimestamp"]) + LIFE_S - self._clock.wall()
        if left_s > 0:
            return Result(left_s)
        await self._client.delete(
            resources.PODCERTIFICATEREQUESTS, meta.namespace(request), meta.name(request), uid=meta.uid(request)
        )
        return DONE
