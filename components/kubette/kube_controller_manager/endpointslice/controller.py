"""Keeps the EndpointSlices of every service that selects pods."""

from kubette.apimachinery import k8s, meta, status
from kubette.client import events, resources
from kubette.client.controller import DONE, NotYetError, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager import objects, service_pods
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.endpointslice import plan, topology
from kubette.kube_controller_manager.endpointslice.topology import ZONE
from kubette.kube_controller_manager.managed_slices import UNSEEN_RETRY_S, ManagedSlices
from kubette.kube_controller_manager.service_watch import ServiceWatch


class EndpointSliceController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("endpointslice-controller")
        self._recorder = context.recorder("endpoint-slice-controller", self._client)
        self._per_slice_max = context.options.max_endpoints_per_slice
        self._watch = ServiceWatch(context)
        self._nodes = context.informer(resources.NODES)
        self._slices = ManagedSlices(context, self._client, plan.MANAGER)
        caches = (self._watch.services, self._watch.pods, self._nodes, self._slices.cache)
        self._controller = context.controller(
            "endpoint_slice", self.reconcile, caches, context.options.concurrent_service_endpoint_syncs
        )
        self._watch.connect(self._controller)
        self._slices.on_change(self._controller.enqueue_key)
        self._nodes.add_handler(Handler(self._capacity_changed, self._node_updated, self._capacity_changed))
        self._hinted: set[str] = set()  # the services that have automatic hints

    def _node_updated(self, old: k8s.Node, new: k8s.Node) -> None:
        if meta.labels(old).get(ZONE) != meta.labels(new).get(ZONE):
            for service in self._watch.services.list():
                self._controller.enqueue(service)
        elif meta.is_condition_true(old, "Ready") != meta.is_condition_true(new, "Ready"):
            self._capacity_changed(new)

    def _capacity_changed(self, _node: k8s.Node) -> None:
        for key in self._hinted:
            self._controller.enqueue_key(key)

    async def reconcile(self, key: str) -> Result:
        service = self._watch.services.get(key)
        if service is None:
            self._slices.forget(key)
            self._hinted.discard(key)
            return DONE  # The Service owns the slices, so the garbage collector deletes them.
        if not service_pods.has_endpoints(service):
            return DONE
        if self._slices.are_behind(key):
            return Result(UNSEEN_RETRY_S)
        members = self._watch.members(service, include_terminating=True)
        lost = (
            []
            if objects.spec(service).get("publishNotReadyAddresses")
            else list(filter(self._has_lost_its_node, members))
        )
        members = [pod for pod in members if pod not in lost]
        zones = self._zones(members)
        zone_hints = self._zone_hints(service, members, zones)
        decided = plan.plan_slices(service, members, self._slices.of(key), zones, self._per_slice_max, zone_hints)
        failed = f"Error updating Endpoint Slices for Service {key}"
        try:
            await self._slices.write(key, decided)
        except status.ApiError as error:
            if status.is_namespace_terminating(error):
                return DONE
            if not status.is_conflict(error) and not status.is_not_found(error):
                self._tell(service, events.WARNING, "FailedToUpdateEndpointSlices", f"{failed}: {error}")
            raise
        if lost:
            skipped = (
                f"skipping Pod {meta.name(lost[0])} for Service {key}: Node {lost[0]['spec']['nodeName']} Not Found"
            )
            self._tell(service, events.WARNING, "FailedToUpdateEndpointSlices", f"{failed}: {skipped}")
            raise NotYetError(skipped)
        return DONE

    def _zones(self, members: list[k8s.Pod]) -> dict[str, str]:
        """Return the zone of each node that has one of these pods."""
        zones = {}
        for pod in members:
            name = objects.spec(pod).get("nodeName", "")
            node = self._nodes.get(name)
            if node and (zone := meta.labels(node).get(ZONE)):
                zones[name] = zone
        return zones

    def _has_lost_its_node(self, pod: k8s.Pod) -> bool:
        node = objects.spec(pod).get("nodeName")
        return node is not None and self._nodes.get(node) is None

    def _zone_hints(self, service: k8s.Service, members: list[k8s.Pod], zones: dict[str, str]) -> dict[str, str]:
        """Allocate the automatic hints, and say in an event when they begin and why there are none."""
        key = meta.key(service)
        had_hints = key in self._hinted
        self._hinted.discard(key)
        hints: dict[str, str] = {}
        for address_type in plan.address_types(service):
            suffix = f", addressType: {address_type}"
            if not topology.is_automatic(service):
                if had_hints:
                    self._tell(
                        service,
                        events.WARNING,
                        "TopologyAwareHintsDisabled",
                        f"Topology Aware Hints has been disabled{suffix}",
                    )
                continue
            ready = plan.ready_endpoints(service, members, address_type, zones)
            try:
                hints |= topology.allocate(ready, topology.cpu_shares(self._nodes.list()))
            except topology.NoHintsError as error:
                self._tell(service, events.WARNING, "TopologyAwareHintsDisabled", f"{error}{suffix}")
                continue
            self._hinted.add(key)
            if not had_hints:
                self._tell(
                    service,
                    events.NORMAL,
                    "TopologyAwareHintsEnabled",
                    f"Topology Aware Hints has been enabled{suffix}",
                )
        return hints

    def _tell(self, service: k8s.Service, severity: str, reason: str, message: str) -> None:
        self._recorder.event({**service, "apiVersion": "v1", "kind": "Service"}, severity, reason, message)
