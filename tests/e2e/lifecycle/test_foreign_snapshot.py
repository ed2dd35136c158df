"""`kubette restore` and the doctor say whose data it is. Both clusters have the same node names."""

import json
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster


def doctor_ids(cluster: Cluster) -> list[str]:
    return [finding["id"] for finding in json.loads(cluster.run("doctor", "-o", "json").stdout)["findings"]]


def is_warned(cluster: Cluster, file: Path) -> bool:
    return "another cluster" in cluster("restore", str(file), "--dry-run")


@pytest.mark.timeout(600)
def test_restore_and_the_doctor_recognise_another_clusters_data(
    new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    theirs = tmp_path / "their snapshot.db"
    other = new_cluster("other")
    other.up("--workers=0", "--style=systemd")
    other("backup", str(theirs))
    other.remove()
    ours = tmp_path / "ours.db"
    cluster = new_cluster("ours")
    cluster.up("--workers=0", "--style=systemd")
    cluster("backup", str(ours))

    dry = cluster.run("restore", str(theirs), "--dry-run")
    warning = dry.stdout.partition("\n\n")[0]
    assert warning.startswith(f"warning: {theirs} is a snapshot of another cluster. Its nodes are controlplane.")
    assert warning.endswith(f"kubette up --name copy --from {shlex.quote(str(theirs))}")
    assert dry.stderr.endswith(f"{warning}\n")

    refused = cluster.run("restore", str(theirs), stdin="n\n")
    assert refused.returncode == 1
    assert refused.stdout.startswith(warning)
    assert refused.stdout.splitlines()[-1].startswith("Restore another cluster's snapshot")

    restored = cluster("restore", str(theirs), "--yes", timeout_s=240)
    assert restored.startswith(warning)
    previous = restored.rpartition("The previous data is in ")[2].rstrip(".\n")
    report = cluster.run("doctor").stdout
    assert report.splitlines()[2] == "✗ etcd  [etcd-foreign-data]"
    assert previous in report
    assert "    on: " not in report

    # By now the data has this cluster's CA and machine ID, and etcd has the other cluster's UID.
    again = tmp_path / "again.db"
    cluster("backup", str(again))
    assert is_warned(cluster, again)

    cluster.typed("controlplane", "systemctl stop etcd")
    assert is_warned(cluster, theirs)
    back = cluster.run("restore", str(ours), "--yes", timeout_s=240)
    assert back.returncode == 0, back.stderr
    assert "etcd does not respond" in back.stdout
    assert "another cluster" not in back.stdout + back.stderr
    assert "etcd-foreign-data" not in doctor_ids(cluster)
