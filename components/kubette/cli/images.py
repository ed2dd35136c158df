"""`kubette images [--prune]`: the store that all clusters share, and their private images."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from kubette.cli import common_flags
from kubette.cluster.access import store_access
from kubette.component_base.cli import option
from kubette.component_base.cli.flags import FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.machines import confinement, layout
from kubette.machines.supervision import image_users
from kubette.oci import index, layers, store
from kubette.stdx.tables import table
from kubette.stdx.terminal import print_out


class Options(BaseOptions):
    prune: bool = option.boolean(False, "Remove every image that no container of any cluster uses.")


def flags() -> FlagSet:
    description = "List the images that were pulled or loaded. All clusters share those that need no login."
    return common_flags.flag_set("images", description, options=Options)


def run(options: Options) -> int:
    if options.prune:
        confinement.refuse("prune the images of all clusters")
        for cluster_dir in layout.clusters():
            cluster_dir.check_format()  # We cannot tell which images the cluster of a newer kubette uses.
    with store_access.entered("prune the image store" if options.prune else "read the image store") as kept:
        if not (kept.root / "layers").exists():
            print_out("No images.")
        elif options.prune:
            _prune(kept)
        else:
            _show(kept.root)
    return 0


def _show(root: Path) -> None:
    contents = index.read(root)
    users = image_users.everywhere(layout.home())
    private = _private_images()
    rows = []
    for listed in contents.images.values():
        place, image = private.get(listed.id, (root, listed))
        if not image.owners:  # It was a private image of a cluster that is gone.
            continue
        clusters = ",".join(sorted({user.cluster for user in users if image.id in user.in_use}))
        cells = (
            image.id.partition(":")[2][:13],
            _size(_bytes(place, image.layers)),
            "private" if place != root else "loaded" if image.loaded else "pulled",
            clusters or "-",
        )
        rows += [(name, *cells) for name in _shown(contents, image.id)]
    print_out(table([("IMAGE", "IMAGE ID", "SIZE", "SOURCE", "USED BY"), *sorted(rows)]) if rows else "No images.")
    if present := [layer.name for layer in root.glob("layers/*")]:
        print_out(f"{_size(_bytes(root, present))} in {root}; a layer is kept once.")


def _private_images() -> dict[str, tuple[Path, index.Image]]:
    """Return each private image with a store that has it, by its ID."""
    found = {}
    for cluster_dir in layout.clusters():
        for image in index.read(cluster_dir.private_images).images.values():
            found[image.id] = (cluster_dir.private_images, image)
    return found


def _prune_private(cluster_dir: layout.Layout, users: Sequence[image_users.User]) -> int:
    """Remove a cluster's unused private images, and return the bytes that this has freed."""
    if not index.read(cluster_dir.private_images).images:
        return 0
    kept = store.Store(cluster_dir.private_images)
    with kept.editing() as contents:
        for image_id in list(contents.images):
            if not any(image_id in user.in_use for user in users if user.cluster == cluster_dir.root.name):
                contents.remove(image_id)
    return kept.sweep()


def _prune(kept: store.Store) -> None:
    removed = []
    with kept.editing() as contents:
        users = image_users.everywhere(layout.home())
        for image_id in contents.images.keys() - {image_id for user in users for image_id in user.in_use}:
            removed += _shown(contents, image_id)
            contents.remove(image_id)
        contents.machines = {user.id: contents.machines[user.id] for user in users if user.id in contents.machines}
    freed = kept.sweep() + sum(_prune_private(cluster_dir, users) for cluster_dir in layout.clusters())
    print_out(*(f"Deleted: {name}" for name in sorted(removed)), f"Total reclaimed space: {_size(freed)}")


def _shown(contents: index.Index, image_id: str) -> list[str]:
    names = contents.names_of(image_id)
    return (
        [name for name in names if "@" not in name]
        or sorted({f"{name.partition('@')[0]}:<none>" for name in names})
        or ["<none>"]
    )


def _bytes(root: Path, names: Iterable[str]) -> int:
    folders = {index.layer_path(root, name) for name in names}
    return sum(layers.describe(str(folder)).bytes for folder in folders if index.is_whole(folder))


def _size(count: float) -> str:
    """Format a size as Docker does, with three digits and decimal units."""
    for unit in ("B", "kB", "MB", "GB"):
        if count < 999.5:
            return f"{count:.3g}{unit}"
        count /= 1000
    return f"{count:.3g}TB"
