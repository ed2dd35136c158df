"""Records which images the machines have, and restores those of a checkpoint.

Two files list the images, and a runtime rereads them whenever they change. A kubelet does the same with its records of
who has pulled them.
"""

from pathlib import Path

from kubette.machines import layout
from kubette.machines.supervision import image_users
from kubette.oci import index, layers, store, store_protocol
from kubette.stdx import files

PULL_RECORDS = "/var/lib/kubelet/image_manager"

Held = dict[str, dict[str, list[str]]]  # by machine ID, the names of each image


def stored(cluster_dir: layout.Layout) -> Held:
    """Return the machines' images in the host's store."""
    machines = index.read(cluster_dir.image_store).machines
    return {user.id: machines.get(user.id, {}) for user in image_users.of(cluster_dir)}


def restore_stored(cluster_dir: layout.Layout, wanted: Held) -> None:
    """Restore which images each machine has. The store keeps all images, because other clusters may use them."""
    if stored(cluster_dir) == wanted:
        return
    with store.Store(cluster_dir.image_store).editing() as contents:
        for machine, held in wanted.items():
            contents.machines[machine] = {image: names for image, names in held.items() if image in contents.images}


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


def pull_records(cluster_dir: layout.Layout, machine: str) -> dict[str, str]:
    """Return the content of each of a kubelet's records, by its file's name."""
    paths = _pull_records_directory(cluster_dir, machine).glob("sha256-*")
    return {path.name: path.read_text(errors="replace") for path in paths if path.is_file() and not path.is_symlink()}


def restore_pull_records(cluster_dir: layout.Layout, machine: str, wanted: dict[str, str]) -> None:
    directory = _pull_records_directory(cluster_dir, machine)
    present = pull_records(cluster_dir, machine)
    for name in present.keys() - wanted.keys():
        (directory / name).unlink(missing_ok=True)
    for name, content in wanted.items() - present.items():
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        files.write_atomic(directory / name, content, 0o600)


def _pull_records_directory(cluster_dir: layout.Layout, machine: str) -> Path:
    return Path(layers.inside(str(cluster_dir.machine_root(machine)), f"{PULL_RECORDS}/pulled"))
