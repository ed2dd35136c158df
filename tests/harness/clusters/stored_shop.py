"""Opens the clusters of `stored_formats.py`, and checks the shop that they hold."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness.clusters import stored_formats
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from kubette.machines import layout

BOOT_TIMEOUT_S = 300


def assert_changes_stay(cluster: Cluster) -> None:
    said = cluster.typed("controlplane", "mine; tail -qn1 /etc/hosts /etc/login.defs; apt-mark showhold")
    assert said.splitlines() == ["mine", "192.0.2.1 mine", "UID_MIN 2000", "kubeadm"]
    cluster.refused("controlplane", "test -e /root/.bashrc")


def unpacked(archive: str, new_cluster: Callable[..., Cluster], place: Path) -> tuple[Cluster, layout.Layout]:
    cluster = new_cluster(stored_formats.cluster_name(archive), place=place)
    cluster_dir = stored_formats.unpack(archive, cluster.home)
    record = json.loads(cluster_dir.cluster_file.read_text())
    cluster_dir.cluster_file.write_text(json.dumps(record | {"apiPort": cluster.api_port}))
    return cluster, cluster_dir


def assert_shop_is_whole(cluster: Cluster, archive: str) -> None:
    shop = cluster.kubectl.in_namespace("shop")
    shop("rollout", "status", "deployment/web", "--timeout=120s", timeout_s=130)
    assert shop.jsonpath("{.spec.schedule}", "cronjob", "tick") == "*/5 * * * *"
    assert shop.jsonpath("{.spec.type}", "service", "web") == "NodePort"
    if archive == "4-copy":
        return
    assert shop.jsonpath("{.data.word}", "secret", "key") == "c2VzYW1l"
    assert "colours" not in shop("get", "configmaps")
    if archive != "1":
        assert_changes_stay(cluster)
    if "-" in archive:
        read = eventually(lambda: shop.run("exec", "deployment/web", "--", "cat", "/stock/list"), _succeeded, 120)
        assert read.stdout == "apples\n"


def _succeeded(done: subprocess.CompletedProcess[str]) -> bool:
    return done.returncode == 0


def assert_backup_is_restored(cluster: Cluster) -> None:
    cluster("restore", "--yes", timeout_s=180)
    assert cluster.kubectl.in_namespace("shop").jsonpath("{.data.wall}", "configmap", "colours") == "grün"
