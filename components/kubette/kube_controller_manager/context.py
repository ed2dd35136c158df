"""Gives each controller its informers, a client with its own identity, a recorder, the clock and the options."""

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from kubette.apimachinery.objects import Kind
from kubette.client.controller import Controller, Reconcile
from kubette.client.events import Recorder
from kubette.client.informer import Informer, InformerFactory
from kubette.client.resources import Resource
from kubette.client.rest import Client
from kubette.client.store import IndexFunction
from kubette.client.workqueue import DEFAULT_BACKOFF
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring import metrics
from kubette.component_base.monitoring.queue_metrics import QueueMetrics
from kubette.kube_controller_manager.served_kinds import ServedKinds
from kubette.program_options.kube_controller_manager.options import Options
from kubette.stdx import input_files
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import SYSTEM_CLOCK, Clock
from kubette.stdx.tasks import Scope


@dataclass(slots=True)
class Context:
    """All controllers share this. `client_of` returns a service account's client, and `root` is the process's own."""

    options: Options
    root: Client
    informers: InformerFactory
    client_of: Callable[[str], Client]
    scope: Scope
    registry: metrics.Registry
    features: FeatureGates
    clock: Clock = SYSTEM_CLOCK
    rng: random.Random = field(default_factory=random.Random)
    _recorders: dict[str, Recorder] = field(default_factory=dict)
    _queues: QueueMetrics | None = None
    _served_kinds: ServedKinds | None = None

    def served_kinds(self) -> ServedKinds:
        """Return the server's kinds. The first call starts to follow them."""
        if self._served_kinds is None:
            self._served_kinds = ServedKinds(self.root)
            self.scope.start(self._served_kinds.run(), "served kinds")
        return self._served_kinds

    def root_ca(self) -> bytes:
        """Return the CAs with which pods verify the API server. Without the flag, they are those in the kubeconfig.

        As upstream, a kubeconfig that only names a file gives none.
        """
        path = self.options.root_ca_file
        return input_files.read(path) if path else self.root.config.ca_data.encode()

    def informer(
        self, resource: Resource[Kind], indexers: dict[str, IndexFunction[Kind]] | None = None, **selection: Any
    ) -> Informer[Kind]:
        return self.informers.informer(resource, indexers=indexers, **selection)

    def recorder(self, component: str, client: Client) -> Recorder:
        """Return the event recorder of a component. The first call starts it."""
        found = self._recorders.get(component)
        if found is None:
            found = self._recorders[component] = Recorder(client, component, clock=self.clock)
            self.scope.start(found.run(), f"events of {component}")
        return found

    def controller(
        self,
        name: str,
        reconcile: Reconcile,
        caches: Iterable[Informer[Any]],
        workers: int = 5,
        backoff: Backoff = DEFAULT_BACKOFF,
    ) -> Controller:
        if self._queues is None:
            self._queues = QueueMetrics(self.registry, self.clock.monotonic)
        return Controller(
            name, reconcile, caches, workers, backoff, clock=self.clock, metrics=self._queues, on_cluster_time=True
        )


class QueueController:
    """The base of a controller whose only task is to work through one queue."""

    _controller: Controller

    async def run(self) -> None:
        await self._controller.run()
