"""Looks at a running cluster from the host, through its supervisor and /proc."""

from pathlib import Path

from kubette.machines import client, layout
from kubette.machines.statuses import SupervisorStatus


def status(cluster_dir: layout.Layout) -> SupervisorStatus:
    with client.Control(cluster_dir) as control:
        return control.status()


def running_machines(cluster_dir: layout.Layout) -> dict[str, int]:
    """Return the PID 1 of each running machine."""
    with client.Control(cluster_dir) as control:
        return control.init_pids()


def read_text(path: str) -> str:
    """Return a file's text, or nothing if it cannot be read. A process or a machine may end at any time."""
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
