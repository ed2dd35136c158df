"""What the start of a cluster has to do for its clock."""

from kubette.cluster.progress import Progress
from kubette.machines import layout, spec


def renew_certificates(cluster_dir: layout.Layout, cluster: spec.Cluster, progress: Progress) -> None:
    """Renew the certificates that have expired. Call this before the machines boot."""
    from kubette.cluster.clock import certificates

    if count := certificates.renew(cluster_dir, cluster):
        progress.say(f"Renewed {count} certificates that had expired.")
