"""`kubette check` on a whole cluster, and the measurements that are made with it."""

import json
import os
import re
import signal
import subprocess
import sys
import uuid
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.session import judges
from kubette.machines import layout
from kubette.tools.chaos.api import Chaos
from kubette.tools.check import holdings, leftovers

BENCH = Path(__file__).parents[3] / "scripts" / "bench"


def test_a_cluster_keeps_its_promises_and_its_saved_history_says_the_same(cluster: Cluster, tmp_path: Path) -> None:
    said = cluster("check", "--for=1s", "--settle=90s", f"--save={tmp_path}/history", timeout_s=300)
    assert "no violation of 13 promises" in said
    assert "not checked" not in said
    again = subprocess.run([cluster.program, "check", tmp_path / "history"], capture_output=True, text=True, check=True)
    assert again.stdout == said
    assert "Active" not in cluster.kubectl("get", "namespaces", "--selector=app.kubernetes.io/managed-by=kubette-check")


def pod(node: str) -> dict[str, Any]:
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [{"name": "web", "image": "nginx"}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "twin", "labels": {"app": "twin"}}, "spec": spec}


@pytest.mark.style("kubeadm")
def test_a_node_that_has_stopped_listening_has_a_twin_an_orphan_and_old_rules(
    cluster: Cluster, kubectl: Kubectl
) -> None:
    kubectl.apply(pod("node01"))
    kubectl.wait("condition=Ready", "pod/twin")
    chaos = Chaos(layout.Layout(cluster.home / cluster.name))
    with chaos.pause("kubelet", machine="node01"), chaos.pause("kube-proxy", machine="node01"):
        kubectl("delete", "pod/twin", "--force", "--grace-period=0")
        kubectl.apply(pod("node02"))
        kubectl("expose", "pod/twin", "--port=80")
        kubectl.wait("condition=Ready", "pod/twin")
        eventually(
            lambda: kubectl.jsonpath("{.items[*].endpoints[*].conditions.ready}", "endpointslices"),
            lambda ready: ready == "true",
        )
        done = cluster.run("check", "--for=100ms", "--settle=1s", "--output=json")
    assert done.returncode == 1, done.stdout + done.stderr
    found = {
        each["id"]: "\n".join(one["what"] for one in each["violations"]) for each in json.loads(done.stdout)["promises"]
    }
    assert f"container web of pod {kubectl.namespace}/twin runs twice" in found["twins"]
    assert "/twin runs on node01, where the API has no such pod" in found["orphans"]
    assert re.search(r"node01 sends tcp \S+:80 of Service \S+/twin to the wrong endpoints", found["rules"])
    assert Path(done.stderr.rpartition("The whole history: ")[2].strip()).is_file()


def test_a_crash_and_a_leftover_are_reported_although_the_cluster_has_recovered(new_cluster) -> None:
    cluster = new_cluster("crashed")
    cluster.boot_prepared(workers=1)
    assert cluster.surprises() == []
    stray = f"/mnt/pods/{uuid.uuid4()}"
    cluster.typed("node01", f"mkdir -p {stray} && mount -t tmpfs stray {stray}")
    cluster.typed("node01", "prlimit --core=0 --pid $(pgrep -x kubelet) && pkill -ABRT -x kubelet")
    crash = "kubelet on node01 crashed: it died of SIGABRT"
    assert eventually(cluster.surprises) == [crash]
    assert cluster.surprises() == []

    findings = json.loads(cluster.run("doctor", "--output=json").stdout)["findings"]
    assert [each["where"] for each in findings if each["id"] == "kubette-fault"] == ["kubelet on node01"]
    done = cluster.run("check", "--for=100ms", "--settle=1s", "--output=json")
    found = {each["id"]: [one["what"] for one in each["violations"]] for each in json.loads(done.stdout)["promises"]}
    assert done.returncode == 1
    assert found["logs"] == [crash]
    assert f"node01 still has the mount {stray}" in found["leftovers"]
    cluster.remove()


