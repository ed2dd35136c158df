"""What a pod finds in its persistent volumes, and why it may not have one; whose the files are; what a volume takes."""

import os
import stat
from pathlib import Path
from typing import Any

import pytest

from kubette.apimachinery.objects import Object
from kubette.kubelet.volumes import empty_dir, ownership, persistent, stats, usage
from kubette.kubelet.volumes.payloads import VolumeError

LABELS = {"kubernetes.io/hostname": "node01"}


def held(**spec: Any) -> persistent.Claimed:
    return persistent.Claimed(
        {"metadata": {"name": "data"}}, {"metadata": {"name": "pv"}, "spec": {"volumeMode": "Filesystem", **spec}}
    )


def pod(field: str = "volumeMounts", limits: tuple[str, ...] = ()) -> Object:
    container: Object = {"name": "c", field: [{"name": "data", "mountPath": "/data"}]}
    return {
        "metadata": {"name": "p"},
        "spec": {"containers": [{**container, "resources": {"limits": {"memory": m}}} for m in limits] or [container]},
    }


def on(node: str) -> Object:
    expression = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}


def test_a_pod_that_was_put_on_another_node_does_not_get_an_empty_volume_there() -> None:
    persistent.check(pod(), "data", held(nodeAffinity=on("node01")), LABELS, "node01")
    with pytest.raises(VolumeError, match="no matching NodeSelectorTerms") as refused:
        persistent.check(pod(), "data", held(nodeAffinity=on("node02")), LABELS, "node01")
    assert refused.value.stage == "MountVolume.NodeAffinity check failed"


@pytest.mark.parametrize(
    ("mode", "field", "why"),
    [
        ("Block", "volumeMounts", "volume data has volumeMode Block, but is specified in volumeMounts"),
        ("Filesystem", "volumeDevices", "volume data has volumeMode Filesystem, but is specified in volumeDevices"),
        ("Block", "volumeDevices", "only local and CSI volumes can be mapped"),
    ],
)
def test_files_and_devices_are_not_mixed_up(mode: str, field: str, why: str) -> None:
    with pytest.raises(VolumeError, match=why):
        persistent.check(pod(field), "data", held(volumeMode=mode), LABELS, "node01")


def test_volumes_of_the_cluster_are_read_only_and_claims_when_asked() -> None:
    claim = {"claimName": "data"}
    read_only = [
        {"configMap": {}},
        {"secret": {}},
        {"projected": {}},
        {"persistentVolumeClaim": {**claim, "readOnly": True}},
    ]
    assert all(map(persistent.is_read_only, read_only))
    assert not any(map(persistent.is_read_only, [{"emptyDir": {}}, {"hostPath": {}}, {"persistentVolumeClaim": claim}]))


def test_memory_volumes_are_as_large_as_the_least_limit() -> None:
    mebi = 1 << 20
    assert empty_dir.memory_size(pod(), {}, 100 * mebi) == 100 * mebi
    assert empty_dir.memory_size(pod(limits=("10Mi", "20Mi")), {}, 100 * mebi) == 30 * mebi
    assert empty_dir.memory_size(pod(limits=("10Mi",)), {"sizeLimit": "5Mi"}, 100 * mebi) == 5 * mebi


def test_a_group_gets_the_whole_volume_or_finds_it_right(tmp_path: Path) -> None:
    inner = tmp_path / "inner"
    inner.mkdir(mode=0o700)
    (inner / "rows").write_text("1")
    (inner / "rows").chmod(0o600)
    (inner / "link").symlink_to("/nowhere")
    group = os.getgid()
    ownership.give_tree(tmp_path, group, "Always")
    assert stat.S_IMODE((inner / "rows").stat().st_mode) == 0o660
    assert inner.stat().st_mode & stat.S_ISGID
    assert ownership.is_right(tmp_path.stat(), group)
    (inner / "rows").chmod(0o600)
    ownership.give_tree(tmp_path, group, "OnRootMismatch")
    assert stat.S_IMODE((inner / "rows").stat().st_mode) == 0o600


def test_usage_counts_each_file_once(tmp_path: Path) -> None:
    empty = usage.of_folder(tmp_path)
    assert empty.inodes_used == 1
    (tmp_path / "deep").mkdir()
    (tmp_path / "deep" / "rows").write_bytes(b"x" * (1 << 20))
    (tmp_path / "again").hardlink_to(tmp_path / "deep" / "rows")
    full = usage.of_folder(tmp_path)
    assert full.inodes_used == 3
    assert 1 << 20 <= full.used - empty.used < 3 << 19
    assert full.capacity >= full.available > 0
    with pytest.raises(FileNotFoundError):
        usage.of_folder(tmp_path / "gone")


def test_a_claim_is_named_where_its_volume_is_measured() -> None:
    one = stats.Usage(used=1, inodes_used=2, capacity=10, available=9, inodes=20, inodes_free=18)
    claimed = persistent.Claimed(
        {"metadata": {"name": "data", "namespace": "shop"}}, {"metadata": {"name": "pv"}, "spec": {}}
    )
    shown = stats.entry("v", one, claimed, 0.0)
    assert (shown["name"], shown["usedBytes"], shown["pvcRef"]) == ("v", 1, {"name": "data", "namespace": "shop"})
    assert "pvcRef" not in stats.entry("v", one, None, 0.0)
    assert 'kubelet_volume_stats_available_bytes{namespace="shop",persistentvolumeclaim="data"} 9\n' in stats.metrics(
        [(claimed, one)]
    )
    assert stats.metrics([]) == ""


def test_fs_group_reaches_a_volume_whose_path_is_a_link(tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir(mode=0o700)
    (tmp_path / "link").symlink_to("disk")
    ownership.give_tree(tmp_path / "link", os.getgid(), "Always")
    assert ownership.is_right((tmp_path / "disk").stat(), os.getgid())
