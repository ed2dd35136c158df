"""Sends the heartbeats of a copy's Nodes. Their conditions change only when the user annotates them."""

import dataclasses
from collections.abc import Callable
from dataclasses import dataclass

from kubette.api import hollow_nodes
from kubette.api.copies.record import Original
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.controller import Controller, Result
from kubette.client.events import Recorder
from kubette.client.informer import Handler, InformerFactory
from kubette.client.rest import Client, PatchType
from kubette.component_base import version
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.hollow.nodes import RETRIES, until_turn
from kubette.kubelet.node import machine, node_status
from kubette.kubelet.node.node_reporter import NodeReporter
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

ANNOTATIONS = hollow_nodes.Plan((), (), (), has_events=True)  # A copy has no pools and no stages.


@dataclass(slots=True)
class AdoptedNode:
    reporter: NodeReporter
    recorder: EventRecorder
    events: Recorder
    state: str = hollow_nodes.UNREACHABLE
    mistakes: tuple[str, ...] = ()


class Nodes:
    """Adopts every Node, also one that the user creates later to see what more room would change."""

    def __init__(
        self, client: Client, informers: InformerFactory, original: Original, common: Config, clock: Clock
    ) -> None:
        self.informer = informers.informer(resources.NODES)
        self._client = client
        self._original = original
        self._common = common
        self._clock = clock
        self._facts = node_status.Facts("", "", machine.of_host("/"), version.major_minor(), version.git_version())
        self._by_name: dict[str, AdoptedNode] = {}
        self._resumed: list[Callable[[str], None]] = []
        self._status = Controller("node status", self._report, [self.informer], 16, RETRIES)
        self._leases = Controller("node lease", self._renew, [self.informer], 32, RETRIES)
        self._events = Controller("events", self._flush_events, workers=2)
        self.controllers = (self._status, self._leases, self._events)
        self.informer.add_handler(Handler(self._added, lambda _, new: self._changed(new), self._deleted))

    def working(self, name: str) -> AdoptedNode | None:
        """Return a node if its kubelet would start and stop pods. One that is not ready may have lost its runtime."""
        node = self._by_name.get(name)
        return node if node and node.state == hollow_nodes.READY else None

    def on_resume(self, function: Callable[[str], None]) -> None:
        """Call the function with the name of each node that begins to work, or works again."""
        self._resumed.append(function)

    def send_events(self, name: str) -> None:
        self._events.enqueue_key(name)

    def _added(self, shown: k8s.Node) -> None:
        name = meta.name(shown)
        events = Recorder(self._client, "kubelet", name)
        recorder = EventRecorder(events, name)
        reporter = NodeReporter(dataclasses.replace(self._common, node_name=name), self._client, recorder, self._clock)
        self._by_name[name] = AdoptedNode(reporter, recorder, events)
        self._changed(shown)

    def _deleted(self, shown: k8s.Node) -> None:
        del self._by_name[meta.name(shown)]

    def _changed(self, shown: k8s.Node) -> None:
        name = meta.name(shown)
        node = self._by_name[name]
        before = node.state
        node.state = self._behaviour(shown).settings.get("state", hollow_nodes.READY)
        self._status.enqueue_key(name)
        if node.state == before:
            return
        self._leases.enqueue_key(name)
        if node.state == hollow_nodes.READY:
            for function in self._resumed:
                function(name)

    def _behaviour(self, shown: k8s.Node) -> hollow_nodes.Behaviour:
        """Return the node's state in the original, as far as its annotations do not override it."""
        annotated = ANNOTATIONS.of_node(shown, self._clock.wall())
        settings = {**self._original["nodes"].get(meta.name(shown), {}), **annotated.settings}
        return dataclasses.replace(annotated, settings=settings)

    async def _report(self, name: str) -> None:
        node = self._by_name.get(name)
        shown = self.informer.get(name)
        if node is None or shown is None:
            return
        behaviour = self._behaviour(shown)
        for mistake in set(behaviour.mistakes) - set(node.mistakes):
            node.recorder.node(WARNING, "InvalidAnnotation", mistake)
            self.send_events(name)
        node.mistakes = behaviour.mistakes
        if node.state != hollow_nodes.UNREACHABLE and (changed := self._changed_conditions(shown, behaviour)):
            patch = {"status": {"conditions": changed}}
            await self._client.patch(resources.NODES, "", name, patch, PatchType.STRATEGIC, "status")

    def _changed_conditions(self, shown: k8s.Node, behaviour: hollow_nodes.Behaviour) -> list[k8s.NodeCondition]:
        settings = behaviour.settings
        pressure = frozenset(f"{kind}Pressure" for kind in settings.get("pressure", ()))
        is_not_ready = settings.get("state") == hollow_nodes.NOT_READY
        not_ready = (settings.get("message") or "container runtime is down",) if is_not_ready else ()
        facts = dataclasses.replace(self._facts, pressure=pressure, not_ready=not_ready)
        old = get_in(shown, "status", "conditions") or []
        present = {(one["type"], one["status"]) for one in old}
        wanted = node_status.conditions(facts, old, self._clock.wall())
        return [one for one in wanted if (one["type"], one["status"]) not in present]

    async def _renew(self, name: str) -> Result | None:
        node = self._by_name.get(name)
        if node is None or node.state == hollow_nodes.UNREACHABLE:
            return None
        await node.reporter.renew_lease()
        return Result(until_turn(self._clock, name, node.reporter.lease_period_s))

    async def _flush_events(self, name: str) -> None:
        if node := self._by_name.get(name):
            await node.events.flush()