@pytest.mark.style("kubeadm")
def test_the_search_for_leftovers_sees_what_a_machine_really_holds(cluster: Cluster) -> None:
    """The search knows the paths and formats of other programs, and would go blind if they changed."""
    init_pid = next(each["pid"] for each in cluster.status()["machines"] if each["name"] == "node01")
    disk = layout.Layout(cluster.home / cluster.name).machine_root("node01")
    wanted = ["the record ", "the unit ", "the link ", "the path /var/log/pods/", "the path /run/containerd/"]
    if os.geteuid() == 0:
        wanted.append("firewall rules of Service default/kubernetes")

    def unseen() -> list[str]:
        ownerless = holdings.of_machine(disk, init_pid)._replace(sandboxes=(), containers=())
        found = "\n".join(leftovers.find(ownerless, (), ()))
        return [phrase for phrase in wanted if phrase not in found]

    eventually(unseen, lambda phrases: not phrases)


@pytest.mark.long
def test_a_check_ends_with_the_machines_that_the_cluster_has_then(new_cluster, tmp_path: Path) -> None:
    cluster = new_cluster("changing")
    cluster.up("--control-planes=2", "--workers=0")
    command = cluster.command("check", "--for=20m", f"--save={tmp_path}/history")
    with subprocess.Popen(
        command, env=cluster.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as check:
        try:
            assert "Recording" in check.stderr.readline()
            cluster("machine", "add", "--control-plane", timeout_s=300)
            cluster("machine", "remove", "controlplane02", timeout_s=300)
        finally:
            check.send_signal(signal.SIGINT)
        said, _ = check.communicate()
    assert "no violation of 13 promises" in said
    assert "2 members at" in said
    assert "@controlplane03" in (tmp_path / "history").read_text()
    cluster.remove()


@pytest.mark.long
def test_a_restart_by_a_probe_and_a_fault_during_the_shutdown_are_surprises(new_cluster) -> None:
    cluster = new_cluster("hung")
    cluster.boot_prepared(workers=0)
    probe = {"exec": {"command": ["sh", "-c", "exit 1"]}, "failureThreshold": 1}
    patch = {"spec": {"template": {"spec": {"containers": [{"name": "kube-proxy", "livenessProbe": probe}]}}}}
    cluster("clock", "+10m")  # The errors of the boot would excuse the restart.
    cluster.kubectl("patch", "daemonset/kube-proxy", "--namespace=kube-system", f"--patch={json.dumps(patch)}")
    assert "kube-proxy on controlplane failed its probe" in eventually(cluster.surprises, timeout_s=180)[0]

    drop_in = "[Service]\nExecStop=/bin/echo Task was destroyed but it is pending"
    directory = "/etc/systemd/system/kubelet.service.d"
    cluster.typed("controlplane", f"mkdir -p {directory} && echo '{drop_in}' > {directory}/last.conf")
    cluster.typed("controlplane", "systemctl daemon-reload")
    cluster.remove()
    (surprise,) = cluster.surprises(["kube-proxy on controlplane failed its probe"])
    assert "Task was destroyed" in surprise


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize(
    ("which", "rows"),
    [
        ("failover", ("etcd's leader killed", "API server killed", "leading manager", "machine of etcd's leader")),
        ("soak", ("etcd", "all")),
    ],
)
def test_the_bench_prints_its_figures_and_finds_no_violation(which: str, rows: tuple[str, ...]) -> None:
    command = [sys.executable, BENCH, which, "--quick"]
    if which == "failover":
        command.append("--only=etcd,api,manager,machine")  # test_rolling_restart.py has the kinds that need Go.
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    for row in rows:
        assert re.search(rf"^\| {row}[^|]*\| \d", done.stdout, re.MULTILINE), done.stdout + done.stderr
    assert "no violation of 13 promises" in done.stdout
    if which == "failover" and judges.find("kube-apiserver"):
        assert re.search(r"kubette: kills .* upstream v1\.34\.\d+.*: kills", done.stdout)
        assert re.search(
            r"^\| API server killed[^|]*(\| 2 +(\| [\d.]+ s +){3}){2}\| [\d.]+ +\|$", done.stdout, re.MULTILINE
        ), done.stdout
