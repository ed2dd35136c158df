"""Rows A11, B20 and E14, and backup and restore in one command, on three control planes, in both styles."""

import json
import re
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters import control_plane, real_etcdctl, restoring
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("etcdctl")

MACHINES = {"controlplane": "192.168.56.11", "controlplane02": "192.168.56.12", "controlplane03": "192.168.56.13"}
FOLDER = "/var/lib/etcd-from-backup"
SNAPSHOT = "/opt/snapshot.db"
PAUSE_S = 0.3  # Without a pause, kubectl would take a core from the server that is starting.


@pytest.fixture(scope="module")
def cluster(style: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    own = new_cluster(f"ha-{style}")
    own.up(f"--style={style}", "--control-planes=3", "--workers=0")
    for machine in MACHINES:
        real_etcdctl.install(own, machine)
    yield own
    own.remove()


def statuses(cluster: Cluster, style: str, machines: list[str]) -> list[dict[str, Any]]:
    """What each member says of itself and its cluster."""
    lines = real_etcdctl.line(style, "--command-timeout=20s endpoint status -w json")
    return [json.loads(cluster.typed(machine, f"{lines} 2>/dev/null"))[0]["Status"] for machine in machines]


def member_ids(cluster: Cluster, style: str) -> set[int]:
    listed = json.loads(cluster.typed("controlplane", real_etcdctl.line(style, "member list -w json")))
    return {member["ID"] for member in listed["members"]}


def test_e14_the_members_of_three_masters_have_one_leader(style: str, cluster: Cluster) -> None:
    def are_leaders(machine: str) -> list[str]:
        table = cluster.typed(machine, real_etcdctl.line(style, "endpoint status --cluster -w table"))
        return sorted(line.split("|")[5].strip() for line in table.splitlines() if "https://" in line)

    for machine in MACHINES:  # a busy one may be electing just now
        eventually(
            lambda: are_leaders(machine),
            lambda found: found == ["false", "false", "true"],
            what=f"{machine} sees three members and one leader",
        )


def losses(cluster: Cluster, machine: str) -> list[str]:
    """What kubectl complains of, which asks and asks, from the moment that the API server of a machine is killed until
    it is back.
    """
    failures: list[str] = []
    over = threading.Event()

    def ask() -> None:
        while not over.wait(PAUSE_S):
            try:
                done = cluster.kubectl.run("get", "nodes", "--request-timeout=20s", timeout_s=40)
                failures.extend([done.stderr] if done.returncode else [])
            except subprocess.TimeoutExpired as error:
                failures.append(str(error))

    def pid() -> list[str]:
        return control_plane.process(cluster, "kube-apiserver", machine).split()[1:2]

    before = pid()
    asking = threading.Thread(target=ask)
    asking.start()
    try:
        cluster.typed(machine, f"kill -9 {before[0]}")
        eventually(pid, lambda now: now and now != before, 60)
        is_ready(cluster, machine)
    finally:
        over.set()
        asking.join()
    return failures


def is_ready(cluster: Cluster, machine: str) -> None:
    eventually(
        lambda: cluster.typed(machine, "curl -sk https://127.0.0.1:6443/readyz || true"), lambda said: said == "ok", 60
    )


def test_a11_any_api_server_may_die(style: str, cluster: Cluster) -> None:
    """Each in turn (from scratch one of them): at most one request is lost each time.

    Behind them there is one active manager and one scheduler.
    """
    for lease in ("kube-controller-manager", "kube-scheduler"):
        holder = ("{.spec.holderIdentity}", "lease", lease)
        eventually(
            lambda: cluster.kubectl.in_namespace("kube-system").jsonpath(*holder).rpartition("_")[0],
            lambda found: found in MACHINES,
            60,
        )
    eventually(
        lambda: cluster.kubectl.jsonpath("{.subsets[*].addresses[*].ip}", "endpoints", "kubernetes").split(),
        lambda ips: len(ips) == 3,
        40,
    )
    for machine in MACHINES:
        is_ready(cluster, machine)
    balancer = cluster.home / cluster.name / "logs" / "gateway.log"
    for machine in MACHINES if style == "kubeadm" else ["controlplane02"]:
        told = len(balancer.read_text())
        lost = losses(cluster, machine)
        # A server that is so busy that the balancer takes it for dead loses its connections as well.
        dead = re.findall(r'"Control plane went down" machine="(.+)"', balancer.read_text()[told:])
        assert len(lost) <= 1 + len(dead) - (machine in dead), lost


def test_b20_three_members_are_restored_from_one_snapshot(style: str, cluster: Cluster) -> None:
    kubectl, names = cluster.kubectl, list(MACHINES)

    def make(name: str) -> None:
        """Whatever an election does to the request."""
        eventually(lambda: kubectl.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}))

    make("kept")
    cluster.typed("controlplane", real_etcdctl.line(style, f"snapshot save {SNAPSHOT}"))
    make("later")
    ids, (old, *_) = member_ids(cluster, style), statuses(cluster, style, names)
    initial = ",".join(f"{name}=https://{address}:2380" for name, address in MACHINES.items())
    for machine, address in MACHINES.items():
        if machine != "controlplane":
            cluster.typed(machine, f"ssh controlplane cat {SNAPSHOT} >{SNAPSHOT}")
        target = (
            f"--name {machine} --initial-cluster {initial} --initial-advertise-peer-urls https://{address}:2380 "
            f"--data-dir {FOLDER}"
        )
        cluster.typed(
            machine,
            f"ETCDCTL_API=3 etcdctl snapshot restore {SNAPSHOT} {target} --initial-cluster-token etcd-cluster-1",
        )
    for machine in names:
        control_plane.stop(cluster, style, "kube-apiserver", machine)

    def goes_back(machine: str) -> None:
        control_plane.stop(cluster, style, "etcd", machine)
        script = (
            f"s#path: /var/lib/etcd$#path: {FOLDER}#"
            if style == "kubeadm"
            else f"s#--data-dir=/var/lib/etcd$#--data-dir={FOLDER}#"
        )
        file = f"{control_plane.AWAY}/etcd.yaml" if style == "kubeadm" else control_plane.file_of(style, "etcd")
        start = (
            f"mv {file} {control_plane.MANIFESTS}/"
            if style == "kubeadm"
            else "systemctl daemon-reload && systemctl start --no-block etcd"
        )
        cluster.typed(machine, f"sed -i '{script}' {file} && {start}")

    *renewed, last = names
    for machine in renewed:
        goes_back(machine)
    healthy = real_etcdctl.line(style, "--command-timeout=2s endpoint health")
    for machine in renewed:
        eventually(lambda machine=machine: cluster.typed(machine, healthy), timeout_s=60)  # type: ignore[misc]
    # The third still has the old data: the new members do not take it for one of theirs, and alone it has no quorum.
    assert "context deadline exceeded" in cluster.refused(last, healthy)
    seen = statuses(cluster, style, renewed)
    assert {status["header"]["cluster_id"] for status in seen} != {old["header"]["cluster_id"]}
    goes_back(last)
    eventually(lambda: cluster.typed(last, healthy), timeout_s=60)
    seen = eventually(
        lambda: statuses(cluster, style, names),
        lambda found: len({status["leader"] for status in found} - {0}) == 1,
        what="one leader",
    )
    assert len({status["header"]["cluster_id"] for status in seen}) == 1
    now = member_ids(cluster, style)
    assert len(now) == 3
    assert not now & ids
    for machine in names:
        control_plane.start(cluster, style, "kube-apiserver", machine)
    assert kubectl("get", "configmap", "kept", "-o", "name") == "configmap/kept\n"
    assert 'configmaps "later" not found' in kubectl.refused("get", "configmap", "later")


def test_backup_and_restore_in_one_command(cluster: Cluster, tmp_path: Path) -> None:
    eventually(lambda: cluster.kubectl("get", "nodes"), timeout_s=60)
    restoring.story(cluster, tmp_path)
