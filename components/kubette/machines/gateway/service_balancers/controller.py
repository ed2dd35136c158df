"""Writes the address, the finalizer and the events of LoadBalancer Services."""

import ipaddress
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client import events, resources
from kubette.client.controller import DONE, Controller, NotYetError, Result
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.machines.gateway import host_bindings
from kubette.machines.gateway.service_balancers import excluded_nodes, plan
from kubette.machines.statuses import PortStatus
from kubette.stdx.tasks import Scope


@dataclass(frozen=True, slots=True)
class _Write:
    """An address that was written to a Service, and the version that this write replaced."""

    uid: str
    address: str
    replaced_version: str


class ServiceController:
    """Assigns addresses during one session with the API. They are stored only in the Services."""

    def __init__(self, client: Client, services: Informer[k8s.Service], block: ipaddress.IPv4Network) -> None:
        self._client = client
        self._services = services
        self._block = block
        self._recorder = events.Recorder(client, "service-controller")
        # With one worker, two Services cannot be given the same address.
        self._controller = Controller("service", self._reconcile, (services,), workers=1)
        self._writes: dict[str, _Write] = {}
        self._told: set[tuple[str, str]] = set()
        self._told_nodes: frozenset[str] | None = None
        services.on_change(self._service_changed)

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self._recorder.run(), "events")
            scope.start(self._controller.run(), "controller")
            await scope.wait()

    def tell_ports(self, ports: Sequence[PortStatus]) -> None:
        """Give a Service one event for each of its ports that is not open under its own number."""
        complaints = set()
        for port in ports:
            if port["error"] and port["purpose"] == host_bindings.LOAD_BALANCER_PORT:
                complaints.add((port["service"], host_bindings.complaint(port)))
        for key, complaint in sorted(complaints - self._told):
            service = self._services.get(key)
            if service is not None:
                self._tell(service, events.WARNING, "HostPortUnavailable", complaint)
        self._told = complaints

    def tell_nodes(self, nodes: Sequence[k8s.Node]) -> None:
        """Give every Service with a load balancer an event if the nodes behind it have changed."""
        included = frozenset(map(meta.name, nodes)) - excluded_nodes.excluded(nodes)
        before = self._told_nodes
        self._told_nodes = included
        if before is None or before == included:
            return
        for service in self._services.list():
            if plan.address_of(service, self._block):
                self._tell(service, events.NORMAL, "UpdatedLoadBalancer", "Updated load balancer with new hosts")

    def _service_changed(self, service: k8s.Service) -> None:
        key = meta.key(service)
        cached = self._services.get(key)
        write = self._writes.get(key)
        if write and (cached is None or meta.uid(cached) != write.uid or not plan.wants_load_balancer(cached)):
            del self._writes[key]
        if plan.wants_load_balancer(service) or plan.needs_cleanup(service):
            self._controller.enqueue_key(key)
        if cached is None and plan.belongs_to_metallb(service):
            self._resume()

    def _resume(self) -> None:
        """Give addresses to the Services that a removed MetalLB has left pending."""
        for service in self._services.list():
            if plan.wants_load_balancer(service) and not plan.ingress_of(service):
                self._writes.pop(meta.key(service), None)
                self._controller.enqueue_key(meta.key(service))

    async def _reconcile(self, key: str) -> Result:
        service = self._services.get(key)
        if service is None:
            return DONE
        if plan.needs_cleanup(service):
            await self._clean_up(service)
        elif self._is_ours(service):
            await self._ensure(service)
        return DONE

    def _is_ours(self, service: k8s.Service) -> bool:
        if not plan.wants_load_balancer(service) or meta.is_being_deleted(service):
            return False
        # MetalLB replaces our address, and a client that has just read it would use it in vain.
        if any(map(plan.belongs_to_metallb, self._services.list())):
            return False
        write = self._writes.get(meta.key(service))
        if write is None:
            return not plan.has_foreign_status(service)
        if write.replaced_version == service["metadata"]["resourceVersion"]:
            return False  # The cache does not show the write yet.
        # Another controller may first clear an address that is not its own. Writing it again would start a fight.
        return bool(plan.address_of(service))

    async def _ensure(self, service: k8s.Service) -> None:
        key = meta.key(service)
        try:
            address = plan.choose_address(service, self._block, self._taken_by_others(key))
        except plan.NoAddressError as error:
            message = f"Error syncing load balancer: failed to ensure load balancer: {error}"
            self._tell(service, events.WARNING, "SyncLoadBalancerFailed", message)
            if plan.address_of(service) and not plan.address_of(service, self._block):
                await self._clear_address(service)  # In a fork, that address leads to the original.
            raise NotYetError(message) from error
        if plan.FINALIZER not in meta.finalizers(service):
            await self._set_finalizers(service, [*meta.finalizers(service), plan.FINALIZER])
            return  # The watch brings the Service back with its finalizer.
        families = service["spec"].get("ipFamilies") or ["IPv4"]
        if address == plan.address_of(service) and len(families) == len(plan.ingress_of(service)):
            return
        self._tell(service, events.NORMAL, "EnsuringLoadBalancer", "Ensuring load balancer")
        version = service["metadata"]["resourceVersion"]
        patch = {"metadata": {"resourceVersion": version}, "status": plan.status_with(address, families)}
        await self._patch(service, patch, "status")
        self._writes[key] = _Write(meta.uid(service), address, version)
        self._tell(service, events.NORMAL, "EnsuredLoadBalancer", "Ensured load balancer")

    def _taken_by_others(self, key: str) -> set[str]:
        taken = {write.address for other, write in self._writes.items() if other != key}
        return taken | {plan.address_of(other) for other in self._services.list() if meta.key(other) != key}

    async def _clean_up(self, service: k8s.Service) -> None:
        if plan.address_of(service) and meta.finalizers(service) != [plan.FINALIZER]:
            # Another finalizer keeps the Service, so its address and ports must be given up here.
            await self._clear_address(service)
            return
        await self._set_finalizers(service, [each for each in meta.finalizers(service) if each != plan.FINALIZER])
        self._tell(service, events.NORMAL, "DeletingLoadBalancer", "Deleting load balancer")
        self._tell(service, events.NORMAL, "DeletedLoadBalancer", "Deleted load balancer")

    async def _clear_address(self, service: k8s.Service) -> None:
        version = service["metadata"]["resourceVersion"]
        patch = {"metadata": {"resourceVersion": version}, "status": {"loadBalancer": {"ingress": None}}}
        await self._patch(service, patch, "status")

    async def _set_finalizers(self, service: k8s.Service, finalizers: list[str]) -> None:
        version = service["metadata"]["resourceVersion"]
        await self._patch(service, {"metadata": {"resourceVersion": version, "finalizers": finalizers}})

    async def _patch(self, service: k8s.Service, patch: Mapping[str, object], subresource: str = "") -> None:
        await self._client.patch(
            resources.SERVICES, meta.namespace(service), meta.name(service), patch, subresource=subresource
        )

    def _tell(self, service: k8s.Service, kind: str, reason: str, message: str) -> None:
        self._recorder.event({"apiVersion": "v1", "kind": "Service", **service}, kind, reason, message)
