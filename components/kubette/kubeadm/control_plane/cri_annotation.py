"""The Node's annotation that names the runtime's socket, until NodeLocalCRISocket (upstream: phases/patchnode)."""

from kubette.api import changes
from kubette.client import resources
from kubette.client.rest import Client, PatchType
from kubette.kubeadm.configuration.config import Local

KEY = "kubeadm.alpha.kubernetes.io/cri-socket"
IS_OPTIONAL = changes.Change(35)  # An upgrade detects the socket if nothing names it.


async def write(client: Client, local: Local) -> None:
    await _patch(client, local.node_name, local.cri_socket)


async def remove(client: Client, node_name: str) -> None:
    await _patch(client, node_name, None)


async def _patch(client: Client, node_name: str, socket: str | None) -> None:
    await client.patch(resources.NODES, "", node_name, {"metadata": {"annotations": {KEY: socket}}}, PatchType.MERGE)
