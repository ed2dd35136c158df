"""Gives each machine of a cluster before format 6 the images that were loaded into that cluster.

A machine that lacked such an image, because it was added later or had removed it, used to get it from the image store
when its pull failed. Today the pull fails, so the machine must have the image beforehand.
"""

import copy
from pathlib import Path

from kubette.machines import layout
from kubette.machines.supervision import image_users
from kubette.oci import errors, index, store

Held = dict[str, dict[str, list[str]]]  # by machine ID, the names of each image


def on_all_machines(image_store: Path, held: Held) -> Held:
    """Return `held` with each loaded name on every machine. A machine keeps its own meaning of a name."""
    contents = index.Index(_read(image_store).images, machines=copy.deepcopy(held))
    for name, image_id in contents.loaded_on(held).items():
        for machine, images in held.items():
            if not any(name in names for names in images.values()):
                contents.hold(image_id, [name], machine)
    return contents.machines


def update(cluster_dir: layout.Layout) -> None:
    machines = _read(cluster_dir.image_store).machines
    held = {user.id: machines.get(user.id, {}) for user in image_users.of(cluster_dir) if user.id}
    wanted = on_all_machines(cluster_dir.image_store, held)
    if wanted != held:
        with store.Store(cluster_dir.image_store).editing() as contents:
            contents.machines.update(wanted)


def _read(image_store: Path) -> index.Index:
    try:
        return index.read(image_store)
    except errors.ImageError:  # The cluster must open all the same. Its first pull reports the damage.
        return index.Index()
