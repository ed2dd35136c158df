"""Restores the machines' /tmp from an automatic checkpoint that is not packed. The machines unpack its archives."""

from kubette.cluster.access import on_machines
from kubette.cluster.progress import Progress
from kubette.machines import client, layout
from kubette.tools.checkpoints import storage

TIMEOUT_S = 120.0
_UNPACK = ("tar", "-C", "/tmp", "--skip-old-files", "-xf", "-")


def restore(cluster_dir: layout.Layout, stored: storage.Stored, progress: Progress) -> None:
    if not stored.automatic_mark.exists():
        return
    for name, pid in running(cluster_dir).items():
        if not stored.tmp_archive(name).exists():
            continue
        with stored.tmp_archive(name).open("rb") as archive:
            done = on_machines.finish(on_machines.start(pid, _UNPACK, stdin=archive.fileno()), TIMEOUT_S)
        if done.code:
            progress.warn(f"cannot restore /tmp of {name}: {done.output.strip()}")


def running(cluster_dir: layout.Layout) -> dict[str, int]:
    if not cluster_dir.is_running():
        return {}
    with client.Control(cluster_dir) as control:
        return control.init_pids("running")
