"""Computes the ports and updates the back-end whenever Services, EndpointSlices or the node change."""

import asyncio
from collections.abc import Iterator, Sequence
from typing import Protocol

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.client import resources
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_proxy.change_tracker import ServicePort, service_ports
from kubette.kube_proxy.health_checks import HealthChecks
from kubette.kube_proxy.node_watch import NodeWatch
from kubette.kube_proxy.sync_metrics import SyncMetrics
from kubette.program_options.kube_proxy import node_port_addresses
from kubette.program_options.kube_proxy.config import Config
from kubette.program_options.kube_proxy.node_port_addresses import EVERY
from kubette.stdx.clock import Clock
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

_NOT_HEADLESS = "!service.kubernetes.io/headless,!service.kubernetes.io/service-proxy-name"
_RETRY_S = 1.0
_PAUSE_S_MAX = 1.0  # upstream's default for minSyncPeriod
_PORTS_FOR_DOUBLE_PAUSE = 50
_HEALTH_TIMEOUT_S = 60.0
FULL_SYNC_PERIOD_S = 3600.0


class Backend(Protocol):
    """A backend forwards the traffic of Service ports in one proxy mode."""

    async def prepare(self) -> None: ...

    async def apply(self, ports: Sequence[ServicePort], pod_network: str, node_port_ips: tuple[str, ...]) -> None: ...

    def forget_written(self) -> None:
        """Let the next `apply` write everything, because somebody else may have changed the rules."""

    async def cleanup(self) -> None: ...


class Proxier:
    """Runs the sync loop. It is level-triggered, so one pass handles many changes."""

    def __init__(
        self,
        client: Client,
        backend: Backend | dict[Family, Backend],
        settings: Config,
        clock: Clock,
        registry: Registry,
    ) -> None:
        node = settings.node
        is_node_preferred = settings.features["PreferSameTrafficDistribution"]
        self._backends = backend if isinstance(backend, dict) else {IPV4: backend}
        self._node = node
        self._clock = clock
        self._min_sync_s = settings.min_sync_s
        self._node_port_addresses = settings.node_port_addresses
        self._services = Informer(client, resources.SERVICES, label_selector=_NOT_HEADLESS)
        self._slices = Informer(client, resources.ENDPOINTSLICES, label_selector=_NOT_HEADLESS)
        self._nodes = Informer(client, resources.NODES, field_selector=f"metadata.name={node}")
        self._here = (node if is_node_preferred else "", "")  # whose hints count: the node's and its zone's
        self._known_network: list[tuple[str, tuple[str, ...]]] = []
        self._ports: list[ServicePort] = []
        self._dirty = asyncio.Event()
        self._needs_full_sync = False
        self._nodes.on_change(self._node_changed)
        self._node_watch = NodeWatch(self._nodes) if changes.PROXY_EXITS_WITH_ITS_NODE.is_in(version.minor()) else None
        for informer in (self._services, self._slices):
            informer.on_change(lambda _: self._dirty.set())
        self._metrics = SyncMetrics(registry, clock, list(self._backends))
        self._services.on_change(self._metrics.service_changed)
        changed = self._metrics.endpoints_changed
        self._slices.add_handler(Handler(lambda new: changed(None, new), changed, lambda old: changed(old, None)))
        self._health_checks = HealthChecks(lambda: self.healthy(_HEALTH_TIMEOUT_S))
        self.last_queued = 0.0
        self.last_updated = 0.0
        self._started_at = clock.monotonic()

    def _node_changed(self, node: k8s.Node) -> None:
        here = (self._here[0], get_in(node["metadata"], "labels", "topology.kubernetes.io/zone", default=""))
        network = [(self.pod_network(family), self._node_port_ips(family)) for family in self._backends]
        if (here, network) != (self._here, self._known_network):
            self._here = here
            self._known_network = network
            self._dirty.set()

    def healthy(self, timeout_s: float) -> bool:
        """Return whether no change has waited for longer than the timeout."""
        waiting = self.last_queued > self.last_updated
        return not waiting or self._clock.monotonic() - self.last_queued < timeout_s

    def age_of_rules_s(self) -> float:
        """Return the time since the last sync that has succeeded, or else since the start."""
        return self._clock.monotonic() - max(self.last_updated, self._started_at)

    def node_eligible(self) -> bool:
        """Return False on a node that is being removed, so that load balancers stop sending traffic to it."""
        node = self._nodes.get(self._node)
        if node is None:
            return True
        taints = get_in(node, "spec", "taints") or ()
        return not node["metadata"].get("deletionTimestamp") and all(
            t["key"] != "ToBeDeletedByClusterAutoscaler" for t in taints
        )

    def pod_network(self, family: Family = IPV4) -> str:
        """Return the addresses of this node's pods, or nothing while they are not known."""
        node = self._nodes.get(self._node) or {}
        return family.first(get_in(node, "spec", "podCIDRs") or [get_in(node, "spec", "podCIDR") or ""])

    def _node_port_ips(self, family: Family) -> tuple[str, ...]:
        return node_port_addresses.choose(
            self._node_port_addresses, self._nodes.get(self._node) or {}, _addresses_of_machine(family), family
        )

    async def run(self) -> None:
        for backend in self._backends.values():
            await backend.prepare()
        async with Scope() as scope:
            for informer in (self._services, self._slices, self._nodes):
                scope.start(informer.run(), f"informer {informer.resource.resource}")
            if self._node_watch is not None:
                scope.start(self._node_watch.run(), "node watch")
            # Rules that were written before both lists have arrived would drop existing endpoints.
            await self._services.wait_synced()
            await self._slices.wait_synced()
            self._dirty.set()
            scope.start(self._sync_for_ever(), "sync")
            scope.start(self._sync_fully_for_ever(), "full sync")
            await scope.wait()

    async def force_sync(self) -> None:
        """Ask for a pass that writes all rules, although no Service may have changed."""
        self._needs_full_sync = True
        self._dirty.set()

    async def _sync_fully_for_ever(self) -> None:
        while True:
            await asyncio.sleep(FULL_SYNC_PERIOD_S)
            await self.force_sync()

    async def _sync_for_ever(self) -> None:
        while True:
            await self._dirty.wait()
            self._dirty.clear()
            # A retry keeps the time of the change that still waits, or failing syncs would look healthy for ever.
            if self.last_queued <= self.last_updated:
                self.last_queued = self._clock.monotonic()
            self._metrics.queued()
            try:
                await self._sync()
            except (RuntimeError, OSError, TimeoutError) as error:
                log.error("Failed to sync proxy rules", err=error)
                await self.force_sync()
                await asyncio.sleep(_RETRY_S)
                continue
            await asyncio.sleep(
                compute_pause_s(self._min_sync_s, self.last_updated - self.last_queued, len(self._ports))
            )

    async def _sync(self) -> None:
        started = self._clock.monotonic()
        if self._needs_full_sync:
            self._needs_full_sync = False
            for backend in self._backends.values():
                backend.forget_written()
        ports = []
        listening: list[str] = []
        for family, backend in self._backends.items():
            own = service_ports(self._services.list(), self._slices.list(), self._node, self._here, family)
            node_port_ips = self._node_port_ips(family)
            await backend.apply(own, self.pod_network(family), node_port_ips)
            ports += own
            listening += node_port_ips
        # The wildcard stands for both families.
        await self._health_checks.apply(ports, EVERY if EVERY[0] in listening else tuple(listening))
        _log_changes(self._ports, ports)
        self._ports = ports
        is_first = not self.last_updated
        self.last_updated = self._clock.monotonic()
        self._metrics.synced(self.last_updated - started, ports, is_first)


