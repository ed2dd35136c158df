"""runtime.v1.ImageService over the machine's images."""

from kubette.cri import api_pb2
from kubette.oci import credentials, errors
from kubette.runtime import config as settings_module
from kubette.runtime.errors import CriError
from kubette.runtime.image import images
from kubette.stdx import clock


class ImageService:
    """Serves CRI's ImageService. The methods are named as in api.proto."""

    def __init__(self, store: images.Images, settings: settings_module.Settings, now: clock.Clock) -> None:
        self._store = store
        self._settings = settings
        self._clock = now

    async def ListImages(self, request: api_pb2.ListImagesRequest) -> api_pb2.ListImagesResponse:
        wanted = request.filter.image.image
        # One image may have several names; it is listed once, with all of them.
        found: dict[str, api_pb2.Image] = {}
        for pulled in self._store:
            if wanted and self._store.find(wanted) != pulled:
                continue
            message = pulled.message()
            if pulled.id in found:
                found[pulled.id].repo_tags.extend(message.repo_tags)
                found[pulled.id].repo_digests.extend(message.repo_digests)
            else:
                found[pulled.id] = message
        return api_pb2.ListImagesResponse(images=found.values())

    async def ImageStatus(self, request: api_pb2.ImageStatusRequest) -> api_pb2.ImageStatusResponse:
        pulled = self._store.find(request.image.image)
        response = api_pb2.ImageStatusResponse(image=pulled.message() if pulled is not None else None)
        if request.verbose and pulled is not None:
            response.info.update(response.image.spec.annotations)
        return response

    async def PullImage(self, request: api_pb2.PullImageRequest) -> api_pb2.PullImageResponse:
        auth = request.auth
        entry = {"username": auth.username, "password": auth.password, "auth": auth.auth}
        try:
            given = credentials.of_entry(
                {**entry, "identitytoken": auth.identity_token, "registrytoken": auth.registry_token}
            )
        except errors.ImageError as error:
            raise CriError("INVALID_ARGUMENT", str(error)) from error
        # containerd returns the image's id; the kubelet shows its digest from ImageStatus.
        return api_pb2.PullImageResponse(image_ref=await self._store.pull(request.image.image, given))

    async def RemoveImage(self, request: api_pb2.RemoveImageRequest) -> api_pb2.RemoveImageResponse:
        await self._store.remove(request.image.image)
        return api_pb2.RemoveImageResponse()

    async def ImageFsInfo(self, request: api_pb2.ImageFsInfoRequest) -> api_pb2.ImageFsInfoResponse:
        # The catalogue's images take no room. Store and machines are in one directory of the host, so on one file
        # system.
        used, inodes = self._store.host.usage()
        usage = api_pb2.FilesystemUsage(
            timestamp=int(self._clock.wall() * 1e9),
            fs_id=api_pb2.FilesystemIdentifier(mountpoint=str(self._settings.root)),
            used_bytes=api_pb2.UInt64Value(value=used),
            inodes_used=api_pb2.UInt64Value(value=inodes),
        )
        return api_pb2.ImageFsInfoResponse(image_filesystems=[usage], container_filesystems=[usage])
