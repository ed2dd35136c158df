"""Writes kubeadm's objects to the cluster, by creating them or updating the existing ones."""

import dataclasses
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TypeVar

from kubette.apimachinery import k8s
from kubette.apimachinery.status import ApiError
from kubette.client import resources as r
from kubette.client.kubeconfig import ClientConfig, KubeconfigError, from_document, from_file
from kubette.client.resources import Resource
from kubette.client.rest import FAILURES, Client
from kubette.client.transport import TransportError
from kubette.kubeadm import dry_run
from kubette.kubeadm.certificates.kubeconfigs import Kubeconfig
from kubette.stdx import patience, polling, tasks

_KINDS: dict[str, Resource] = {
    res.kind: res
    for res in (
        r.APISERVICES,
        r.CLUSTERROLEBINDINGS,
        r.CLUSTERROLES,
        r.CONFIGMAPS,
        r.DAEMONSETS,
        r.DEPLOYMENTS,
        r.ENDPOINTSLICES,
        r.NAMESPACES,
        r.ROLEBINDINGS,
        r.ROLES,
        r.SECRETS,
        r.SERVICEACCOUNTS,
        r.SERVICES,
        r.STORAGECLASSES,
    )
}
_RETRY_TIMEOUT_S = 60.0
_RETRY_PAUSE_S = 0.1
_CONNECTIONS = 2  # a TLS handshake costs both sides more than the short requests that then go through it

T = TypeVar("T")


def connect(
    kubeconfig: Path | ClientConfig | Kubeconfig,
    told: Callable[[str], None] | None = None,
    offline: bool = False,
    may_use_proxy: bool = False,
) -> Client:
    """Return a client for `async with`. With `told` it only prints its writes, and if `offline` it fakes its reads.

    kubeadm's commands pass `may_use_proxy`. The code on the host that shares this function does not.
    """
    if isinstance(kubeconfig, dict):
        kubeconfig = from_document(dict(kubeconfig))
    if isinstance(kubeconfig, Path) and not kubeconfig.exists():
        raise KubeconfigError(f"failed to load admin kubeconfig: open {kubeconfig}: no such file or directory")
    settings = from_file(str(kubeconfig)) if isinstance(kubeconfig, Path) else kubeconfig
    if may_use_proxy:
        settings = dataclasses.replace(settings, may_use_proxy=True)
    if told is not None:
        return dry_run.DryRunClient(settings, told, offline)
    return Client(settings, user_agent="kubeadm", field_manager="kubeadm", max_connections=_CONNECTIONS)


def resource_of(body: k8s.KubeObject) -> Resource:
    return _KINDS[body["kind"]]


async def ensure(client: Client, body: k8s.KubeObject) -> None:
    """Create `body`, or replace the object of that name. An unset ClusterIP or token keeps its value."""
    resource = resource_of(body)
    metadata = body["metadata"]
    namespace = metadata.get("namespace", "")
    try:
        await client.create(resource, namespace, body)
    except ApiError as error:
        # Creating an existing Service fails because its ClusterIP is taken, before its name is checked.
        if error.reason != "AlreadyExists" and not (error.reason == "Invalid" and body["kind"] == "Service"):
            raise
        # The update is unconditional, because the signer writes to cluster-info too.
        await client.update(resource, body)


async def ensure_all(client: Client, bodies: list[k8s.KubeObject]) -> None:
    """Ensure all objects concurrently. That is idempotent, so a request that gets no response is repeated."""
    await tasks.together(_answered(partial(ensure, client, body), _RETRY_TIMEOUT_S) for body in bodies)


async def retry_on(
    failures: tuple[type[Exception], ...], work: Callable[[], Awaitable[T]], attempts: polling.Attempts
) -> T:
    """Repeat `work` while it raises one of `failures`. When the attempts are used up, raise the last one."""
    async for _ in attempts:
        try:
            return await work()
        except failures as error:
            failure = error
    raise failure


async def retried(work: Callable[[], Awaitable[T]], timeout_s: float = _RETRY_TIMEOUT_S) -> T:
    """Repeat `work` while the API server is not there yet or refuses for now. Raises the last error."""
    return await retry_on((*FAILURES, OSError), work, patience.Deadline(timeout_s).attempts(_RETRY_PAUSE_S))


async def reachable(client: Client, timeout_s: float = _RETRY_TIMEOUT_S) -> dict[str, str]:
    """Wait until the server responds, and return its version. After an interrupted upgrade it may be starting."""
    return await _answered(lambda: client.request("GET", "/version"), timeout_s)


async def _answered(work: Callable[[], Awaitable[T]], timeout_s: float) -> T:
    """Repeat `work` only while the server does not respond. Raises the last TransportError."""
    return await retry_on((TransportError,), work, patience.Deadline(timeout_s).attempts(_RETRY_PAUSE_S))


def config_map(name: str, namespace: str, data: dict[str, str]) -> k8s.ConfigMap:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}, "data": data}


def secret(name: str, namespace: str, kind: str, data: dict[str, str]) -> k8s.Secret:
    """Return a Secret. The values of `data` must already be in base64."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace},
        "type": kind,
        "data": data,
    }
