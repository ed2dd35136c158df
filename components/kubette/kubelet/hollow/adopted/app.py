"""Builds the hollow nodes of a copy and runs them."""

from kubette.api.copies.record import Original
from kubette.client import resources
from kubette.client.events import CaveatRecorder
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.client.store import by_node
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.hollow.adopted.attachments import Attachments
from kubette.kubelet.hollow.adopted.behaviour import Pace
from kubette.kubelet.hollow.adopted.nodes import Nodes
from kubette.kubelet.hollow.adopted.operators import Operators
from kubette.kubelet.hollow.adopted.pods import Pods
from kubette.kubelet.hollow.adopted.provisioner import Provisioner
from kubette.stdx.clock import Clock
from kubette.stdx.tasks import Scope


async def run(client: Client, original: Original, common: Config, clock: Clock, pace: Pace) -> None:
    """Run until cancelled."""
    informers = InformerFactory(client)
    informers.informer(resources.PODS, indexers={"node": by_node})
    caveats = CaveatRecorder(client, "hollow-nodes")
    nodes = Nodes(client, informers, original, common, clock)
    attachments = Attachments(client, informers, nodes, caveats)
    pods = Pods(client, informers, nodes, attachments, original, caveats, common, clock, pace)
    operators = Operators(client, informers, nodes, original, caveats)
    provisioner = Provisioner(client, informers, original, caveats)
    controllers = [*nodes.controllers, *attachments.controllers, pods.controller, operators.controller]
    async with Scope() as scope:
        informers.start(scope)
        scope.start(caveats.run())
        for controller in (*controllers, provisioner.controller):
            scope.start(controller.run())
        await scope.wait()
