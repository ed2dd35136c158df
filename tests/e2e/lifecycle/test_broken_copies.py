"""A user can save a broken cluster, copy it and come back to it. Nothing switches it off for being broken."""

import subprocess
from collections.abc import Callable

import pytest

import kubette
from harness.clusters import doctor_visits
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = pytest.mark.batch

TIMEOUT_S = 400.0
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
BREAK_API = f"sed -i s/--authorization-mode=/--authorisation-mode=/ {MANIFEST}"
REPAIR_API = f"sed -i s/--authorisation-mode=/--authorization-mode=/ {MANIFEST}"
WEBHOOK = {
    "apiVersion": "admissionregistration.k8s.io/v1",
    "kind": "ValidatingWebhookConfiguration",
    "metadata": {"name": "gatekeeper"},
    "webhooks": [
        {
            "name": "gatekeeper.example.com",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
            "rules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]}],
        }
    ],
}


def assert_stays_on(cluster: Cluster, done: subprocess.CompletedProcess[str], cause: str) -> None:
    assert done.returncode == 1, done.stderr
    assert f'cluster "{cluster.name}" has not become ready, and stays on' in done.stderr
    assert cause in done.stderr.partition("stays on")[2]
    status = cluster.status()
    assert {machine["state"] for machine in status["machines"]} == {"running"}
    assert not status["operations"]


def test_a_webhook_that_blocks_the_nodes_can_be_deleted_in_a_fork(scratch_cluster: Callable[[str], Cluster]) -> None:
    original = scratch_cluster("original")
    copy = scratch_cluster("copy")
    original.boot_prepared(workers=0)
    original.kubectl.apply(WEBHOOK)
    original("down")

    assert_stays_on(copy, original.run("fork", copy.name, timeout_s=TIMEOUT_S), "gatekeeper")

    assert copy.kubectl("config", "current-context").strip() == "kubette-copy"
    copy.kubectl("delete", "validatingwebhookconfiguration", "gatekeeper")
    doctor_visits.wait_healthy(copy)


def test_a_checkpoint_without_an_api_is_booted_and_repaired(scratch_cluster: Callable[[str], Cluster]) -> None:
    cluster = scratch_cluster("saved")
    cluster.boot_prepared(workers=0)
    cluster.kubectl("create", "configmap", "before")
    cluster.typed("controlplane", BREAK_API)
    eventually(lambda: cluster.kubectl.run("get", "--raw=/readyz").returncode)
    opened = kubette.Cluster.open(cluster.name, home=cluster.home)
    broken = opened.checkpoint()
    cluster.typed("controlplane", REPAIR_API)

    with pytest.raises(kubette.NotReadyError) as raised:
        opened.rollback(broken)

    assert "authorisation-mode" in raised.value.diagnosis
    assert raised.value.cluster_name == cluster.name
    opened.machines["controlplane"].run(REPAIR_API)
    assert opened.get("configmap", "before")


def test_a_restore_ends_although_the_api_server_cannot_start(scratch_cluster: Callable[[str], Cluster]) -> None:
    cluster = scratch_cluster("restored")
    cluster.boot_prepared(workers=0)
    cluster("backup")
    cluster.kubectl("create", "configmap", "later")
    cluster.typed("controlplane", BREAK_API)

    assert_stays_on(cluster, cluster.run("restore", "--yes", timeout_s=TIMEOUT_S), "authorisation-mode")

    cluster.typed("controlplane", REPAIR_API)
    names = eventually(lambda: cluster.kubectl("get", "configmaps", "-o", "name"), timeout_s=120)
    assert names.split() == ["configmap/kube-root-ca.crt"]


def test_machine_start_names_what_keeps_its_node_away(scratch_cluster: Callable[[str], Cluster]) -> None:
    cluster = scratch_cluster("started")
    cluster.boot_prepared(workers=1)
    cluster.typed("node01", "echo KUBELET_EXTRA_ARGS=--max-pod=3 >/etc/default/kubelet")
    cluster("machine", "stop", "node01")

    assert_stays_on(cluster, cluster.run("machine", "start", "node01", timeout_s=TIMEOUT_S), "max-pod")

    cluster.typed("node01", "rm /etc/default/kubelet")
    cluster("machine", "stop", "node01")
    cluster("machine", "start", "node01")
    assert cluster.kubectl.jsonpath("{.status.conditions[?(@.type=='Ready')].status}", "node", "node01") == "True"
