"""Saves a snapshot of etcd on the host, and verifies it by restoring it into a scratch member."""

import os
from pathlib import Path

from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.snapshots import plan, shell


def folder(cluster_dir: layout.Layout) -> Path:
    """Where backups without a name are."""
    return cluster_dir.root / "backups"


def save(cluster_dir: layout.Layout, file: str | None, progress: Progress) -> str:
    """Save a snapshot to `file`, or among the cluster's files. Return a line that describes it."""
    machines = shell.Machines(cluster_dir)
    identity = f"backup-{SYSTEM_CLOCK.wall():.0f}-{os.getpid()}"
    target = Path(file).absolute() if file is not None else folder(cluster_dir) / f"{identity.split('-')[1]}.db"
    if target.is_dir():
        raise CommandError(f"cannot save a snapshot as {target}: it is a directory")
    if file is None:
        target.parent.mkdir(mode=0o700, exist_ok=True)
    elif not target.parent.is_dir():
        raise CommandError(f"cannot save a snapshot as {target}: {target.parent} is not a directory")
    members = machines.members()
    chosen = plan.chosen(members, machines.healthy(members))
    work = plan.folder(identity)
    try:
        with progress.phase(f"Saving a snapshot of etcd on {chosen.machine}"):
            machines.carry_out({chosen.machine: plan.save_script(chosen, work)})
            status = machines.status(chosen.machine, work)
            machines.carry_out({chosen.machine: plan.sum_calls(chosen, work, plan.LIVE, status.revision)})
        with progress.phase("Restoring it into a temporary member, and comparing"):
            machines.carry_out({chosen.machine: plan.scratch_script(chosen, work, status.revision)})
            live, scratch = (machines.sum(chosen.machine, work, of) for of in (plan.LIVE, plan.SCRATCH))
            if reason := plan.difference(status, live, scratch):
                raise CommandError(f"the snapshot is not what etcd has: {reason}")
        shell.copy_whole(machines.path(chosen.machine, work) / "snapshot.db", target)
    except OSError as error:
        raise CommandError(f"cannot save a snapshot as {target}: {error.strerror or error}") from error
    finally:
        machines.clean([chosen.machine], work)
    return (
        f"{target}: revision {status.revision}, {live.keys} keys, hash {status.hash:x}, {status.size} bytes; "
        f"verified (hash of the keys {live.hash:x})"
    )
