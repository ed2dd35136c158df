"""Keeps the Endpoints object of every service that selects pods."""

from kubette.api import changes
from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.meta import split_key
from kubette.client import events, resources
from kubette.client.controller import DONE, NotYetError, Result
from kubette.client.informer import Handler, wait_synced
from kubette.component_base import version
from kubette.kube_controller_manager import service_pods
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.endpoints import plan
from kubette.kube_controller_manager.own_writes import OwnWrites
from kubette.kube_controller_manager.service_watch import ServiceWatch


class EndpointsController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("endpoint-controller")
        self._recorder = context.recorder("endpoint-controller", self._client)
        self._watch = ServiceWatch(context)
        self._endpoints = context.informer(resources.ENDPOINTS)
        caches = (self._watch.services, self._watch.pods, self._endpoints)
        self._controller = context.controller(
            "endpoint", self.reconcile, caches, context.options.concurrent_endpoint_syncs
        )
        self._watch.connect(self._controller)
        self._endpoints.add_handler(Handler(on_delete=self._endpoints_deleted))
        self._own_writes = OwnWrites()

    def _endpoints_deleted(self, endpoints: k8s.Endpoints) -> None:
        if self._watch.services.get(meta.key(endpoints)) is not None:
            self._controller.enqueue(endpoints)

    async def run(self) -> None:
        await wait_synced([self._endpoints])
        # A service may have been deleted while no controller ran. Endpoints that are a leader's lock never had one.
        for endpoints in self._endpoints.list():
            if plan.LEADER not in meta.annotations(endpoints):
                self._controller.enqueue(endpoints)
        await self._controller.run()

    async def reconcile(self, key: str) -> Result:
        service = self._watch.services.get(key)
        if service is None:
            self._own_writes.forget(key)
            await self._delete(key)
            return DONE
        if not service_pods.has_endpoints(service):
            return DONE
        existing = self._endpoints.get(key)
        if existing is not None and self._own_writes.is_stale(existing):
            raise NotYetError(f"the cache does not show the last write of endpoints {key} yet")
        members = self._watch.members(
            service, include_terminating=bool(service["spec"].get("publishNotReadyAddresses"))
        )
        has_label = changes.ENDPOINTS_NAME_THEIR_MANAGER.is_in(version.minor())
        wanted = plan.plan_endpoints(service, members, existing, managed_label=has_label)
        if wanted is not None:
            await self._write(key, wanted, is_new=existing is None)
        return DONE

    async def _write(self, key: str, wanted: k8s.Endpoints, is_new: bool) -> None:
        try:
            if is_new:
                written = await self._client.create(resources.ENDPOINTS, meta.namespace(wanted), wanted)
            else:
                written = await self._client.update(resources.ENDPOINTS, wanted)
        except status.ApiError as error:
            if status.is_namespace_terminating(error):
                return
            if status.is_conflict(error) or status.is_already_exists(error):
                raise
            if is_new:
                self._recorder.event(
                    wanted,
                    events.WARNING,
                    "FailedToCreateEndpoint",
                    f"Failed to create endpoint for service {key}: {error}",
                )
            else:
                self._recorder.event(
                    wanted, events.WARNING, "FailedToUpdateEndpoint", f"Failed to update endpoint {key}: {error}"
                )
            raise
        self._own_writes.note(written)

    async def _delete(self, key: str) -> None:
        """Delete the Endpoints of a deleted Service, whoever wrote them."""
        existing = self._endpoints.get(key)
        try:
            await self._client.delete(resources.ENDPOINTS, *split_key(key), uid=meta.uid(existing or {}))
        except status.ApiError as error:
            if not status.is_not_found(error) and not status.is_conflict(error):
                raise
