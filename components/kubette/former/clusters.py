"""Retired code that managed clusters and their machines."""

from pathlib import Path
from typing import Any

from pyroute2 import IPRoute

from kubette.cluster.access.kubeconfig_file import SECTIONS, locked, read, without, write
from kubette.cluster.clock.certificates import certificates, cluster_now
from kubette.machines import layout, spec
from kubette.machines.disk.real_node import copy_plugins


def remove_context(path: Path, context: str) -> None:
    """Remove the entries of this name, whoever wrote them. kubette itself uses `remove_cluster`."""
    if not path.exists():
        return
    with locked(path):
        current = read(path)
        changed = without(current, context)
        if any(len(changed[s]) != len(current.get(s) or []) for s in SECTIONS):
            write(path, changed)


ANY_ADDRESS = "0.0.0.0"


def has_ended(cluster_dir: layout.Layout, path: Path) -> bool:
    """Return whether a certificate in this file has expired by the cluster's clock."""
    return any(each.not_valid_after_utc < cluster_now(cluster_dir) for each in certificates({path: path.read_bytes()}))


def unfinished(cluster: spec.Cluster) -> list[spec.Machine]:
    """Return the machines whose addition was interrupted."""
    return list(cluster.unjoined)


def install_plugins(root: Path, is_complete: bool = False) -> None:
    copy_plugins(root / "opt/cni/bin", is_complete)


SERVICE_ADDRESS = "10.96.0.1"


DNS_ADDRESS = "10.96.0.10"


RUNTIMES = ("embedded", "containerd")


def open_netlink() -> Any:
    """Return pyroute2's client for the current network namespace."""

    return IPRoute()


def set_power(balancer: Any, on: set[str]) -> None:
    """Count the control planes that are not `on` as down. The balancer itself goes only by its health checks."""
    for backend in balancer.backends:
        while backend.is_up and backend.machine.name not in on:
            balancer.note(backend, is_well=False)


MOUNT_TABLE = Path("/proc/self/mountinfo")


has_power = property(lambda backend: backend.is_up)  # The balancer learns of a power cut only by its health checks.
