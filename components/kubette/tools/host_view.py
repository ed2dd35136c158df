"""Looks at a running cluster from the host, through its supervisor and /proc."""

from pathlib import Path

from kubette.machines import client, layout, spec
from kubette.machines.disk.outside_view import Disk
from kubette.machines.statuses import SupervisorStatus


def status(cluster_dir: layout.Layout) -> SupervisorStatus:
    with client.Control(cluster_dir) as control:
        return control.status()


def running_machines(cluster_dir: layout.Layout) -> dict[str, int]:
    """Return the PID 1 of each running machine."""
    with client.Control(cluster_dir) as control:
        return control.init_pids()


def disk(cluster_dir: layout.Layout, machine: str) -> Disk:
    """Return a machine's files. While it is on, they include those of the disks that it has mounted itself."""
    for each in status(cluster_dir)["machines"] if cluster_dir.is_running() else ():
        if each["name"] == machine and each["state"] in ("running", "paused"):
            return Disk(Path(f"/proc/{each['pid']}/root"))
    return stored_disk(cluster_dir, cluster_dir.load(), machine)


def stored_disk(cluster_dir: layout.Layout, cluster: spec.Cluster, machine: str) -> Disk:
    """Return a machine's own disk with the host's directories that it mounts. Their paths outlast a reboot."""
    return Disk(cluster_dir.machine_root(machine), (*cluster.mounts, *cluster.machine(machine).mounts))


def read_text(path: str) -> str:
    """Return a file's text, or nothing if it cannot be read. A process or a machine may end at any time."""
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
