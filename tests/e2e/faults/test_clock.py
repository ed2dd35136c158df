"""The cluster's clock, as one story on a cluster of its own: time cannot be given back.

What is waited for here takes a day, or a year, without it.
"""

import json
import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.documents.documentation import blocks
from harness.processes.eventually import eventually

pytestmark = pytest.mark.long  # docs/clock.md tells the short form of it in every run

ETCDCTL = "cd /etc/kubernetes/pki/etcd && etcdctl --cacert=ca.crt --cert=server.crt --key=server.key"
TICKER = """
public class Ticker {
    public static void main(String[] arguments) throws Exception {
        for (;; Thread.sleep(200)) System.out.println(System.currentTimeMillis() / 1000);
    }
}
"""
DAY_S = 86400
EVICTED = "jsonpath={.metadata.deletionTimestamp}"


@pytest.fixture(scope="module")
def own(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster("clock")
    made.up("--workers=1")
    made.kubectl.wait("create", "serviceaccount/default")
    yield made
    made.remove()


def offset_s(cluster: Cluster) -> float:
    return float(json.loads(cluster("clock", "-o", "json"))["offsetSeconds"])


def undisturbed(cluster: Cluster) -> list[Any]:
    """What no step may change: who leads, since when the control plane is Ready, its containers, etcd's term."""
    kubectl = cluster.kubectl.in_namespace("kube-system")
    return [
        kubectl.jsonpath("{.items[*].spec.holderIdentity}", "leases", "kube-scheduler", "kube-controller-manager"),
        kubectl.jsonpath('{.status.conditions[?(@.type=="Ready")].lastTransitionTime}', "node/controlplane"),
        cluster.typed("controlplane", "crictl ps --quiet --name 'etcd|kube-(apiserver|scheduler|controller)' | sort"),
        json.loads(cluster.typed("controlplane", f"{ETCDCTL} endpoint status -w json"))[0]["Status"]["raftTerm"],
    ]


def test_a_day_passes_for_schedules_back_offs_tokens_and_date(own: Cluster) -> None:
    kubectl = own.kubectl
    kubectl("create", "cronjob", "daily", "--image=busybox", "--schedule=@daily", "--", "date", "+%s")
    token = kubectl("create", "token", "default").strip()
    review = json.dumps({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}})
    assert json.loads(kubectl("create", "-f", "-", "-o", "json", stdin=review))["status"]["authenticated"]
    kubectl("run", "crashing", "--image=busybox", "--", "false")
    began = int(own.on("node01", "date", "+%s"))

    kubectl("run", "sleeper", "--image=busybox", "--", "sleep", "3600")
    kubectl.wait("condition=Ready", "pod/sleeper")
    stepped = own("clock", "+1d")
    assert "Offset:  +1d\n" in stepped
    assert "/sleeper: sleep (not a Go program" in stepped.partition("These programs keep the host's time:")[2]
    assert "kube-system" not in stepped

    assert int(own.on("node01", "date", "+%s")) >= began + DAY_S
    assert "expired" in json.loads(kubectl("create", "-f", "-", "-o", "json", stdin=review))["status"]["error"]
    job = eventually(lambda: kubectl("get", "jobs", "-o", "name").split())[0]
    kubectl.wait("condition=Complete", job)
    assert int(kubectl("logs", job)) >= began + DAY_S
    own("clock", "--speed=300")
    # 150 s of back-off
    eventually(lambda: int(kubectl.jsonpath("{.status.containerStatuses[0].restartCount}", "pod/crashing") or 0) >= 5)
    own("clock", "--speed=1")
    kubectl("delete", "cronjob/daily", "pod/crashing", "--wait=false")


def test_machines_join_after_steps_of_the_clock_and_beside_a_skew(new_cluster: Callable[..., Cluster]) -> None:
    growing = new_cluster("growing")
    growing.up("--workers=0")
    growing("clock", "+3d")
    growing("machine", "add")
    assert re.search(r"\s23h\s", growing.typed("controlplane", "kubeadm token create && kubeadm token list"))
    growing("clock", "+3h")
    growing("machine", "add", "--control-plane")
    # The first control plane creates the next token, and the second one must not find it expired.
    growing("chaos", "clock", "cp1", "-90m")
    growing("machine", "add")
    growing("chaos", "heal")
    assert len(growing.kubectl("get", "nodes", "-o", "name").split()) == 4
    growing.remove()


