"""Reads what the doctor must know about a copy."""

import json
import os

from kubette.api.copies import record
from kubette.cluster.access import kubeconfig_file
from kubette.machines import layout, spec
from kubette.stdx import shell_quoting
from kubette.tools.doctor.facts import Copy


def read(cluster_dir: layout.Layout, cluster: spec.Cluster) -> Copy | None:
    """Return None unless the cluster is a copy."""
    if not cluster.is_copy:
        return None
    kubeconfigs = kubeconfig_file.all_paths(dict(os.environ))
    has_context = any(kubeconfig_file.has_cluster(path, cluster_dir) for path in kubeconfigs)
    flag = ["--context", cluster.context] if has_context else ["--kubeconfig", str(cluster_dir.kubeconfig)]
    kubectl = shell_quoting.join(["kubectl", *flag])
    path = cluster_dir.machine_root(cluster.first_server.name) / record.PATH.lstrip("/")
    try:
        lacks = json.loads(path.read_bytes())["lacks"]
    except (OSError, ValueError):  # The units that need the file fail too, and that is reported.
        return Copy(kubectl)
    return Copy(kubectl, tuple(name.partition(".")[0] for name in lacks))
