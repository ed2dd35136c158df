"""What `kubeadm join` does to a worker, to a further control plane and to etcd."""

import re

import pytest

from harness.clusters.kubeadm_fakes import MAPS, PODS, node
from harness.clusters.kubeadm_machine import (
    KEY,
    KUBELET_CERTIFICATE,
    TOKEN,
    assert_printed,
)

pytestmark = pytest.mark.root

DISCOVERY = f"192.0.2.10:6443 --token {TOKEN} --discovery-token-unsafe-skip-ca-verification"
WORKER = f"join {DISCOVERY}"
CONTROL_PLANE = f"{WORKER} --control-plane --certificate-key {KEY}"
BY_TOKEN = {
    "bootstrapToken": {"apiServerEndpoint": "192.0.2.10:6443", "token": TOKEN, "unsafeSkipCAVerification": True}
}


def test_a_worker_gets_the_ca_and_the_clusters_settings_and_drops_its_token(new, first_init):
    data = new.api.objects[f"{MAPS}/kubelet-config"]["data"]
    data["kubelet"] += "maxPods: 7\n"
    assert_printed(
        new.ok(WORKER),
        """
        [preflight] Running pre-flight checks
        [preflight] Reading configuration from the "kubeadm-config" ConfigMap …
        [preflight] Use 'kubeadm init phase upload-config …
        [kubelet-start] Writing …/kubeadm-flags.env"
        [kubelet-start] Writing …/instance-config.yaml"
        [patches] Applied patch of type … to target "kubeletconfiguration"
        [kubelet-start] Writing …/config.yaml"
        [kubelet-start] Starting the kubelet
        [kubelet-check] Waiting for a healthy kubelet …
        [kubelet-check] The kubelet is healthy …
        [kubelet-start] Waiting for the kubelet to perform the TLS Bootstrap
        This node has joined the cluster:
        * Certificate signing request was sent …
        * The Kubelet was informed …
        Run 'kubectl get nodes' …
        """,
    )
    assert {name for name in new.files() if not name.startswith("/var")} == {"kubelet.conf", "pki/ca.crt"}
    assert new.path("manifests").is_dir()
    assert new.text("pki/ca.crt") == first_init.machine.text("pki/ca.crt")
    assert new.yaml("kubelet.conf")["users"][0]["user"] == {"token": TOKEN}
    assert new.yaml("/var/lib/kubelet/config.yaml")["maxPods"] == 7
    assert "taints" not in new.text("/var/lib/kubelet/kubeadm-flags.env")
    assert (new.api.writes, new.runtime.images, list(new.etcd.members)) == ([], [], [10])
    trust = [(settings.insecure_skip_tls_verify, settings.token) for settings, _, _ in new.api.requests[:3]]
    assert trust == [(True, ""), (False, TOKEN), (False, TOKEN)]
    again = re.findall(r"(\S+) already exists", new.fails(WORKER))
    assert again == ["/etc/kubernetes/kubelet.conf", "/etc/kubernetes/pki/ca.crt"]


def test_a_control_plane_shares_the_cas_and_becomes_a_voter(new, first_init):
    out = new.ok(CONTROL_PLANE)
    first = first_init.machine.files()
    own = new.files()
    assert own.keys() == first.keys() - {"super-admin.conf", KUBELET_CERTIFICATE}
    shared = {name for name in own if name.endswith(".key") and own[name] == first[name]}
    assert shared == {"pki/ca.key", "pki/etcd/ca.key", "pki/front-proxy-ca.key", "pki/sa.key"}
    assert {number: each.isLearner for number, each in new.etcd.members.items()} == {10: False, 11: False}
    assert [word for word in new.container("etcd")["command"] if "initial-cluster" in word] == [
        "--initial-cluster=cp=https://192.0.2.10:2380,new=https://192.0.2.11:2380",
        "--initial-cluster-state=existing",
    ]
    registered = new.api.objects["/api/v1/nodes/new"]
    assert registered["spec"] == {"taints": [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]}
    assert "node-role.kubernetes.io/control-plane" in registered["metadata"]["labels"]
    assert new.server("kubelet.conf") == "https://192.0.2.11:6443"
    assert new.systemctl == ["restart kubelet"] * 2
    assert len(new.runtime.images) == 7
    for step in (
        "before initializing the new control plane",
        "[download-certs] Downloading",
        "[download-certs] Saving",
        "[certs] Valid certificates",
        "[kubeconfig] Generating",
        "[check-etcd] Checking",
        "[etcd] Announced",
        "[etcd] Waiting",
        "kube-scheduler is healthy",
        "* A new etcd member was added",
    ):
        assert out.count(step) == 1, step


def test_a_dry_run_joins_nothing(new, monkeypatch):
    monkeypatch.setenv("KUBEADM_JOIN_DRYRUN_DIR", "/dry")
    assert new.ok(f"{WORKER} --dry-run").count("Would write file") == 3
    out = new.ok(f"{CONTROL_PLANE} --dry-run")
    for step in (
        "Would check that the etcd",
        "Would add this machine",
        "Would wait for the kubelet",
        "Finished dry-running",
    ):
        assert step in out
    assert "is healthy after" not in out
    assert new.path("/dry/apiserver.crt").exists()
    assert (new.files(), new.api.writes, new.systemctl, list(new.etcd.members)) == ({}, [], [], [10])


def test_an_external_etcd_gets_no_member(new):
    new.edit_cluster(etcd={"external": {"endpoints": ["http://etcd.test:2379"]}})
    out = new.ok(CONTROL_PLANE)
    assert "Skipping etcd check in external mode" in out
    assert "no local stacked instance added" in out
    assert [name for name in new.files() if "etcd" in name] == new.etcd.urls == []


