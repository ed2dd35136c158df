"""Looks at a running cluster from the host, through its supervisor and /proc."""

from pathlib import Path
from typing import Any

from kubette.machines import client, layout


def status(cluster_dir: layout.Layout) -> dict[str, Any]:
    with client.Control(cluster_dir) as control:
        return control.status()


def running_machines(cluster_dir: layout.Layout) -> dict[str, int]:
    """Return the PID 1 of each running machine."""
    return {each["name"]: each["pid"] for each in status(cluster_dir)["machines"] if each["state"] == "running"}


def read_text(path: str) -> str:
    """Return a file's text, or nothing if it cannot be read. A process or a machine may end at any time."""
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