def compute_pause_s(min_sync_s: float, last_sync_s: float, ports: int) -> float:
    """Return how long changes collect after a sync. A configured minSyncPeriod counts from its end, as upstream's does.

    Upstream's default is a second, but our pods start in a fraction of that. A client that is created after a rollout
    would meet the rules from before it. So by default the pause grows with the cost of a sync, which it is to limit.
    It is several times that cost if there are many ports, because all nodes share their cores with the API server.
    """
    return min_sync_s or min(last_sync_s * (1 + ports // _PORTS_FOR_DOUBLE_PAUSE), _PAUSE_S_MAX)


def _log_changes(before: Sequence[ServicePort], after: Sequence[ServicePort]) -> None:
    """Write the lines that Kubernetes' guide to debugging Services looks for."""
    known = {(port.full_name, port.cluster_ip): port.endpoints for port in before}
    for port in after:
        endpoints = known.get((port.full_name, port.cluster_ip))
        if endpoints is None:
            where = f"{port.cluster_ip}:{port.port}/{port.protocol.upper()}"
            log.v(4, "Adding new service port", portName=port.full_name, servicePort=where)
        if port.endpoints and port.endpoints != endpoints:
            shown = list(map(str, port.endpoints))
            log.v(3, "Setting endpoints for service port name", portName=port.full_name, endpoints=shown)


def _addresses_of_machine(family: Family) -> Iterator[str]:
    """Yield the machine's addresses, except the Service addresses that the userspace mode puts on loopback."""
    import psutil

    for interface, addresses in psutil.net_if_addrs().items():
        yield from (
            a.address
            for a in addresses
            if a.family == family.number
            and "%" not in a.address
            and (interface != "lo" or a.address.startswith("127."))
        )
