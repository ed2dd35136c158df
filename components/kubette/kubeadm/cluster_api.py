"""kubeadm's writes to the cluster: create an object, or make the one that is there equal to it."""

from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from kubette.apimachinery.status import ApiError
from kubette.client import resources as r
from kubette.client.kubeconfig import ClientConfig, KubeconfigError, from_document, from_file
from kubette.client.resources import Resource
from kubette.client.rest import FAILURES, Client
from kubette.client.transport import TransportError
from kubette.kubeadm import dry_run
from kubette.stdx import patience, tasks

_KINDS = {
    res.kind: res
    for res in (
        r.APISERVICES,
        r.CLUSTERROLEBINDINGS,
        r.CLUSTERROLES,
        r.CONFIGMAPS,
        r.DAEMONSETS,
        r.DEPLOYMENTS,
        r.ENDPOINTSLICES,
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
    kubeconfig: Path | ClientConfig | dict[str, Any], told: Callable[[str], None] | None = None, offline: bool = False
) -> Client:
    """A client that is closed by `async with`; with `told` one that only tells what it would write, and if `offline`
    asks nothing either.
    """
    if isinstance(kubeconfig, dict):
        kubeconfig = from_document(kubeconfig)
    if isinstance(kubeconfig, Path) and not kubeconfig.exists():
        raise KubeconfigError(f"failed to load admin kubeconfig: open {kubeconfig}: no such file or directory")
    settings = from_file(str(kubeconfig)) if isinstance(kubeconfig, Path) else kubeconfig
    if told is not None:
        return dry_run.DryRunClient(settings, told, offline)
    return Client(settings, user_agent="kubeadm", field_manager="kubeadm", max_connections=_CONNECTIONS)


def resource_of(body: dict[str, Any]) -> Resource:
    return _KINDS[body["kind"]]


async def ensure(client: Client, body: dict[str, Any]) -> None:
    """Create `body`; where its name is taken, replace what is there (an unset ClusterIP or token stays)."""
    resource = resource_of(body)
    metadata = body["metadata"]
    namespace = metadata.get("namespace", "")
    try:
        await client.create(resource, namespace, body)
    except ApiError as error:
        # A Service that is there is refused for its ClusterIP, which it holds itself, before its name is looked at.
        if error.reason != "AlreadyExists" and not (error.reason == "Invalid" and body["kind"] == "Service"):
            raise
        await client.update(resource, body)  # whatever it has become meanwhile: the signer writes into cluster-info too


async def ensure_all(client: Client, bodies: list[dict[str, Any]]) -> None:
    """All at once: none of them needs another to exist.

    A server that breaks off is asked again: done twice is done once.
    """
    await tasks.together(_answered(partial(ensure, client, body), _RETRY_TIMEOUT_S) for body in bodies)


async def retried(work: Callable[[], Awaitable[T]], timeout_s: float = _RETRY_TIMEOUT_S) -> T:
    """Repeat `work` while the API server is not there yet or refuses for now. Raises the last error."""
    deadline = patience.Deadline(timeout_s)
    while True:
        try:
            return await work()
        except (*FAILURES, OSError, TimeoutError):
            if deadline.has_passed():
                raise
        await deadline.pause(_RETRY_PAUSE_S)


async def reachable(client: Client, timeout_s: float = _RETRY_TIMEOUT_S) -> dict[str, Any]:
    """The server's version, once it answers: after an upgrade that was broken off the API server may be on its way up.

    Raises what the client raises.
    """
    return await _answered(lambda: client.request("GET", "/version"), timeout_s)


async def _answered(work: Callable[[], Awaitable[T]], timeout_s: float) -> T:
    """Repeats what nobody answers, and only that. Raises TransportError in the end."""
    deadline = patience.Deadline(timeout_s)
    while True:
        try:
            return await work()
        except TransportError:
            if deadline.has_passed():
                raise
        await deadline.pause(_RETRY_PAUSE_S)


def config_map(name: str, namespace: str, data: dict[str, str]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}, "data": data}


def secret(name: str, namespace: str, kind: str, data: dict[str, str]) -> dict[str, Any]:
    """`data` values are base64 text."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace},
        "type": kind,
        "data": data,
    }
