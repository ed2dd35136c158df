"""What users have stored opens whole in every later release. `formats/` has a stopped cluster for each format version,
as its release wrote it.

In them: namespace shop with a deployment, a service, a secret and a cron job; a backup with the ConfigMap colours,
which was deleted afterwards. Only their certificates were signed again, to hold as long as their authority. HACKING.md
names the commit of each version. From version 2 on, the control plane also has the changes of `assert_changes_stay`.
Logs, containers and what was copied from the host, such as its /etc and its list of packages, are left out.
Version 4 has its machine only in a packed checkpoint, which was made of the stopped cluster of version 3.
"""

import dataclasses
import json
import re
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.samples.checkout import ROOT
from kubette.machines import layout

# The table in HACKING.md decides, so that a version without an archive fails.
VERSIONS = re.findall(r"^\| (\d+) \| [0-9a-f]{7,} \|", (ROOT / "HACKING.md").read_text(), re.MULTILINE)
FORMATS = [Path(__file__).with_name("formats") / f"{version}.tar.xz" for version in VERSIONS]


def test_every_archive_has_its_version_in_the_manual() -> None:
    assert set(Path(__file__).with_name("formats").iterdir()) == set(FORMATS)


def interrupt_a_restore(root: Path) -> None:
    """Leave what a restore of format 1 left when it was killed between the two moves of etcd's directory."""
    machine = root / "machines/controlplane"
    (machine / "etc/kubernetes/kubette-restore").mkdir()
    for name in ("etcd.yaml", "kube-apiserver.yaml"):
        (machine / "etc/kubernetes/manifests" / name).rename(machine / "etc/kubernetes/kubette-restore" / name)
    (machine / "var/lib/etcd").rename(machine / "var/lib/etcd-before-7-7")
    (machine / "var/lib/etcd-new-7-7").mkdir()
    done = ["restore", "stop-apiserver", "stop-etcd"]
    (root / "restore.json").write_text(json.dumps({"identity": "7-7", "snapshot": "/gone.db", "keys": 1, "done": done}))


def assert_changes_stay(cluster: Cluster) -> None:
    said = cluster.typed("controlplane", "mine; tail -qn1 /etc/hosts /etc/login.defs; apt-mark showhold")
    assert said.splitlines() == ["mine", "192.0.2.1 mine", "UID_MIN 2000", "kubeadm"]
    cluster.refused("controlplane", "test -e /root/.bashrc")


@pytest.mark.parametrize("stored", FORMATS, ids=lambda path: path.name.partition(".")[0])
def test_a_cluster_of_an_earlier_release_opens_whole(
    stored: Path, new_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster("first", place=tmp_path)
    with tarfile.open(stored) as archive:
        archive.extraction_filter = lambda member, _: member  # links of a machine lead to places of that machine
        archive.extractall(cluster.home)
    if stored.name == "1.tar.xz":
        interrupt_a_restore(cluster.home / cluster.name)
        assert "was interrupted at step 3 of 4" in cluster("status")
        assert 'Rolling back "kubette restore /gone.db"' in cluster.up()
    elif stored.name == "4.tar.xz":
        cluster_dir = layout.Layout(cluster.home / cluster.name)
        cluster_dir.save(dataclasses.replace(cluster_dir.load(), api_port=cluster.api_port))
        cluster("rollback", "lab-work-stored", timeout_s=300)
        cluster.kubeconfig.write_text(cluster_dir.kubeconfig.read_text())
        assert_changes_stay(cluster)
    else:
        cluster.up()
        assert_changes_stay(cluster)
    cluster.typed("controlplane", "ls /etc/sysctl.d /etc/pam.d/su /etc/containerd/config.toml && touch /usr/bin/new")
    cluster.typed("controlplane", "apt-get install -y bash kubelet")
    if stored.name != "4.tar.xz":  # That cluster has returned to its checkpoint.
        cluster.kubectl("get", "clusterrolebinding", "kubeadm:apiserver-kubelet-client")
    shop = cluster.kubectl.in_namespace("shop")
    shop("rollout", "status", "deployment/web", "--timeout=120s", timeout_s=130)
    assert shop.jsonpath("{.data.word}", "secret", "key") == "c2VzYW1l"
    assert shop.jsonpath("{.spec.schedule}", "cronjob", "tick") == "*/5 * * * *"
    assert shop.jsonpath("{.spec.type}", "service", "web") == "NodePort"
    assert "colours" not in shop("get", "configmaps")
    assert cluster.run("restore", "--yes", timeout_s=180).returncode == 0
    assert shop.jsonpath("{.data.wall}", "configmap", "colours") == "grün"
    cluster.remove()