def test_a_name_can_be_taken_over_only_from_a_node_that_is_not_ready(new):
    assert 'a Node with name "cp" and status "Ready" already exists' in new.fails(f"{WORKER} --node-name cp")
    left = re.findall(r"([^/]+) already exists", new.fails(WORKER))
    assert left == ["bootstrap-kubelet.conf", "ca.crt"]
    new.run("reset -f")
    new.api.refusals = {"/nodes/": 403}
    assert new.fails(WORKER).endswith('kubelet-start: cannot get Node "new": refused')
    new.run("reset -f")
    new.api.refusals = {}
    new.api.put("/api/v1/nodes/new", node("v1.34.0", "Unknown"))
    new.ok(WORKER)


def test_a_kubelet_that_gets_no_certificate_fails_the_join(new):
    new.kubelet_works = False
    new.write("/patches/kubeletconfiguration.json", {"healthzPort": 0})
    new.configure(
        Join={
            "discovery": BY_TOKEN,
            "caCertPath": "/own/deep/ca.crt",
            "timeouts": {"tlsBootstrap": "1s"},
            "patches": {"directory": "/patches"},
        }
    )
    done = new.run("join --config /config.yaml")
    assert done.err.endswith("failed while waiting for TLS bootstrap: context deadline exceeded")
    assert "journalctl -xeu kubelet" in done.out
    assert re.findall(r"\[kubelet-check\] (\w+)", done.out) == ["Skipping"]
    assert new.path("/own/deep/ca.crt").exists()
    assert not new.path("bootstrap-kubelet.conf").exists()


def test_a_discovery_file_brings_its_own_credentials(new, first_init):
    document = first_init.machine.yaml("admin.conf")
    new.api.refusals = {"cluster-info": 403}
    new.kubelet_works = False
    for user in (document["users"][0]["user"], {"token": "own"}):
        document["users"][0]["user"] = user
        new.write("/found.conf", document)
        new.ok("join phase kubelet-start --discovery-file /found.conf")
        assert new.yaml("bootstrap-kubelet.conf")["users"][0]["user"] == user
    new.api.refusals = {"cluster-info": 500}
    assert "after timeout of 5m0s: refused" in new.fails("join phase kubelet-start --discovery-file /found.conf")
    del document["clusters"][0]["cluster"]["certificate-authority-data"]
    new.write("/found.conf", document)
    assert "has no certificate-authority" in new.fails("join phase kubelet-start --discovery-file /found.conf")


def test_a_control_plane_is_checked_before_it_is_prepared(new):
    assert "as the bind address" in new.fails(f"{CONTROL_PLANE} --apiserver-advertise-address 224.0.0.1")
    assert "failure loading certificate for CA" in new.fails(
        f"join phase control-plane-prepare certs {DISCOVERY} --control-plane"
    )
    new.write("/var/lib/etcd/old")
    assert "/var/lib/etcd is not empty" in new.fails(CONTROL_PLANE)
    assert list(new.files()) == ["/var/lib/etcd/old"]


def test_only_a_healthy_etcd_gets_a_member(new):
    new.configure(
        Join={"discovery": BY_TOKEN, "controlPlane": {"certificateKey": KEY}, "timeouts": {"etcdAPICall": "1s"}}
    )
    new.ok("join phase control-plane-prepare all --config /config.yaml")
    check = "join --config /config.yaml --skip-phases preflight,control-plane-prepare"
    new.etcd.add(12, "other")
    new.etcd.add(13)
    new.etcd.silent = {"https://192.0.2.12:2379"}
    assert new.fails(check).endswith(
        "etcd cluster is not healthy: the status of member https://192.0.2.12:2379 is not available: connection refused"
    )
    new.etcd.silent = {"https://192.0.2.10:2379"}
    assert new.fails(check).endswith("etcd cluster is not healthy: connection refused")
    assert 11 not in new.etcd.members
    new.etcd.silent = set()
    new.etcd.promotions_refused = 1000
    assert new.fails("join phase control-plane-join etcd --config /config.yaml").endswith(
        "the etcd member b is not started"
    )
    del new.api.objects[f"{PODS}/etcd-cp"]
    assert "could not find any etcd endpoints" in new.fails("join phase etcd-join --config /config.yaml")


def test_a_member_is_found_whose_address_begins_with_the_new_one(new):
    new.ok(f"{CONTROL_PLANE} --apiserver-advertise-address 192.0.2.1")
    assert list(new.etcd.members) == [10, 1]


def test_the_phase_etcd_join_alone_follows_the_clusters_configuration(new):
    new.edit_cluster(etcd={"local": {"dataDir": "/data/etcd"}})
    new.configure(Join={"discovery": BY_TOKEN, "controlPlane": {"certificateKey": KEY}})
    new.ok("join phase control-plane-prepare all --config /config.yaml")
    new.ok("join phase etcd-join --config /config.yaml")
    assert "--data-dir=/data/etcd" in new.container("etcd")["command"]


def test_a_phase_without_discovery_flags_finds_the_cluster_by_admin_conf(new):
    assert "/etc/kubernetes/admin.conf" in new.fails("join phase etcd-join --control-plane")
    new.ok(f"join phase control-plane-prepare all {DISCOVERY} --control-plane --certificate-key {KEY}")
    new.path("manifests/kube-scheduler.yaml").unlink()
    new.ok("join phase control-plane-prepare control-plane --control-plane")
    new.ok("join phase etcd-join --control-plane")
    assert new.path("manifests/kube-scheduler.yaml").exists()
    assert list(new.etcd.members) == [10, 11]
