"""Remembers the restored snapshots that were not known to be this cluster's, for later restores and for the doctor.

The file is on the machines of etcd's members, so that forks and checkpoints keep it together with the data.
"""

import dataclasses
import json

from kubette.machines import layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.stdx import files
from kubette.tools.snapshots.origin import HISTORY, Origin, Restored


def read(cluster_dir: layout.Layout, cluster: spec.Cluster) -> list[Restored]:
    """Return the records of the first machine that has any. A damaged file counts as none."""
    for machine in cluster.etcd_members:
        text = Disk(cluster_dir.machine_root(machine.name)).text(HISTORY)
        try:
            return [Restored(**{**fields, "origin": Origin(fields["origin"])}) for fields in json.loads(text)]
        except (ValueError, TypeError, KeyError):
            continue
    return []


def add(cluster_dir: layout.Layout, cluster: spec.Cluster, latest: Restored) -> None:
    """Record a restore. One of the cluster's own snapshots only ends the earlier ones. This is safe to repeat."""
    earlier = read(cluster_dir, cluster)
    records = [dataclasses.replace(each, is_latest=False) for each in earlier if each.uid != latest.uid]
    if latest.origin is not Origin.OWN:
        # If the same data is restored twice in a row, the way back is still the directory from before the first time.
        first = next((each for each in earlier if each.uid == latest.uid and each.is_latest), latest)
        records.append(dataclasses.replace(latest, previous=first.previous))
    if records == earlier:
        return
    content = json.dumps([dataclasses.asdict(each) for each in records])
    for machine in cluster.etcd_members:
        path = Disk(cluster_dir.machine_root(machine.name)).path(HISTORY)
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path, content, durable=True)
