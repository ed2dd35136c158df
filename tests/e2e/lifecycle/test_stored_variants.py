"""Stored clusters of each style and runtime start, fork, and return to their checkpoints and backups."""

import dataclasses
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters import stored_formats
from harness.clusters.cluster import Cluster
from harness.clusters.stored_shop import BOOT_TIMEOUT_S, assert_backup_is_restored, assert_shop_is_whole, unpacked
from kubette.machines import layout

OF_VERSION_0_2 = [
    "4-copy",
    "4-systemd",
    pytest.param("4-containerd", marks=[pytest.mark.root, pytest.mark.needs("ctr", "runc", "/usr/lib/cni/ptp")]),
]


@pytest.mark.parametrize("archive", ["1", "2", "3", *OF_VERSION_0_2])
def test_a_fork_of_an_earlier_releases_cluster_is_whole_and_leaves_it_as_it_is(
    archive: str, new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster, cluster_dir = unpacked(archive, new_cluster, tmp_path)
    cluster_dir.journal_file.touch()  # The original notes the fork here while its disks are copied.
    before = stored_formats.contents(cluster_dir.root)
    fork = dataclasses.replace(cluster, name="second")
    try:
        cluster("fork", fork.name, timeout_s=BOOT_TIMEOUT_S)
        fork.kubeconfig.write_text(layout.Layout(fork.home / fork.name).kubeconfig.read_text())
        assert_shop_is_whole(fork, archive)
        assert stored_formats.contents(cluster_dir.root) == before
    finally:
        fork.remove()


@pytest.mark.parametrize("archive", OF_VERSION_0_2)
def test_a_cluster_of_version_0_2_starts_and_returns_to_its_checkpoint_and_its_backup(
    archive: str, new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster, cluster_dir = unpacked(archive, new_cluster, tmp_path)
    checkpoint = stored_formats.contents(cluster_dir.checkpoints / "stored/disks")
    shop = cluster.kubectl.in_namespace("shop")
    cluster.up()
    assert_shop_is_whole(cluster, archive)
    assert "saved" not in shop("get", "configmaps")
    cluster("rollback", "stored", timeout_s=BOOT_TIMEOUT_S)
    assert_shop_is_whole(cluster, archive)
    shop("get", "configmap", "saved")
    assert stored_formats.contents(cluster_dir.checkpoints / "stored/disks") == checkpoint
    if archive != "4-copy":
        assert_backup_is_restored(cluster)
    cluster.remove()
