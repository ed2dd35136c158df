"""The images that one cluster may use: those of the shared store, and its own private ones.

An image is *private* if its registry refuses it to a client without credentials. Every machine of every cluster can
read the shared store, so the layers and the configuration of such an image go into a second store, in the directory of
the cluster that has pulled it. The shared index gets only an *outline*, which lets it record the image's names and
machines like those of any other.
"""

from collections.abc import Sequence
from pathlib import Path

from kubette.oci import index, manifests
from kubette.oci.store import Source, Store


class ClusterStore(Store):
    """The shared store as the cluster with these machine IDs sees it."""

    def __init__(self, root: Path, private_root: Path, machines: Sequence[str]) -> None:
        super().__init__(root)
        self.private = Store(private_root)
        self._machines = machines

    def find(self, name_or_id: str) -> index.Image | None:
        contents = index.read(self.root)
        image_id = contents.names.get(name_or_id, name_or_id)
        if own := self.private.find(image_id):
            return own
        # Earlier releases have put private images into the shared store.
        is_held = any(image_id in contents.machines.get(machine, {}) for machine in self._machines)
        return super().find(image_id) if is_held or not contents.needs_login(name_or_id, image_id) else None

    def find_pulled(self, name: str, login: str) -> index.Image | None:
        """Return the image that a registry has served under this name. A private one needs the same login again."""
        image = self.find(name)
        if image is None or self.private.find(image.id) is None:
            return image
        return image if login in index.read(self.private.root).logins.get(image.id, ()) else None

    def unpack_private(self, configuration: manifests.Configuration, sources: Sequence[Source]) -> index.Image:
        with self.private.adding():
            image = self.private.unpack(configuration, sources)
            with self.private.editing() as contents:
                contents.add(image, [], [])
        return image

    def record(self, image: index.Image, names: list[str], by_digest: str, machine: str, login: str) -> None:
        """Give a machine an image that a registry has served under these names, to the login with this fingerprint."""
        is_private = self.private.find(image.id) is not None
        if is_private:
            with self.private.editing() as contents:
                contents.logins[image.id] = sorted({login, *contents.logins.get(image.id, ())})
        with self.editing() as contents:
            listed = contents.images.get(image.id, _outline(image)) if is_private else image
            contents.add(listed, names, [machine])
            if is_private and by_digest not in contents.had_login:
                contents.had_login.append(by_digest)

    def sync(self) -> None:
        super().sync()
        self.private.sync()

    def sweep(self) -> int:
        return super().sweep() + self.private.sweep()


def _outline(image: index.Image) -> index.Image:
    """Return an entry with only the image's ID. It has no owners, so it is never usable."""
    blank = manifests.Configuration(image.id, [], [], [], [], [], "", "", "")
    return index.Image(blank, layers=[], size=0, owners="", directories={}, notes=[])
