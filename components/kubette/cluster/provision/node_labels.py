"""Labels a node through the API. A kubelet may not give its own node every label (NodeRestriction)."""

import asyncio
from collections.abc import Mapping
from pathlib import Path

from kubette.client import resources, rest
from kubette.cluster.errors import PhaseError
from kubette.kubeadm import cluster_api
from kubette.machines import spec

REGISTRATION_TIMEOUT_S = 240.0


def of_first(cluster: spec.Cluster) -> dict[str, str | None]:
    """Return the first control plane's labels. As in kind, a node that is alone must take load balancers' traffic."""
    included = {"node.kubernetes.io/exclude-from-external-load-balancers": None} if len(cluster.nodes) == 1 else {}
    return {**included, **cluster.control_planes[0].labels}


def apply(kubeconfig: Path, node: str, labels: Mapping[str, str | None]) -> None:
    """Wait until the node has registered, and add the labels. None removes one. Raises PhaseError."""
    if not labels:
        return
    try:
        asyncio.run(_apply(kubeconfig, node, labels))
    except (*rest.FAILURES, TimeoutError) as error:
        cause = str(error) or type(error).__name__
        raise PhaseError(f"kubelet on {node}", f'cannot label node "{node}": {cause}', []) from error


async def _apply(kubeconfig: Path, node: str, labels: Mapping[str, str | None]) -> None:
    patch = {"metadata": {"labels": dict(labels)}}
    async with cluster_api.connect(kubeconfig) as api:
        await cluster_api.retried(
            lambda: api.patch(resources.NODES, "", node, patch, rest.PatchType.MERGE), REGISTRATION_TIMEOUT_S
        )
