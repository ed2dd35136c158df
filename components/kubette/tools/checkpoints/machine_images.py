"""Records which images the machines have, and restores those of a checkpoint.

Two files list the images, and a runtime rereads them whenever they change.
"""

from collections.abc import Iterable, Mapping
from pathlib import Path

from kubette.machines import layout
from kubette.machines.supervision import image_users
from kubette.oci import index, layers, store, store_protocol
from kubette.stdx import files

Held = dict[str, dict[str, list[str]]]  # by machine ID, the names of each image


def stored(cluster_dir: layout.Layout) -> Held:
    """Return the machines' images in the host's store."""
    machines = index.read(cluster_dir.image_store).machines
    return {user.id: machines.get(user.id, {}) for user in image_users.of(cluster_dir)}


def names(cluster_dir: layout.Layout) -> dict[str, str]:
    """Return the image that each name means in the host's store, where a pull finds it without a registry."""
    return index.read(cluster_dir.image_store).names


def restore_stored(cluster_dir: layout.Layout, wanted: Held, earlier_names: Mapping[str, str]) -> None:
    """Restore which images each machine has. The store keeps all images, because other clusters may use them.

    A name that was loaded into this cluster alone gets back the meaning that it has in `earlier_names`.
    """
    present = stored(cluster_dir)
    if present == wanted:
        return
    with store.Store(cluster_dir.image_store).editing() as contents:
        for machine, held in wanted.items():
            contents.machines[machine] = {image: names for image, names in held.items() if image in contents.images}
        users = {user.id for user in image_users.everywhere(cluster_dir.root.parent)}
        others = [contents.machines.get(user, {}) for user in users - present.keys()]
        for name, image in _named(present.values()) - _named([*wanted.values(), *others]):
            if contents.names.get(name) == image and contents.images[image].loaded:
                _rename(contents, name, earlier_names.get(name))


def _named(machines: Iterable[Mapping[str, list[str]]]) -> set[tuple[str, str]]:
    """Return each name on these machines, with the image that it means there."""
    found: set[tuple[str, str]] = set()
    for held in machines:
        for image, known in held.items():
            found.update((name, image) for name in known)
    return found


def _rename(contents: index.Index, name: str, image: str | None) -> None:
    if image in contents.images:
        contents.names[name] = image
    else:
        del contents.names[name]


def of_catalogue(cluster_dir: layout.Layout, machine: str) -> str:
    """Return the runtime's list of the cluster's own images and the stand-ins that a machine has."""
    try:
        return _catalogue_file(cluster_dir, machine).read_text()
    except FileNotFoundError:
        return "[]"


def restore_catalogue(cluster_dir: layout.Layout, machine: str, wanted: str) -> None:
    if of_catalogue(cluster_dir, machine) != wanted:
        files.write_atomic(_catalogue_file(cluster_dir, machine), wanted)


def _catalogue_file(cluster_dir: layout.Layout, machine: str) -> Path:
    path = f"{store_protocol.RUNTIME_ROOT}/{store_protocol.CATALOGUE_IMAGES}"
    return Path(layers.inside(str(cluster_dir.machine_root(machine)), path))
