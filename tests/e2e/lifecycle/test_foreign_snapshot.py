"""`kubette restore` takes another cluster's snapshot only on request. Both clusters have the same node names."""

import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually


def config_maps(cluster: Cluster) -> list[str]:
    return cluster.kubectl.jsonpath("{.items[*].metadata.name}", "configmaps").split()


@pytest.mark.timeout(600)
def test_another_clusters_snapshot_needs_its_flag(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    theirs = tmp_path / "their snapshot.db"
    other = new_cluster("other")
    other.up("--workers=0")
    other.kubectl("create", "configmap", "theirs")
    other.kubectl("create", "deployment", "billing", "--image=nginx")
    other("backup", str(theirs))
    other.remove()
    ours = tmp_path / "ours.db"
    cluster = new_cluster("ours")
    cluster.up("--workers=0")
    cluster.kubectl("create", "configmap", "ours")
    cluster("backup", str(ours))

    for flags in (["--yes"], ["--dry-run"], []):
        refused = cluster.run("restore", str(theirs), *flags, stdin="y\n")
        assert refused.returncode == 1
        assert f"cannot restore {theirs}: it is a snapshot of another cluster" in refused.stderr
        assert f"kubette up --name copy --from {shlex.quote(str(theirs))}" in refused.stderr
    assert "ours" in config_maps(cluster)
    assert cluster.on("controlplane", "sh", "-c", "ls -d /var/lib/etcd*") == "/var/lib/etcd\n"

    assert cluster.run("restore", str(theirs), "--allow-foreign", stdin="n\n").returncode == 1
    cluster("restore", str(theirs), "--allow-foreign", "--yes", timeout_s=240)
    assert "theirs" in config_maps(cluster)
    eventually(lambda: cluster.kubectl.run("exec", "deployment/billing", "--", "true").returncode == 0, timeout_s=120)
    machine_id = cluster.on("controlplane", "cat", "/etc/machine-id").strip()
    cluster.kubectl.wait(f"jsonpath={{.status.nodeInfo.machineID}}={machine_id}", "node/controlplane", timeout_s=120)

    # The data is this cluster's now, and so are its later backups.
    later = tmp_path / "later.db"
    cluster("backup", str(later))
    cluster("restore", str(later), "--dry-run")

    assert cluster.run("restore", str(theirs), "--yes").returncode == 1
    cluster("restore", str(ours), "--yes", timeout_s=240)
    assert "ours" in config_maps(cluster)
    cluster.remove()
