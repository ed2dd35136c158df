"""The nodes' side: registration, heartbeats, status and events.

Each has a queue of its own, so that a heartbeat waits behind none of the others.
"""

import dataclasses
import hashlib
from collections.abc import Callable
from dataclasses import dataclass

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s
from kubette.client.controller import Controller, Result
from kubette.client.events import Recorder
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.node import machine, node_status
from kubette.kubelet.node.node_reporter import NodeReporter
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.stdx import package
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import Clock

RETRIES = Backoff(base_s=0.5, cap_s=7.0)
_STATUS_CHECK_S = 60.0  # How often to check whether a report is due. A change is reported at once.


@dataclass(slots=True)
class HollowNode:
    facts: node_status.Facts
    reporter: NodeReporter
    recorder: EventRecorder
    events: Recorder
    is_registered: bool = False
    is_unreachable: bool = False
    pod_cidr: str = ""
    mistakes: tuple[str, ...] = ()


class Nodes:
    """The hollow nodes of one process. `resumed(name)` is called when a node starts or resumes handling its pods."""

    def __init__(
        self, client: Client, informer: Informer[k8s.Node], plan: hollow_nodes.Plan, common: Config, clock: Clock
    ) -> None:
        self.informer = informer
        self._plan = plan
        self._common = common
        self._clock = clock
        self.resumed: Callable[[str], None] = lambda _: None
        self._status = Controller("node status", self._report, [informer], 16, RETRIES)
        self._leases = Controller("node lease", self._renew, [informer], 32, RETRIES)
        self._events = Controller("events", lambda name: self.by_name[name].events.flush(), workers=2)
        self.controllers = (self._status, self._leases, self._events)
        host = machine.of_host("/")
        self.by_name = {one.name: self._build(client, one, host) for one in plan.nodes}
        for name in self.by_name:
            self._status.enqueue_key(name)
        informer.on_change(self._status.enqueue)

    def _build(self, client: Client, wanted: hollow_nodes.Node, host: node_status.Machine) -> HollowNode:
        config = dataclasses.replace(
            self._common, node_name=wanted.name, node_labels=wanted.labels, taints=wanted.taints
        )
        identity = hashlib.sha256(wanted.name.encode()).hexdigest()[:32]
        facts = node_status.Facts(
            wanted.name,
            config.hostname,
            dataclasses.replace(host, machine_id=identity, system_uuid=identity, swap_bytes=0),
            version.major_minor(),
            version.git_version(),
            runtime_version=f"hollow://{package.VERSION}",
            addresses=config.node_ips,
            port=config.port,
            declared=wanted.capacity,
            declared_features=node_status.declared_features(config.features),
        )
        events = Recorder(client, "kubelet", wanted.name)
        recorder = EventRecorder(events if self._plan.has_events else None, wanted.name)
        return HollowNode(facts, NodeReporter(config, client, recorder, self._clock), recorder, events)

    def send_events(self, name: str) -> None:
        self._events.enqueue_key(name)

    async def _report(self, name: str) -> Result | None:
        if (node := self.by_name.get(name)) is None:
            return None
        if not node.is_registered:
            await node.reporter.register(lambda: node.facts)
            node.is_registered = True
            self._leases.enqueue_key(name)
        if (shown := self.informer.get(name)) is None:
            # Either the Node has not reached the cache yet, or it was deleted. A kubelet registers only when it starts.
            return None
        now = self._clock.wall()
        behaviour = self._plan.of_node(shown, now)
        for mistake in set(behaviour.mistakes) - set(node.mistakes):
            node.recorder.node(WARNING, "InvalidAnnotation", mistake)
        state = behaviour.settings.get("state")
        before = (node.is_unreachable, node.pod_cidr)
        node.is_unreachable = state == hollow_nodes.UNREACHABLE
        node.pod_cidr = shown["spec"].get("podCIDR", "")
        node.mistakes = behaviour.mistakes
        if not node.is_unreachable:
            if before != (False, node.pod_cidr):
                self.resumed(name)
            if before[0]:
                self._leases.enqueue_key(name)
            pressure = frozenset(f"{kind}Pressure" for kind in behaviour.settings.get("pressure", ()))
            not_ready = ("container runtime is down",) if state == hollow_nodes.NOT_READY else ()
            await node.reporter.report(dataclasses.replace(node.facts, pressure=pressure, not_ready=not_ready), shown)
            self.send_events(name)
        return Result(min(behaviour.until - now, until_turn(self._clock, name, _STATUS_CHECK_S)))

    async def _renew(self, name: str) -> Result:
        node = self.by_name[name]
        if not node.is_unreachable and self.informer.get(name) is not None:
            await node.reporter.renew_lease()
        return Result(until_turn(self._clock, name, node.reporter.lease_period_s))


def until_turn(clock: Clock, name: str, period_s: float) -> float:
    """Return the time until the node's own slot in the period, so that the nodes do not all act at once."""
    return period_s - (clock.monotonic() + period_s * hollow_nodes.lot(name)) % period_s
