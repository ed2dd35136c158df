"""kubeadm's few calls to the container runtime, through CRI (upstream: app/util/runtime)."""

import asyncio
import json
from collections.abc import Sequence
from typing import Any

from kubette.component_base import logs
from kubette.cri import dialing
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import ConfigError, Local

_KNOWN_SOCKETS = (config.CRI_SOCKET, "unix:///var/run/crio/crio.sock", "unix:///var/run/cri-dockerd.sock")
_GRACE_S = 30
_PULL_TIMEOUT_S = 300.0
_STATUS_TIMEOUT_S = 10.0  # Upstream allows two seconds, which a busy computer can exceed.
# The call with which a client tries each service.
_FIRST_CALLS = {"runtime": "Version", "image": "ImageFsInfo"}

log = logs.logger(__name__)


class CallError(Exception):
    """A call has failed. The text is that of Go's gRPC."""

    def __init__(self, code: str, details: str) -> None:
        super().__init__(f"rpc error: code = {code} desc = {details}")
        self.code = code


async def _call(socket: str, service: str, method: str, timeout_s: float = _STATUS_TIMEOUT_S, **fields: object) -> Any:
    """Call a method of the service `runtime` or `image`. Raises CallError."""
    if failure := _dial_failure(socket):  # Python's gRPC has other words for this than Go's.
        raise CallError("Unavailable", failure)
    import grpc

    from kubette.cri import api_pb2, services

    request = getattr(api_pb2, f"{method}Request")(**fields)
    async with grpc.aio.insecure_channel(socket) as channel:
        stub = services.Stub(channel, services.RUNTIME_SERVICE if service == "runtime" else services.IMAGE_SERVICE)
        try:
            return await getattr(stub, method)(request, timeout=timeout_s)
        except grpc.aio.AioRpcError as error:
            code = error.code().name.title().replace("_", "")
            details = error.details() or ""
            raise CallError(code, "context deadline exceeded" if code == "DeadlineExceeded" else details) from error


def _dial_failure(socket: str) -> str:
    return dialing.failure(socket.removeprefix("unix://"))


def detect_socket() -> str:
    """Return the socket of the one runtime that listens, or else containerd's. Raises ConfigError for several."""
    found = [socket for socket in _KNOWN_SOCKETS if not _dial_failure(socket)]
    if len(found) > 1:
        raise ConfigError(
            "found multiple CRI endpoints on the host. Please define which one do you wish to use by setting the "
            f"'criSocket' field in the kubeadm configuration file: {', '.join(found)}"
        )
    return found[0] if found else config.CRI_SOCKET


async def service_failure(socket: str, service: str) -> str:
    """Return why a service cannot be used, or nothing. containerd listens even if its CRI plugin is disabled."""
    try:
        await _call(socket, service, _FIRST_CALLS[service])
    except CallError as error:
        return f'validate service connection: validate CRI v1 {service} API for endpoint "{socket}": {error}'
    return ""


async def connection_failure(socket: str) -> str:
    """Return why one of the runtime's two services cannot be used, or nothing."""
    for service in _FIRST_CALLS:
        if failure := await service_failure(socket, service):
            return f"failed to create new CRI {service} service: {failure}"
    return ""


async def status_failure(socket: str) -> str:
    """Return why the runtime is not ready, or nothing. Its network need not be, as a plugin comes later."""
    try:
        conditions = (await _call(socket, "runtime", "Status")).status.conditions
    except CallError as error:
        return f"container runtime is not running: {error}"
    if len(conditions) < 2:
        return "container runtime is not running: RuntimeReady or NetworkReady condition are not set"
    for condition in conditions:
        if condition.type == "RuntimeReady" and not condition.status:
            return (
                'container runtime condition "RuntimeReady" is not true. '
                f"reason: {condition.reason}, message: {condition.message}"
            )
    return ""


async def has_runtime_config(socket: str) -> bool:
    """Return whether the runtime can tell the kubelet its cgroup driver. Raises CallError."""
    try:
        await _call(socket, "runtime", "RuntimeConfig")
    except CallError as error:
        if error.code != "Unimplemented":
            raise
        return False
    return True


async def sandbox_image(socket: str) -> str:
    """Return the runtime's pause image, or nothing if it does not say."""
    try:
        status = await _call(socket, "runtime", "Status", verbose=True)
        return str(json.loads(status.info["config"])["sandboxImage"] or "")
    except (CallError, KeyError, TypeError, ValueError):
        return ""


async def pull_all(local: Local, wanted: Sequence[str]) -> list[str]:
    """Pull the images as imagePullPolicy and imagePullSerial say, and return the errors."""
    if local.image_pull_policy == "Never":
        return []
    if local.image_pull_policy == "IfNotPresent":
        wanted = [image for image in wanted if not await _is_there(local.cri_socket, image)]
    at_once = asyncio.Semaphore(1 if local.image_pull_serial else len(wanted) or 1)

    async def failure(image: str) -> str:
        async with at_once:
            try:
                log.line("I", f"pulling: {image}", level=1)
                await pull(local.cri_socket, image)
            except ConfigError as error:
                return f"failed to pull image {image}: {error}"  # Upstream names the image twice too.
            return ""

    return [text for text in await asyncio.gather(*map(failure, wanted)) if text]


async def _is_there(socket: str, image: str) -> bool:
    try:
        found = await _call(socket, "image", "ImageStatus", image={"image": image})
    except CallError:
        return False  # The pull will report the error.
    return bool(found.HasField("image"))


async def pull(socket: str, image: str) -> None:
    """Pull an image. Raises ConfigError with the runtime's message."""
    try:
        await _call(socket, "image", "PullImage", _PULL_TIMEOUT_S, image={"image": image})
    except CallError as error:
        raise ConfigError(f"failed to pull image {image}: {error}") from error


async def restart_pod(socket: str, namespace: str, name: str) -> None:
    """Stop a pod's containers, which the kubelet then starts again. Raises CallError."""
    labels = {"io.kubernetes.pod.namespace": namespace, "io.kubernetes.pod.name": name}
    found = await _call(socket, "runtime", "ListContainers", filter={"label_selector": labels})
    for container in found.containers:
        await _call(socket, "runtime", "StopContainer", 2 * _GRACE_S, container_id=container.id, timeout=_GRACE_S)
