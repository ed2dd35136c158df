"""Ends kube-proxy when its node is deleted or gets other addresses (upstream: pkg/proxy/nodemanager).

Our rules would follow the node by themselves. But people see the restart on real servers, and must see it here.
"""

import asyncio
from typing import NoReturn

from kubette.apimachinery import k8s, meta
from kubette.client.informer import Handler, Informer
from kubette.component_base import logs
from kubette.component_base.run import StartupError
from kubette.program_options.kube_proxy import node_port_addresses

log = logs.logger(__name__)


class NodeChangedError(StartupError):
    """kube-proxy must start again. The log already says why."""

    def report(self) -> int:
        return 1


class NodeWatch:
    """Compares the node with the first addresses that it has had since the start."""

    def __init__(self, nodes: Informer[k8s.Node]) -> None:
        self._addresses: list[str] = []
        self._has_changed = asyncio.Event()
        nodes.add_handler(Handler(self._changed, lambda _, node: self._changed(node), self._deleted))

    def _changed(self, node: k8s.Node) -> None:
        addresses = node_port_addresses.of_node(node)
        if self._addresses and addresses != self._addresses:
            log.info(
                "NodeIPs changed for the node", node=meta.name(node), newNodeIPs=addresses, oldNodeIPs=self._addresses
            )
            self._has_changed.set()
        self._addresses = addresses

    def _deleted(self, node: k8s.Node) -> None:
        log.info("Node is being deleted", node=meta.name(node))
        self._has_changed.set()

    async def run(self) -> NoReturn:
        """Raise NodeChangedError when the time has come."""
        await self._has_changed.wait()
        raise NodeChangedError("the node has changed")
