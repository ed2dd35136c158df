"""Marks a new range as Ready for the API server to use, and keeps a deleted one until no Service needs it."""

from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.persistent_volumes.protection import with_finalizer
from kubette.kube_controller_manager.service_cidr import plan

GRACE_S = 10.0  # By then, every API server has stopped allocating from a deleted range.


class ServiceCIDRController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("service-cidrs-controller")
        self._clock = context.clock
        self._ranges = context.informer(resources.SERVICECIDRS)
        self._addresses = context.informer(resources.IPADDRESSES)
        self._controller = context.controller("ipaddresses", self.reconcile, (self._ranges, self._addresses))
        self._ranges.on_change(lambda _: self._look_at_all())
        self._addresses.on_change(lambda _: self._look_at_going())

    def _look_at_all(self) -> None:
        """Queue all ranges. There are few, and the deletion of one may depend on another."""
        for one in self._ranges.list():
            self._controller.enqueue(one)

    def _look_at_going(self) -> None:
        for one in self._ranges.list():
            if meta.is_being_deleted(one):
                self._controller.enqueue(one)

    async def reconcile(self, name: str) -> Result:
        found = self._ranges.get(name)
        if found is None:
            return DONE
        if meta.is_being_deleted(found):
            return await self._let_go(found)
        if plan.FINALIZER not in meta.finalizers(found):
            found = await self._client.update(resources.SERVICECIDRS, with_finalizer(found, plan.FINALIZER, True))
        await self._set_condition(found, plan.READY)
        return DONE

    async def _let_go(self, going: k8s.ServiceCIDR) -> Result:
        others = [one for one in self._ranges.list() if not meta.is_being_deleted(one)]
        if not plan.is_free(going, others, self._addresses.list()):
            await self._set_condition(going, plan.TERMINATING)
            return DONE
        left_s = timestamps.parse_time(meta.deletion_timestamp(going)) + GRACE_S - self._clock.wall()
        if left_s > 0:
            return Result(left_s)
        if plan.FINALIZER in meta.finalizers(going):
            await self._client.update(resources.SERVICECIDRS, with_finalizer(going, plan.FINALIZER, False))
        return DONE

    async def _set_condition(self, one: k8s.ServiceCIDR, wanted: k8s.Condition) -> None:
        current = meta.condition(one, "Ready")
        if current is not None and current.get("status") == wanted["status"]:
            return
        condition: k8s.Condition = {**wanted, "lastTransitionTime": timestamps.format_time(self._clock.wall())}
        body: k8s.ServiceCIDR = {"metadata": {"name": meta.name(one)}, "status": {"conditions": [condition]}}
        await self._client.apply(
            resources.SERVICECIDRS, body, field_manager="service-cidr-controller", force=True, subresource="status"
        )
