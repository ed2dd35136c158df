"""Stores a stopped cluster in today's format."""

import contextlib
import json

from kubette.machines import layout, spec
from kubette.machines.errors import OtherBuildError
from kubette.machines.formats import documents
from kubette.stdx import files


def run(cluster_dir: layout.Layout) -> None:
    """Migrate the cluster if it has an earlier format. The caller holds its lock. Raises ClusterError or OSError."""
    if cluster_dir.stored_format() == spec.FORMAT:
        return
    if cluster_dir.is_running():  # This build migrates a cluster before it boots it.
        raise OtherBuildError(f'cluster "{cluster_dir.root.name}" is run by an earlier kubette; stop it first')
    cluster = cluster_dir.load()
    update_machines(cluster_dir, cluster_dir)
    # A damaged file stays as it is. Its reader reports it, and says what to do.
    with contextlib.suppress(*documents.DAMAGE):
        files.write_atomic(cluster_dir.journal_file, json.dumps(documents.operations(cluster_dir)), durable=True)
        (cluster_dir.root / documents.RESTORE_FILE).unlink(missing_ok=True)
    copy_attempt(cluster_dir, cluster_dir)
    cluster_dir.save(cluster)  # This records the format, so it comes last.


def update_machines(source: layout.Layout, target: layout.Layout) -> None:
    """Bring the machines in `target` up to date. They are those of `source`, or copies of them."""
    stored = source.stored_format()
    if stored < spec.FORMAT:
        from kubette.machines.formats import machine_disks  # Its imports would slow every operation.

        machine_disks.update(target, source.load().as_recorded(), stored)


def copy_attempt(source: layout.Layout, target: layout.Layout) -> None:
    """Give `target` the `lab.json` of `source`, in today's format. That file must stay in step with the disks."""
    try:
        record = documents.attempt(source)
    except documents.DAMAGE:
        files.write_atomic(target.lab_file, source.lab_file.read_bytes(), durable=True)
        return
    if record is None:
        target.lab_file.unlink(missing_ok=True)
    else:
        files.write_atomic(target.lab_file, json.dumps(record) + "\n", durable=True)
