"""Gives a cluster its StorageClasses, the metrics API and the rights for network policies.

This happens only once, and adds no class where one exists, so that the user's changes stay.
"""

import asyncio
import contextlib
import functools
from pathlib import Path

from kubette.apimachinery import meta
from kubette.client import client_certificates, resources, rest
from kubette.cluster.errors import PhaseError
from kubette.kubeadm import cluster_api
from kubette.kubeadm.control_plane import addons
from kubette.machines import spec
from kubette.machines.gateway.local_path import plan
from kubette.stdx.mappings import get_in

_SHARED_CLASS = "kubette.dev/shared-class"  # The default class has this annotation once the shared one was offered.
_COMPLETION_TIMEOUT_S = 3.0


def offer(kubeconfig: Path, metrics_address: str = spec.LOAD_BALANCER_ADDRESS) -> None:
    """Create the objects. Raises PhaseError."""
    try:
        asyncio.run(_offer(kubeconfig, metrics_address))
    except rest.FAILURES as error:
        raise PhaseError(
            "kube-apiserver",
            f"cannot write the default StorageClass and the metrics API: {str(error) or type(error).__name__}",
            [],
        ) from error


def complete(kubeconfig: Path) -> None:
    """Give the shared class to a cluster that was created without it.

    A broken cluster must still start, so a failure leaves this to the next start.
    """
    with contextlib.suppress(*rest.FAILURES, OSError):
        asyncio.run(asyncio.wait_for(_complete(kubeconfig), _COMPLETION_TIMEOUT_S))


async def _complete(kubeconfig: Path) -> None:
    async with cluster_api.connect(kubeconfig) as api:
        found, _ = await api.list_all(resources.STORAGECLASSES)
        by_name = {meta.name(one): one for one in found}
        default = by_name.get(plan.DEFAULT_CLASS)
        if default is None or default["provisioner"] != plan.PROVISIONER or _SHARED_CLASS in meta.annotations(default):
            return
        _, shared = addons.storage_class()
        if meta.name(shared) not in by_name:
            await cluster_api.ensure_all(api, [shared])
        mark = {"metadata": {"annotations": {_SHARED_CLASS: meta.name(shared)}}}
        await api.patch(resources.STORAGECLASSES, "", plan.DEFAULT_CLASS, mark)


async def _offer(kubeconfig: Path, metrics_address: str) -> None:
    async with cluster_api.connect(kubeconfig) as api:
        found, _ = await cluster_api.retried(lambda: api.list_all(resources.STORAGECLASSES))
        if not found:
            # The namespace must precede its ConfigMap. The class comes last, because a repeated run looks only for it.
            for body in addons.objects("local-path-config", {}):
                await cluster_api.retried(functools.partial(cluster_api.ensure_all, api, [body]))
        # An earlier release's kube-proxy did not enforce network policies, and may not read them.
        objects = [*addons.network_policies(), *([] if found else addons.storage_class())]
        if await cluster_api.retried(lambda: _wants_metrics(api)):
            objects += addons.metrics_api(metrics_address, spec.METRICS_PORT)
        await cluster_api.retried(lambda: cluster_api.ensure_all(api, objects))


async def _wants_metrics(api: rest.Client) -> bool:
    """Return whether nobody else serves the metrics, and the API server has a front proxy to name its users."""
    registered, _ = await api.list_all(resources.APISERVICES, field_selector="metadata.name=v1beta1.metrics.k8s.io")
    published = await api.get(resources.CONFIGMAPS, client_certificates.NAMESPACE, client_certificates.CONFIG_MAP)
    return not registered and bool(get_in(published, "data", "requestheader-client-ca-file"))
