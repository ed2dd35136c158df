"""The administrator's kubeconfig of a cluster, for use on the host."""

from pathlib import Path

from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx.clock_setting import UNSET


def of_cluster(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Path:
    """Return the host's kubeconfig, refreshed if it has expired or the user ran kubeadm. Raises CommandError."""
    if (cluster.by_hand or _is_outdated(cluster_dir)) and (
        cluster_dir.machine_root(cluster.control_planes[0].name) / cluster.admin_kubeconfig
    ).exists():
        kubeconfig_file.of_cluster(cluster_dir, cluster)
    if not cluster_dir.kubeconfig.exists():
        why = f"type kubeadm init on {cluster.control_planes[0].name}" if cluster.by_hand else "it was never up"
        if cluster.is_bare:
            why = f"put the admin's at /{cluster.admin_kubeconfig} on {cluster.control_planes[0].name}"
        raise CommandError(f'cluster "{cluster.name}" has no kubeconfig yet: {why}')
    return cluster_dir.kubeconfig


def _is_outdated(cluster_dir: layout.Layout) -> bool:
    if clocks.read(cluster_dir) is UNSET or not cluster_dir.kubeconfig.exists():
        return False
    from kubette.cluster.clock import certificates

    return certificates.has_ended(cluster_dir, cluster_dir.kubeconfig)
