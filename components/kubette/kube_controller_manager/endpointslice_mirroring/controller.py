"""Mirrors the Endpoints of Services without a selector, because kube-proxy and DNS read only EndpointSlices."""

from kubette.apimachinery import k8s
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.endpoint_slices import Changes
from kubette.kube_controller_manager.endpointslice_mirroring import plan
from kubette.kube_controller_manager.managed_slices import UNSEEN_RETRY_S, ManagedSlices


class EndpointSliceMirroringController(QueueController):
    def __init__(self, context: Context) -> None:
        options = context.options
        client = context.client_of("endpointslicemirroring-controller")
        self._recorder = context.recorder("endpoint-slice-mirroring-controller", client)
        self._per_subset_max = options.mirroring_max_endpoints_per_subset
        self._services = context.informer(resources.SERVICES)
        self._endpoints = context.informer(resources.ENDPOINTS)
        self._slices = ManagedSlices(context, client, plan.MANAGER)
        caches = (self._services, self._endpoints, self._slices.cache)
        self._controller = context.controller(
            "endpoint_slice_mirroring", self.reconcile, caches, options.mirroring_concurrent_service_endpoint_syncs
        )
        self._services.on_change(self._controller.enqueue)
        self._endpoints.on_change(self._controller.enqueue)
        self._slices.on_change(self._controller.enqueue_key)

    async def reconcile(self, key: str) -> Result:
        endpoints = self._endpoints.get(key)
        if endpoints is None or not plan.is_mirrored(endpoints, self._services.get(key)):
            self._slices.forget(key)
            await self._slices.write(key, Changes(delete=self._slices.of(key)))
            return DONE
        if self._slices.are_behind(key):
            return Result(UNSEEN_RETRY_S)
        mirror = plan.plan_mirror(endpoints, self._slices.of(key), self._per_subset_max)
        if mirror.invalid:
            self._warn(
                endpoints,
                "InvalidIPAddress",
                f"Skipped {mirror.invalid} invalid IP addresses when mirroring to EndpointSlices",
            )
        if mirror.too_many:
            limit = f"A max of {self._per_subset_max} addresses can be mirrored to EndpointSlices per Endpoints subset."
            self._warn(
                endpoints,
                "TooManyAddressesToMirror",
                f"{limit} {mirror.too_many + mirror.invalid} addresses were skipped",
            )
        await self._slices.write(key, mirror.changes)
        return DONE

    def _warn(self, endpoints: k8s.Endpoints, reason: str, message: str) -> None:
        self._recorder.event({**endpoints, "apiVersion": "v1", "kind": "Endpoints"}, events.WARNING, reason, message)
