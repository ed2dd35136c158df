"""`kubette export --data`: saves the volumes and the images in a child process that may read the pods' files."""

import dataclasses
import json
import os
from pathlib import Path

from kubette.apimachinery import meta
from kubette.client import resources
from kubette.cluster import child_process, cluster_copy
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import client, layout
from kubette.stdx import id_maps
from kubette.tools.export import image_archives, source, volume_archives
from kubette.tools.export.facts import Facts
from kubette.tools.snapshots import plan, shell

_ONE_OWNER = (
    "This cluster has only one user ID, so all files of the volumes belong to root. "
    "On the new servers, give them to the users of their pods with chown."
)


def save(
    cluster_dir: layout.Layout, facts: Facts, identity: str, export: Path, progress: Progress
) -> tuple[Facts, list[str]]:
    """Add the archives to an export that has its snapshot. Return the facts with what is carried, and notes."""
    # The steps replace the snapshot's volumes with those of the facts, so both must be the same.
    if _volumes(facts) != _volumes(source.read(cluster_dir)[0]):
        raise CommandError("cannot export the data: a PersistentVolume has changed during the snapshot; try again")
    work = cluster_dir.machine_root(facts.cluster.machines[0].name) / plan.folder(identity).lstrip("/")
    parent = os.getpid()

    def be_packer() -> str:
        with client.Control(cluster_dir) as control:
            cluster_copy.become_owner(control)
            child_process.follow(parent)
            holders = volume_archives.save(facts, control, work, export, progress)
        notes = [_ONE_OWNER] if holders and not id_maps.is_mapped(1) else []
        if facts.loaded_images:
            notes += image_archives.save(cluster_dir, facts.cluster, export, progress)
        return json.dumps([holders, notes])

    try:
        holders, notes = json.loads(child_process.call(be_packer, cluster_copy.cause_of))
    except CommandError as error:
        raise CommandError(f"cannot export the data: {error}") from None
    shell.remove_work(cluster_dir, identity)
    return dataclasses.replace(facts, has_data=True, carried_volumes=holders), notes


def _volumes(facts: Facts) -> dict[str, object]:
    return {meta.uid(volume): volume["spec"] for volume in facts.all(resources.PERSISTENTVOLUMES)}
