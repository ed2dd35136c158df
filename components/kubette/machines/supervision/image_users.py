"""Finds which images the machines of all clusters use, from the files on their disks (`oci/store_protocol.py`)."""

import os
import stat
import uuid
from dataclasses import dataclass
from pathlib import Path

from kubette.machines import layout
from kubette.oci import layers, store_protocol
from kubette.stdx import files

FILE_BYTES_MAX = 1 << 20
OF_CHECKPOINT = "images"  # This file in a checkpoint lists the IDs of the images that a rollback needs.


@dataclass(frozen=True, slots=True)
class User:
    cluster: str
    id: str
    in_use: frozenset[str]
    no_overlay: str


def of(cluster_dir: layout.Layout) -> list[User]:
    return [
        User(
            cluster_dir.root.name,
            _read(root, store_protocol.MACHINE_ID),
            frozenset(_read(root, f"{store_protocol.RUNTIME_ROOT}/{store_protocol.IN_USE}").split()),
            _read(root, f"{store_protocol.RUNTIME_ROOT}/{store_protocol.NO_OVERLAY}"),
        )
        for root in sorted(cluster_dir.root.glob("machines/*"))
    ]


def id_of(cluster_dir: layout.Layout, machine: str) -> str:
    return _read(cluster_dir.machine_root(machine), store_protocol.MACHINE_ID)


def assign_id(root: Path) -> str:
    """Give the machine with this disk a new ID, and return it."""
    machine_id = uuid.uuid4().hex
    path = Path(layers.inside(str(root), store_protocol.MACHINE_ID))
    path.parent.mkdir(parents=True, exist_ok=True)
    files.write_atomic(path, f"{machine_id}\n", 0o444)
    return machine_id


def everywhere(home: Path) -> list[User]:
    return [user for cluster_dir in layout.clusters(home) for user in (*of(cluster_dir), _checkpoints_of(cluster_dir))]


def _checkpoints_of(cluster_dir: layout.Layout) -> User:
    lists = [_read(checkpoint, f"/{OF_CHECKPOINT}") for checkpoint in cluster_dir.checkpoints.glob("[!.]*")]
    return User(cluster_dir.root.name, "", frozenset(" ".join(lists).split()), "")


def _read(root: Path, name: str) -> str:
    try:
        path = layers.inside(str(root), name)
        if not stat.S_ISREG(os.lstat(path).st_mode):
            return ""
        with open(path, errors="replace") as file:
            return file.read(FILE_BYTES_MAX).strip()
    except OSError:
        return ""
