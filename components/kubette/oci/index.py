"""Lists the store's images, their names and the machines that have them, in one file that is replaced whole."""

import json
import os
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path

from kubette.oci import manifests
from kubette.oci.errors import ImageError
from kubette.stdx import files
from kubette.stdx.boot_id import of_host as host_boot_id

FILE = "index.json"
_FORMAT = 2  # The first format has no number, and has loaded names among its `names`.
# This file stays in a layer's directory until the layer is synced to disk. It holds the ID of the boot that wrote it.
UNSYNCED = "unsynced"


@dataclass(slots=True)
class Image:
    configuration: manifests.Configuration
    layers: list[str]  # names of directories, the lowest first
    size: int  # as it was packed
    owners: str  # `id_maps.fingerprint` of the process that unpacked it
    directories: dict[str, list[int]]  # `Stack.covered_directories`
    notes: list[str]
    loaded: bool = False  # from an archive: it cannot be fetched again

    @property
    def id(self) -> str:
        return self.configuration.id


@dataclass(slots=True)
class Index:
    """The store's index. Names are full references with a tag or a digest, and machines are keyed by machine ID."""

    images: dict[str, Image] = field(default_factory=dict)
    names: dict[str, str] = field(default_factory=dict)  # what each name meant at its last pull
    # a machine's images, with the names they have there
    machines: dict[str, dict[str, list[str]]] = field(default_factory=dict)
    # the names by digest that their registry serves only with a login
    had_login: list[str] = field(default_factory=list)
    # in a store of private images, the fingerprints of the logins that have pulled each image
    logins: dict[str, list[str]] = field(default_factory=dict)

    def add(self, image: Image, names: list[str], machines: list[str]) -> None:
        """Add an image. A name of another image moves to this one, and the other image stays, maybe without a name."""
        image.loaded |= self.images.get(image.id, image).loaded
        self.images[image.id] = image
        self.names.update(dict.fromkeys(names, image.id))
        for machine in machines:
            self.hold(image.id, names, machine)

    def hold(self, image_id: str, names: list[str], machine: str) -> None:
        """Give one machine an image under these names, which mean nothing to other machines."""
        self.drop_names(names, machine)
        self.machines.setdefault(machine, {}).setdefault(image_id, []).extend(names)

    def drop_names(self, names: list[str], machine: str) -> None:
        held = self.machines.get(machine, {})
        for image_id, known in held.items():
            held[image_id] = [name for name in known if name not in names]

    def remove(self, image_id: str) -> None:
        self.images.pop(image_id, None)
        self.logins.pop(image_id, None)
        for held in self.machines.values():
            held.pop(image_id, None)
        self.names = {name: meant for name, meant in self.names.items() if meant != image_id}
        self.had_login = [name for name in self.had_login if name in self.names]

    def loaded_on(self, machines: Iterable[str]) -> dict[str, str]:
        """Return the loaded image that each name means on these machines. If they disagree, the first one counts."""
        found: dict[str, str] = {}
        for machine in machines:
            for image_id, names in self.machines.get(machine, {}).items():
                if image_id in self.images and self.images[image_id].loaded:
                    found = dict.fromkeys(names, image_id) | found
        return found

    def needs_login(self, name: str, image_id: str) -> bool:
        """Return whether the repository of a name with a tag or a digest has wanted a login for this image."""
        repository = name.rpartition("@" if "@" in name else ":")[0]
        return any(each.startswith(f"{repository}@") and self.names.get(each) == image_id for each in self.had_login)

    def names_of(self, image_id: str) -> list[str]:
        """Return the names that an image has in its registries or on any machine."""
        found = [name for name, meant in self.names.items() if meant == image_id]
        for held in self.machines.values():
            found += held.get(image_id, ())
        return list(dict.fromkeys(found))


def read(store: Path) -> Index:
    try:
        found = json.loads((store / FILE).read_text())
        images = {
            key: Image(**{**one, "configuration": manifests.Configuration(**one["configuration"])})
            for key, one in found["images"].items()
        }
        names = found["names"]
        if "format" not in found:
            names = {name: meant for name, meant in names.items() if meant in images and not images[meant].loaded}
        return Index(images, names, found["machines"], found.get("had_login", []), found.get("logins", {}))
    except FileNotFoundError:
        return Index()
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ImageError(f"cannot read {store / FILE}: {error}; without this file the store begins anew") from error


def write(store: Path, index: Index) -> None:
    files.write_atomic(store / FILE, json.dumps({"format": _FORMAT, **asdict(index)}), durable=True)


def layer_path(store: Path, name: str) -> Path:
    return store / "layers" / name


def boot_id() -> str:
    """Return the host's boot ID, because the store is on the host's disk even when a machine reads it."""
    return f"{host_boot_id()}\n"


def is_whole(layer: Path) -> bool:
    """Return whether a layer exists, and no power cut happened before it was synced to disk."""
    try:
        return (layer / UNSYNCED).read_text() == boot_id()
    except FileNotFoundError:
        return os.path.exists(layer / "layer.json")


def is_usable(store: Path, image: Image, owners: str) -> bool:
    return image.owners == owners and all(is_whole(layer_path(store, name)) for name in image.layers)
