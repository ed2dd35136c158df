"""The tools find etcd's data and the API server's flags wherever an administrator has put them. One story."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

MANIFEST = "/etc/kubernetes/manifests/store.yml"
ADD_MOUNT = r"s|^    volumeMounts:|&\n    - {name: etcd-data, mountPath: %s, subPath: %s}|"


@pytest.fixture(scope="module")
def cluster(new_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    own = new_cluster("etcd-elsewhere")
    own.up("--workers=0", f"--mount={tmp_path_factory.mktemp('disk')}:/mnt/disk")
    own.typed("controlplane", f"mv /etc/kubernetes/manifests/etcd.yaml {MANIFEST}")
    yield own
    own.remove()


def move(cluster: Cluster, line: str, *edits: str) -> None:
    """Stop etcd, move its data with a line of shell, and start it from an edited manifest."""
    cluster.typed("controlplane", f"mv {MANIFEST} /root && while pgrep -x etcd; do sleep 0.2; done && {line}")
    for edit in edits:
        cluster.on("controlplane", "sed", "-i", edit, "/root/store.yml")
    cluster.typed("controlplane", f"mv /root/store.yml {MANIFEST}")
    eventually(lambda: cluster.kubectl("get", "namespaces", "--request-timeout=3s"), timeout_s=60)


def check_restore(cluster: Cluster, file: Path, name: str) -> str:
    cluster.kubectl("create", "configmap", name)
    cluster("backup", str(file))
    cluster.kubectl("delete", "configmap", name)
    said = cluster("restore", str(file), "--yes")
    cluster.kubectl("get", "configmap", name)
    return said


def check_trace(cluster: Cluster, name: str) -> None:
    cluster.kubectl("run", name, "--image=nginx")
    assert f"/registry/pods/default/{name}: index " in cluster("trace", name)


def test_a_log_in_a_directory_of_its_own(cluster: Cluster, tmp_path: Path) -> None:
    move(
        cluster,
        "mkdir /srv/etcd && mv /var/lib/etcd/member/wal /srv/etcd/log && mv /var/lib/etcd /srv/etcd/data",
        "s|path: /var/lib/etcd$|path: /srv/etcd|",
        r"s|^    - --data-dir=.*|    # - --data-dir=/old\n&\n    - --data-dir\n    - /var/lib/etcd/data|",
        r"s|^    image:|    args: [--wal-dir=/log]\n&|",
        ADD_MOUNT % ("/log", "log"),
    )
    assert "controlplane:/srv/etcd/log-before-" in check_restore(cluster, tmp_path / "a.db", "a")
    check_trace(cluster, "a")
    assert "etcd-data-dir" not in cluster.run("doctor").stdout
    assert " of /srv/etcd/log/" in cluster("chaos", "disk", "controlplane", "flip")
    cluster("chaos", "heal")
    cluster.typed("controlplane", "chmod 755 /srv/etcd/data")
    assert "/srv/etcd/data: Mode is 0755" in cluster.run("doctor").stdout
    assert "/srv/etcd/data" in cluster.run("audit", "cis").stdout
    cluster.typed("controlplane", "chmod 700 /srv/etcd/data")


def test_a_rollback_with_that_log(cluster: Cluster) -> None:
    cluster("checkpoint", "before")
    cluster.kubectl("delete", "configmap", "a")
    cluster("rollback", "before")
    cluster.kubectl("get", "configmap", "a")


def test_a_data_directory_that_is_a_mount_point(cluster: Cluster, tmp_path: Path) -> None:
    move(
        cluster,
        "chmod 700 /mnt/disk && mv /srv/etcd/data/member /mnt/disk && mv /srv/etcd/log /mnt/disk/member/wal",
        "s|path: /srv/etcd$|path: /mnt/disk|",
        r"\|subPath: log|d; /args:/d; s|- /var/lib/etcd/data$|- /var/lib/etcd|",
    )
    assert "controlplane:/mnt/disk/.etcd-before-" in check_restore(cluster, tmp_path / "b.db", "b")
    check_trace(cluster, "b")


def test_a_rollback_refuses_to_boot_without_the_data_on_the_mount(cluster: Cluster) -> None:
    cluster("checkpoint", "mounted")
    cluster.kubectl("create", "configmap", "later")
    refused = cluster.run("rollback", "mounted", "--reboot")
    assert refused.returncode == 1
    assert 'machine "controlplane" keeps in /mnt/disk/member/snap, on a mount' in refused.stderr
    cluster.kubectl("get", "configmap", "later")


def test_a_volume_below_the_data_directory(cluster: Cluster, tmp_path: Path) -> None:
    move(
        cluster,
        "true",
        "s|mountPath: /var/lib/etcd$|mountPath: /unused|",
        ADD_MOUNT % ("/var/lib/etcd/member", "member"),
    )
    assert "controlplane:/mnt/disk/member/snap-before-" in check_restore(cluster, tmp_path / "c.db", "c")
    assert "etcd-data-dir" not in cluster.run("doctor").stdout


def test_a_flag_in_a_comment_does_not_count(cluster: Cluster, tmp_path: Path) -> None:
    edit = r"s|^    - kube-apiserver$|&\n    # - --audit-log-path=/var/log/old.log|"
    cluster.on("controlplane", "sed", "-i", edit, "/etc/kubernetes/manifests/kube-apiserver.yaml")
    check_trace(cluster, "c")
    cluster("export", str(tmp_path / "exported"))
    assert "old.log" not in "".join(path.read_text() for path in (tmp_path / "exported").glob("*.yaml"))