def test_five_minutes_evict_from_a_dead_node_and_end_a_lease_and_disturb_nobody_who_lives(own: Cluster) -> None:
    kubectl = own.kubectl
    patient = {
        "key": "node.kubernetes.io/unreachable",
        "operator": "Exists",
        "tolerationSeconds": 3600,
        "effect": "NoExecute",
    }
    kubectl("run", "usual", "--image=nginx")
    kubectl("run", "patient", "--image=nginx", "--overrides", json.dumps({"spec": {"tolerations": [patient]}}))
    kubectl.wait("condition=Ready", "pod/usual", "pod/patient")
    lease = own.typed("controlplane", f"{ETCDCTL} lease grant 280").split()[1]
    before = undisturbed(own)

    own("machine", "kill", "node01")
    own("clock", "+5m")

    kubectl.wait(EVICTED, "pod/usual", timeout_s=120)
    eventually(lambda: "already expired" in own.typed("controlplane", f"{ETCDCTL} lease timetolive {lease}"))
    assert not kubectl.jsonpath("{.metadata.deletionTimestamp}", "pod/patient")
    own("clock", "+1h")
    kubectl.wait(EVICTED, "pod/patient")
    assert undisturbed(own) == before


@pytest.mark.logs("Unauthorized|certificate has expired")  # It lasts until the test has renewed the certificates.
def test_a_year_ends_the_certificates_and_their_renewal_heals(own: Cluster) -> None:
    if "running" not in [machine["state"] for machine in own.status()["machines"] if machine["name"] == "node01"]:
        own("machine", "start", "node01")
    own.kubectl.wait("condition=Ready", "nodes", "--all")

    stepped = own.run("clock", "+1y")

    # the kubelets have renewed theirs on the way
    assert re.fullmatch(r"warning: \d+ certificates have expired.*\n", stepped.stderr)
    assert "You must be logged in to the server" in own.kubectl.refused("get", "nodes")
    assert re.search(
        r"^apiserver .* <invalid> ", own.on("controlplane", "kubeadm", "certs", "check-expiration"), re.MULTILINE
    )
    own.on("node01", "systemctl", "restart", "kubelet")
    refusal = "tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time"
    eventually(lambda: refusal in own("logs", "node01", "kubelet"))

    own.on("controlplane", "kubeadm", "certs", "renew", "all")
    own("machine", "reboot", "controlplane")
    own.kubeconfig.write_text(own("kubeconfig"))
    eventually(lambda: own.kubectl.run("run", "healed", "--image=nginx").returncode == 0)
    own.kubectl.wait("condition=Ready", "pod/healed", timeout_s=120)


def test_a_cluster_whose_certificates_ended_while_it_was_down_comes_up_at_its_own_time(own: Cluster) -> None:
    own("clock", "--speed=10")
    before = offset_s(own)
    own("down")
    assert "Speed:   1\n" in own("clock", "+11y")
    assert "certificates that had expired" in own.up()
    assert offset_s(own) >= before + 11 * 365 * DAY_S
    own.kubectl("create", "deployment", "later", "--image=nginx")
    own.kubectl.wait("condition=Available", "deployment/later", timeout_s=120)
    # by the new CA
    own.kubectl.in_namespace("kube-system").wait(
        "condition=Ready", "pods", "--selector=k8s-app=kube-dns", timeout_s=120
    )


@pytest.mark.batch
@pytest.mark.needs("faketime", "java")
def test_a_spawned_jvm_sees_a_step_or_is_named(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = new_cluster("java")
    cluster.up("--workers=0")
    recipe = next(text for language, text in blocks("docs/clock.md") if language == "sh")
    (library,) = Path("/usr/lib").glob("*/faketime/libfaketime.so.1")
    variables = [f"LD_PRELOAD={library}", *re.findall(r"FAKETIME\w+=\w+", recipe)]
    (tmp_path / "Ticker.java").write_text(TICKER)
    settings = {
        "plain": [],
        "as-in-a-pod": ["FAKETIME_TIMESTAMP_FILE=/run/kubette-clock/faketime"],
        "astray": [f"FAKETIME_TIMESTAMP_FILE={tmp_path}/faketime"],
        "overridden": ["FAKETIME=+0"],
    }
    logs = []
    for name, more in settings.items():
        command = ["env", *variables, *more, "java", f"{tmp_path}/Ticker.java"]
        logs.append(Path(json.loads(cluster("spawn", "-o", "json", "--program", name, "--", *command))["log"]))
        eventually(logs[-1].read_text, bool, timeout_s=120)

    def days_ahead() -> list[int]:
        return [round((int(log.read_text().split()[-1]) - time.time()) / DAY_S) for log in logs]

    for total in (2, 4):
        report = json.loads(cluster("clock", "+2d", "-o", "json"))
        eventually(days_ahead, [total, total, 0, 0].__eq__)
        assert list(report["reasonsForHostTime"]) == ["program/astray", "program/overridden"]
    cluster.remove()
