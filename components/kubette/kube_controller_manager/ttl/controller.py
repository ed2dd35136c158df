"""Writes `node.alpha.kubernetes.io/ttl` on every node, by the size of the cluster."""

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.ttl import plan


class TTLController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("ttl-controller")
        self._nodes = context.informer(resources.NODES)
        self._controller = context.controller("ttlcontroller", self.reconcile, (self._nodes,))
        self._step = 0
        # Nodes report their status regularly, so the other nodes get a new TTL with their next report.
        self._nodes.add_handler(Handler(self._controller.enqueue, lambda _, new: self._controller.enqueue(new)))

    async def reconcile(self, name: str) -> Result:
        node = self._nodes.get(name)
        if node is None:
            return DONE
        self._step = plan.next_step(self._step, len(self._nodes.list()))
        wanted = str(plan.STEPS[self._step][2])
        if meta.annotations(node).get(plan.ANNOTATION) != wanted:
            await self._client.patch(
                resources.NODES, "", name, {"metadata": {"annotations": {plan.ANNOTATION: wanted}}}
            )
        return DONE
