"""Reads the host's image stores through read-only mounts, and changes them by requests to the supervisor."""

from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from kubette.component_base import logs
from kubette.oci import errors, index, layers, store_client, store_protocol
from kubette.oci.credentials import Credentials
from kubette.oci.reference import Reference
from kubette.oci.store_protocol import Outcome
from kubette.runtime.image import node_trust
from kubette.runtime.image.registries import Registries
from kubette.stdx import derived, id_maps

log = logs.logger(__name__)

PATIENCE_S = 30.0  # for a name lookup and a connection together
SECOND_PATIENCE_S = 90.0  # for an image that has failed for lack of time, on a network that may only be slow


class HostStore:
    """The host's image store. Outside a kubette machine it is empty, and no registry can be reached."""

    def __init__(
        self,
        root: Path = Path(store_protocol.STORE),
        socket: str = store_protocol.SOCKET,
        registries: Registries | None = None,
        private_root: Path = Path(store_protocol.PRIVATE_STORE),
    ) -> None:
        self._root = root
        self._private_root = private_root
        self._private: dict[str, index.Image] = {}
        self._registries = registries or Registries()
        self._socket = socket
        self._machine = _text(store_protocol.MACHINE_ID).strip()
        self._version: object = None
        self._images: list[tuple[index.Image, list[str]]] = []
        self._authorities: list[str] | None = None
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        self._authorities = None

    def images(self) -> list[tuple[index.Image, list[str]]]:
        """Return this machine's images with their names. The same list is returned until something changes."""
        try:
            status = (self._root / index.FILE).stat()
            version = (status.st_ino, status.st_mtime_ns, status.st_size)
        except OSError:
            version = None
        if version != self._version:
            self._version = version
            self._images = []
            try:
                contents = index.read(self._root)
                owners = id_maps.fingerprint()
                private = index.read(self._private_root).images.values()
                self._private = {one.id: one for one in private if index.is_usable(self._private_root, one, owners)}
                for image_id, names in contents.machines.get(self._machine, {}).items():
                    image = self._private.get(image_id, contents.images[image_id])
                    if image_id in self._private or index.is_usable(self._root, image, owners):
                        self._images.append((image, names))
            except errors.ImageError as error:  # the cluster's own images do not depend on it
                log.error("Image store was not read", err=error)
        return self._images

    def layers(self, image: index.Image) -> list[str]:
        root = self._private_root if image.id in self._private else self._root
        return [str(index.layer_path(root, name)) for name in image.layers]

    def usage(self) -> tuple[int, int]:
        """Return the bytes and inodes of this machine's images. A shared layer counts once."""
        distinct = {layer for image, _ in self.images() for layer in self.layers(image)}
        found = [layers.describe(layer) for layer in distinct]
        return sum(one.bytes for one in found), sum(one.inodes for one in found)

    async def pull(self, image: Reference, credentials: Credentials, insisting: bool) -> Outcome:
        """Pull an image for this machine. Raises ImageError."""
        patience_s = SECOND_PATIENCE_S if insisting else PATIENCE_S
        return Outcome(**await self._ask(method="pull", **self._access(image, credentials), patience_s=patience_s))

    def _access(self, image: Reference, credentials: Credentials) -> dict[str, object]:
        """Return the fields of a request that say how this machine reaches an image's registry."""
        if self._authorities is None:  # containerd reads them only once too, so a new CA needs its restart.
            self._authorities = node_trust.authorities()
        lines = [line.partition("#")[0].split() for line in _text("/etc/hosts").splitlines()]
        return {
            "image": str(image),
            "credentials": asdict(credentials),
            "hosts": [asdict(host) for host in self._registries.hosts_of(image.registry)],
            "authorities": self._authorities,
            "logins": {name: asdict(login) for name, login in self._registries.logins.items()},
            "names": {name: words[0] for words in reversed(lines) for name in words[1:]},
        }

    async def remove(self, image_id: str) -> None:
        await self._ask(method="remove", image_id=image_id)

    async def load(self, descriptor: int, digest_repository: str = "") -> list[str]:
        """Give this machine the images of an open archive, and return their names.

        With `digest_repository`, each image is also named by its digest in that repository.
        """
        response = await self._ask(method="load", descriptor=descriptor, digest_repository=digest_repository)
        return list(response["names"])

    async def rename(self, image_id: str, added: Sequence[str] = (), removed: Sequence[str] = ()) -> None:
        await self._ask(method="rename", image_id=image_id, added=added, removed=removed)

    async def _ask(self, **request: Any) -> Any:
        try:
            return await store_client.ask({**request, "machine": self._machine}, self._socket)
        finally:
            self._version = object()  # two changes within one tick of the file system's clock may look alike


def _text(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
