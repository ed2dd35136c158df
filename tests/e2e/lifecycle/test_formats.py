"""What users have stored opens whole in every later release. `stored_formats.py` says what the archives hold."""

from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters import stored_formats
from harness.clusters.cluster import Cluster
from harness.clusters.stored_shop import BOOT_TIMEOUT_S, assert_backup_is_restored, assert_shop_is_whole, unpacked
from kubette.machines import spec


@pytest.mark.parametrize("archive", ["1", "2", "3", "4", "5"])
def test_a_cluster_of_an_earlier_release_opens_whole(
    archive: str, new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster, cluster_dir = unpacked(archive, new_cluster, tmp_path)
    if archive == "1":
        stored_formats.interrupt_a_restore(cluster_dir.root)
        assert "was interrupted at step 3 of 4" in cluster("status")
        assert 'Rolling back "kubette restore /gone.db"' in cluster.up()
    elif archive == "4":
        cluster("rollback", "lab-work-stored", timeout_s=BOOT_TIMEOUT_S)
        cluster.kubeconfig.write_text(cluster_dir.kubeconfig.read_text())
    elif archive == "5":
        said = cluster.up()
        for words in ("batch/v2alpha1", "expected 1 certificate", "depends on features", "enableSystemLogQuery"):
            assert words in said
        assert "RemovedSettingAccepted" in cluster.kubectl("get", "events")
    else:
        cluster.up()
    assert cluster_dir.stored_format() == spec.FORMAT
    assert_shop_is_whole(cluster, archive)
    cluster.typed("controlplane", "ls /etc/sysctl.d /etc/pam.d/su /etc/containerd/config.toml && touch /usr/bin/new")
    cluster.typed("controlplane", "apt-get install -y bash kubelet")
    cluster.kubectl("get", "clusterrolebinding", "kubeadm:apiserver-kubelet-client")
    assert_backup_is_restored(cluster)
    if archive == "5":
        cluster("machine", "add")
        cluster.typed("node01", "grep -q tolerable /var/lib/kubette/accepted-settings/record.json")
    cluster.remove()
