"""What the start of a cluster has to do for its clock."""

from kubette.cluster.progress import Progress
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx.clock_setting import UNSET


def renew_certificates(cluster_dir: layout.Layout, cluster: spec.Cluster, progress: Progress) -> None:
    """Renew the certificates that a moved clock has made expire. Call this before the machines boot."""
    if clocks.read(cluster_dir) is UNSET:
        return
    from kubette.cluster.clock import certificates

    if count := certificates.renew(cluster_dir, cluster):
        progress.say(f"Renewed {count} certificates that had expired by the cluster's clock.")
