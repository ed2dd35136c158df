"""Finds the images that were loaded into the cluster, and saves them in archives for `ctr images import`.

Our store keeps only unpacked layers, and the settings with which a container runs. So an image that is packed again
has the same names, files and settings, but another digest. The real containerd exports its images itself.
"""

import hashlib
import json
import os
import posixpath
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import BinaryIO

from kubette.cluster.access import on_machines
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import layout, spec
from kubette.machines.supervision import image_users
from kubette.oci import index, layers, manifests, store, streams
from kubette.stdx import tar
from kubette.tools import host_view
from kubette.tools.export import tar_stream, transfer
from kubette.tools.export.instructions import IMAGES

_CTR_IMAGES = ("ctr", "--namespace=k8s.io", "images")
_CTR_TIMEOUT_S = 60.0


def loaded(cluster_dir: layout.Layout, cluster: spec.Cluster) -> list[str]:
    """Return the tags of the images that came from an archive, and not from a registry."""
    return sorted(_in_containerd(cluster_dir, cluster) if cluster.has_containerd else _in_store(cluster_dir, cluster))


def save(cluster_dir: layout.Layout, cluster: spec.Cluster, export: Path, progress: Progress) -> list[str]:
    """Write the archives, and return notes for the user. The caller must be root in the cluster's user namespace."""
    platform = manifests.platform_of(os.uname().machine)
    notes = [f"The exported images are for {platform}. Servers with other processors need other builds."]
    with progress.phase("Packing the loaded images"):
        if cluster.has_containerd:
            _save_from_containerd(_in_containerd(cluster_dir, cluster), export, progress)
            return notes
        kept = store.Store(layout.image_store())
        with kept.adding():
            images = _in_store(cluster_dir, cluster)
            _save_from_store(kept, images, platform, export, progress)
    for name, image in images.items():
        notes += [f"The image {name} was changed when it was loaded: {note}." for note in image.notes]
    return notes


def _in_store(cluster_dir: layout.Layout, cluster: spec.Cluster) -> dict[str, index.Image]:
    contents = index.read(layout.image_store())
    machines = [image_users.id_of(cluster_dir, machine.name) for machine in cluster.nodes]
    loaded_names = contents.loaded_on(machines)
    return {name: contents.images[image_id] for name, image_id in loaded_names.items() if "@" not in name}


def _save_from_store(
    kept: store.Store, images: Mapping[str, index.Image], platform: str, export: Path, progress: Progress
) -> None:
    """Write one archive in the format of `docker save`. A layer that several images share is in it once."""
    directories: dict[str, str] = {}
    for name, image in images.items():
        if kept.find(image.id) is None:
            raise CommandError(f"the files of the image {name} are incomplete; load it again")
        directories |= {layer: str(index.layer_path(kept.root, layer)) for layer in image.layers}
    size = sum(layers.describe(directory).bytes for directory in directories.values())
    transfer.check_room(export, size)
    packing = transfer.Transfer(progress, export, size)
    with transfer.new_archive(export / IMAGES / "loaded.tar") as file:
        digests = {layer: _add_layer(file, layer, directory, packing) for layer, directory in directories.items()}
        listing = []
        for number, (name, image) in enumerate(images.items()):
            diff_ids = [digests[layer] for layer in image.layers]
            _add_json(file, f"{number}.json", _configuration(image.configuration, diff_ids, platform))
            listing.append({"Config": f"{number}.json", "RepoTags": [name], "Layers": image.layers})
        _add_json(file, "manifest.json", listing)
        file.write(tar.END)


def _add_layer(file: BinaryIO, name: str, directory: str, packing: transfer.Transfer) -> str:
    """Append a layer, and return its digest."""
    header_position = file.tell()
    file.write(tar_stream.plain_header(name, 0))
    start = file.tell()
    digest = hashlib.sha256()
    for piece in _layer(directory):
        digest.update(piece)
        packing.write(file, [piece])
    size = file.tell() - start
    file.seek(header_position)
    file.write(tar_stream.plain_header(name, size))
    file.seek(0, os.SEEK_END)
    return f"sha256:{digest.hexdigest()}"


def _layer(directory: str) -> Iterator[bytes]:
    """Yield a layer's archive. This is the reverse of `oci.unpack`."""
    description = layers.describe(directory)
    marks = {path: [".wh..wh..opq"] for path in description.opaque}
    for parent, _, name in (path.rpartition("/") for path in description.whiteouts):
        marks.setdefault(parent, []).append(f".wh.{name}")
    # An implied directory must keep the owner and the mode that a lower layer gives it.
    skipped = {"", *description.implied, *description.whiteouts}
    packer = tar_stream.Packer(keeps_holes=False)
    root = f"{directory}/fs"
    for path in tar_stream.walk(root):
        name = path.lstrip("/")
        if path not in skipped:
            yield from packer.entry(root + path, name)
        for mark in marks.get(path, ()):
            yield tar_stream.plain_header(posixpath.join(name, mark), 0)
    yield tar.END


def _configuration(old: manifests.Configuration, diff_ids: Sequence[str], platform: str) -> dict[str, object]:
    settings = {
        "Entrypoint": old.entrypoint,
        "Cmd": old.command,
        "Env": old.env,
        "Volumes": {path: {} for path in old.volumes},
        "User": old.user,
        "WorkingDir": old.working_dir,
        "StopSignal": old.stop_signal,
    }
    return {
        "os": "linux",
        "architecture": platform.removeprefix("linux/"),
        "config": {key: value for key, value in settings.items() if value},
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
    }


def _add_json(file: BinaryIO, name: str, document: object) -> None:
    content = json.dumps(document).encode()
    file.write(tar_stream.plain_header(name, len(content)) + content + tar.padding(len(content)))


def _in_containerd(cluster_dir: layout.Layout, cluster: spec.Cluster) -> dict[str, int]:
    """Return each loaded tag with the PID 1 of a machine that has it. A broken node does not stop the export."""
    running = host_view.running_machines(cluster_dir)
    images: dict[str, int] = {}
    for name in (machine.name for machine in cluster.nodes if machine.name in running):
        done = on_machines.run(running[name], [*_CTR_IMAGES, "list"], _CTR_TIMEOUT_S)
        images |= dict.fromkeys(_never_pulled(done.output), running[name])
    return images


def _never_pulled(table: str) -> Iterator[str]:
    """Yield the loaded tags of ctr's table. Only a pull also names an image by its repository and its digest."""
    rows = [line.split() for line in table.splitlines()]
    digests = {row[0]: row[2] for row in rows if len(row) > 2 and row[2].startswith("sha256:")}
    for name, digest in digests.items():
        was_pulled = f"{name.rpartition(':')[0]}@{digest}" in digests
        if "@" not in name and not name.startswith("sha256:") and not was_pulled:
            yield name


def _save_from_containerd(images: Mapping[str, int], export: Path, progress: Progress) -> None:
    packing = transfer.Transfer(progress, export, 0)
    for number, pid in enumerate(set(images.values()), 1):
        names = [name for name, holder in images.items() if holder == pid]
        reading, writing = os.pipe()
        started = on_machines.start(pid, [*_CTR_IMAGES, "export", "-", *names], stdout=writing)
        os.close(writing)
        try:
            with open(reading, "rb") as pipe, transfer.new_archive(export / IMAGES / f"loaded-{number}.tar") as file:
                packing.write(file, streams.of_file(pipe))
        finally:
            done = on_machines.finish(started, _CTR_TIMEOUT_S)
        if done.code:
            raise CommandError(done.output.strip() or "ctr was killed")
