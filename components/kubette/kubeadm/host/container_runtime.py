"""kubeadm's few calls to the container runtime, through CRI."""

import asyncio
from collections.abc import Sequence

from kubette.component_base import logs
from kubette.kubeadm.configuration.config import ConfigError, Local

_PULL_TIMEOUT_S = 300.0
_STATUS_TIMEOUT_S = 10.0

log = logs.logger(__name__)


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
                return str(error)
            return ""

    return [text for text in await asyncio.gather(*map(failure, wanted)) if text]


async def _is_there(socket: str, image: str) -> bool:
    import grpc

    from kubette.cri import api_pb2 as cri
    from kubette.cri import services

    async with grpc.aio.insecure_channel(socket) as channel:
        service = services.Stub(channel, services.IMAGE_SERVICE)
        try:
            found = await service.ImageStatus(
                cri.ImageStatusRequest(image=cri.ImageSpec(image=image)), timeout=_STATUS_TIMEOUT_S
            )
        except grpc.aio.AioRpcError:
            return False  # The pull will report the error.
        return bool(found.HasField("image"))


async def pull(socket: str, image: str) -> None:
    """Pull an image. Raises ConfigError with the runtime's message."""
    import grpc

    from kubette.cri import api_pb2 as cri
    from kubette.cri import services

    async with grpc.aio.insecure_channel(socket) as channel:
        service = services.Stub(channel, services.IMAGE_SERVICE)
        try:
            await service.PullImage(cri.PullImageRequest(image=cri.ImageSpec(image=image)), timeout=_PULL_TIMEOUT_S)
        except grpc.aio.AioRpcError as error:
            code = error.code().name.title().replace("_", "")
            raise ConfigError(
                f'failed to pull image "{image}": rpc error: code = {code} desc = {error.details()}'
            ) from error
