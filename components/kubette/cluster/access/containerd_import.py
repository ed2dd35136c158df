"""`kubette load` where the machines run containerd, each with a store of its own: `ctr images import` on all of them.

The image is repacked first, because ctr reads fewer formats than we do and cannot rename an image.
"""

import json
import os
import tempfile
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import IO

from kubette.cluster.access import on_machines
from kubette.machines import client, layout
from kubette.machines.disk import real_node, seeding
from kubette.oci import archive, errors, reference
from kubette.stdx import tar

IMPORT_TIMEOUT_S = 3600.0


def _add(file: IO[bytes], name: str, size: int, pieces: Iterable[bytes]) -> None:
    file.write(tar.header(name, size))
    file.writelines(pieces)
    file.write(tar.padding(size))


def _save(file: IO[bytes], packed: archive.Packed, names: list[reference.Reference]) -> None:
    """Write an image in the format of `docker save`."""
    layers = {f"{number}.tar": source for number, source in enumerate(packed.sources)}
    listing = json.dumps(
        [{"Config": "config.json", "RepoTags": [str(name) for name in names], "Layers": list(layers)}]
    ).encode()
    for name, document in (("manifest.json", listing), ("config.json", packed.document)):
        _add(file, name, len(document), [document])
    for name, source in layers.items():
        _add(file, name, source.blob.size, source.open(Path(os.devnull)))
    file.write(tar.END)
    file.flush()


def load(
    cluster_dir: layout.Layout, packed: archive.Packed, names: list[reference.Reference], only: Collection[str] = ()
) -> None:
    """Import the image on the machines named in `only`, or on all. Raises ImageError."""
    with client.Control(cluster_dir) as control:
        machines = [machine for machine in control.status()["machines"] if machine["role"] != "etcd"]
    if only:
        machines = [machine for machine in machines if machine["name"] in only]
    for machine in machines:
        if machine["state"] != "running":
            raise errors.ImageError(
                f'machine "{machine["name"]}" is {machine["state"]}, and containerd takes images only while it runs'
            )
    with tempfile.NamedTemporaryFile(dir=cluster_dir.image_store) as file:  # every machine sees this directory
        _save(file, packed, names)
        seen = f"/{seeding.IMAGE_STORE}/{Path(file.name).name}"
        command = [
            "ctr",
            "--namespace=k8s.io",
            "images",
            "import",
            f"--snapshotter={real_node.snapshotter(cluster_dir.root)}",
            seen,
        ]
        ended = on_machines.run_all(
            {each["name"]: each["pid"] for each in machines}, lambda _: command, IMPORT_TIMEOUT_S
        )
    for name, done in ended.items():
        if done.code:
            raise errors.ImageError(f"on {name}: {done.output.strip()}")
