"""Everything in the gateway that works through one connection to the API: caches, controllers and the metrics."""

from collections.abc import Callable

from kubette.api import caveats, hollow_nodes
from kubette.apimachinery import k8s, watch
from kubette.client import resources
from kubette.client.informer import Informer
from kubette.client.reflector import Reflector
from kubette.client.rest import Client
from kubette.component_base import logs
from kubette.component_base.node import load_balancer_network
from kubette.machines import caveat_log, layout, spec
from kubette.machines.gateway.foreign_network.watcher import Watcher
from kubette.machines.gateway.local_path.provisioner import Provisioner
from kubette.machines.gateway.resource_metrics.server import MetricsServer
from kubette.machines.gateway.service_balancers import bindings
from kubette.machines.gateway.service_balancers.controller import ServiceController
from kubette.stdx import tasks

log = logs.logger(__name__)


class _CaveatSink:
    """Passes each event on to the file. An informer would also keep it for its hour, and most pods have one."""

    def __init__(self, writer: caveat_log.Writer) -> None:
        self._writer = writer

    def replace(self, objects: list[k8s.Event]) -> None:
        for event in objects:
            self._writer.add(event)

    def apply(self, kind: str, obj: k8s.Event) -> None:
        if kind != watch.DELETED:
            self._writer.add(obj)


def caveat_follower(client: Client, cluster_dir: layout.Layout) -> Reflector[k8s.Event]:
    """Return a reflector that writes the cluster's caveats into their file on the host."""
    sink = _CaveatSink(caveat_log.Writer(cluster_dir.caveat_log))
    return Reflector(client, resources.EVENTS, sink, label_selector=caveats.LABEL)


class ApiSession:
    """One session with the API. It starts its tasks in `scope`, and calls `changed` whenever a cache changes."""

    def __init__(
        self,
        scope: tasks.Scope,
        client: Client,
        cluster_dir: layout.Layout,
        cluster: spec.Cluster,
        changed: Callable[[], None],
    ) -> None:
        self._scope = scope
        self._client = client
        self._address = cluster.load_balancer_address
        self.nodes = Informer(client, resources.NODES, label_selector=f"!{hollow_nodes.LABEL}")
        self.services = Informer(client, resources.SERVICES)
        self.slices = Informer(client, resources.ENDPOINTSLICES)
        self.provisioner = Provisioner(client, cluster_dir, cluster)
        block = load_balancer_network.block_of(cluster.api_port)
        self.service_controller = ServiceController(client, self.services, block)
        self._caveats = caveat_follower(client, cluster_dir)
        self.foreign_network = Watcher(client, changed)
        self._watches_slices = False
        for informer in (self.nodes, self.services, self.slices):
            informer.on_change(lambda _object: changed())
        self.services.on_change(self._maybe_watch_slices)

    def start(self) -> None:
        self._scope.start(self.nodes.run(), "nodes")
        self._scope.start(self.services.run(), "services")
        self._scope.start(self.provisioner.run(), "storage")
        self._scope.start(self.service_controller.run(), "load balancers")
        self._scope.start(self._caveats.run(), "caveats")
        self._scope.start(self.foreign_network.run(), "foreign network")
        metrics = MetricsServer(self._client, self._address, spec.METRICS_PORT)
        serving = tasks.guard(metrics.run, lambda error: log.error("Failed to serve resource metrics", err=error))
        self._scope.start(serving, "metrics")

    async def wait_synced(self) -> None:
        await self.nodes.wait_synced()
        await self.services.wait_synced()
        if self._watches_slices:
            await self.slices.wait_synced()

    def _maybe_watch_slices(self, service: k8s.Service) -> None:
        """Start watching EndpointSlices when a Service needs them. Most never do, and the watch can be costly."""
        if not self._watches_slices and bindings.needs_endpoints(service):
            self._watches_slices = True
            self._scope.start(self.slices.run(), "endpoint slices")
