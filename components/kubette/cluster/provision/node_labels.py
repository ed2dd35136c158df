"""Labels a node through the API. A kubelet may not give its own node every label (NodeRestriction)."""

import asyncio
from collections.abc import Mapping
from pathlib import Path

from kubette.client import resources, rest
from kubette.cluster.errors import PhaseError
from kubette.kubeadm import cluster_api

REGISTRATION_TIMEOUT_S = 240.0


def apply(kubeconfig: Path, node: str, labels: Mapping[str, str]) -> None:
    """Wait until the node has registered, and add the labels. Raises PhaseError."""
    if not labels:
        return
    try:
        asyncio.run(_apply(kubeconfig, node, labels))
    except (*rest.FAILURES, TimeoutError) as error:
        cause = str(error) or type(error).__name__
        raise PhaseError(f"kubelet on {node}", f'cannot label node "{node}": {cause}', []) from error


async def _apply(kubeconfig: Path, node: str, labels: Mapping[str, str]) -> None:
    patch = {"metadata": {"labels": dict(labels)}}
    async with cluster_api.connect(kubeconfig) as api:
        await cluster_api.retried(
            lambda: api.patch(resources.NODES, "", node, patch, rest.PatchType.MERGE), REGISTRATION_TIMEOUT_S
        )
