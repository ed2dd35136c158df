"""The rehearsal of an upgrade checks releases, kubeadm's preflight, certificates and API versions."""

import base64
import copy
import datetime
import gzip
import json
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding

from harness.clusters.saved_cluster import NOW, SavedCluster, extra_args
from harness.samples.originals import Original
from kubette.api import releases
from kubette.importer.reading.contents import Cause, LeftOut
from kubette.importer.reading.errors import InputError
from kubette.rehearsal.findings import Severity
from kubette.rehearsal.upgrade import api_versions, archives
from kubette.rehearsal.upgrade.inventory import Inventory

FLOW_CONTROL = "flowcontrol.apiserver.k8s.io"
ENCRYPTED_RELEASE = LeftOut(Cause.UNDECRYPTED, "secrets", "shop/sh.helm.release.v1.a.v1", "")


@pytest.mark.parametrize(
    ("target", "cause"), [("1.32.9", "already runs"), ("1.33.4", "already runs"), ("1.99", "knows")]
)
def test_a_senseless_target_is_refused(tmp_path: Path, target: str, cause: str) -> None:
    with pytest.raises(InputError, match=cause):
        SavedCluster(tmp_path).rehearse(target)


def test_the_steps_take_one_minor_release_at_a_time(tmp_path: Path) -> None:
    steps = SavedCluster(tmp_path).rehearse("1.35.2").steps
    assert [step for step in steps if "upgrade apply" in step] == [
        "1.34: On cp1, install kubeadm v1.34.13 and run `kubeadm upgrade apply v1.34.13`.",
        "1.35: On cp1, install kubeadm v1.35.2 and run `kubeadm upgrade apply v1.35.2`.",
    ]
    assert len([step for step in steps if "upgrade node" in step]) == 4


def test_an_unfinished_upgrade_starts_from_the_oldest_server(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.container("Pod/kube-apiserver-cp1")["image"] = "registry.k8s.io/kube-apiserver:v1.34.1"
    assert saved.rehearse("1.34.1").start == "v1.33.4"
    assert saved.stages("1.35.0") == {}
    saved.container("Pod/kube-apiserver-cp1")["image"] = "registry.k8s.io/kube-apiserver:v1.35.0"
    assert saved.stages("1.35.0") == {"unsupported-skew:kube-apiserver": ""}


def test_a_kubelet_may_be_three_releases_behind_the_next(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.info("w1")["kubeletVersion"] = "v1.31.0"
    saved.info("w2")["kubeletVersion"] = "v1.30.9"
    saved.info("cp2")["kubeletVersion"] = "v1.34.0"
    assert saved.stages("1.36.0") == {"old-kubelet:node/w2": "1.34"}
    assert "unsupported-skew:kubelet/cp2" in saved.stages("1.36.0", Severity.NOTE)


def test_etcd_must_not_skip_a_minor_release(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.36.0")
    saved.container("Pod/etcd-cp2")["image"] = "registry.k8s.io/etcd:3.5.24-0"
    assert saved.stages("1.37.0") == {"old-etcd:etcd/cp2": "1.37"}


def test_releases_before_the_oldest_leave_the_verdict_open(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.30.0", apiServer=extra_args(insecure_port="0"))
    for node in ("cp1", "cp2"):
        saved.container(f"Pod/kube-apiserver-{node}")["image"] = "registry.k8s.io/kube-apiserver:v1.25.3"
    saved.kubeadm["kubernetesVersion"] = "v1.25.3"
    saved.info("w1")["containerRuntimeVersion"] = "containerd://1.5.9"
    assert saved.stages("1.31.4") == {
        "old-runtime:containerd/1.5.9": "1.26",
        "refused-setting:kube-apiserver/insecure-port": "1.30",
    }
    assert saved.stages("1.31.4", Severity.UNDECIDED) == {"unseen:old-releases": "1.26"}
    assert "kubeadm upgrade apply v1.26.PATCH" in saved.rehearse("1.31.0").steps[1]


def test_an_old_runtime_is_a_note_and_an_old_kernel_stops_one_kubeadm(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.32.3")
    saved.info("w1").update(kernelVersion="4.18.0-553.el8", containerRuntimeVersion="containerd://1.7.2")
    assert saved.stages("1.35.0") == {"old-kernel:node/w1": "1.33"}
    assert saved.stages("1.35.0", Severity.NOTE)["aging-runtime:containerd/1.7.2"] == "1.35"


def test_cgroup_v1_stops_the_kubelet_unless_it_is_allowed(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.34.3")
    assert "unseen:cgroups" in saved.stages("1.35.0", Severity.NOTE)
    saved.info("w2")["kernelVersion"] = "5.4.0"
    metadata = {"name": "w1.1", "namespace": "default"}
    node = {"kind": "Node", "name": "w1"}
    saved.add({"apiVersion": "v1", "kind": "Event", "metadata": metadata, "involvedObject": node, "reason": "CgroupV1"})
    assert saved.stages("1.35.0") == {"cgroup-v1:node/w1": "1.35"}
    assert saved.stages("1.35.0", Severity.UNDECIDED) == {"unseen:cgroups": "1.35"}
    assert saved.stages("1.34.4") == {}
    saved.kubelet["failCgroupV1"] = False
    assert {one.severity for one in saved.rehearse("1.35.0").findings} == {Severity.NOTE}


def test_an_old_version_of_kubeadm_config_only_counts_if_no_upgrade_rewrites_it(tmp_path: Path) -> None:
    def stages(start: str) -> dict[str, str]:
        saved = SavedCluster(tmp_path, start)
        saved.kubeadm = {"apiVersion": "kubeadm.k8s.io/v1beta3", "kubernetesVersion": start}
        return saved.stages("1.37.0")

    assert stages("v1.35.0") == {}
    assert stages("v1.36.0") == {"kubeadm-refuses:configmap/kubeadm-config": "1.37"}


def test_all_that_stops_the_preflight_is_listed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    saved = SavedCluster(tmp_path)
    saved.kubeadm |= {"kubernetesVersion": "v1.32.0", "featureGates": {"EtcdLearnerMode": True}, "typo": 1}
    saved.proxy["apiVersion"] = "kubeproxy.config.k8s.io/v1"
    saved.remove("ConfigMap/kubelet-config", "Pod/kube-scheduler-cp2")
    saved.objects["Node/cp2"]["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    del saved.objects["Node/w1"]["metadata"]["annotations"]
    del saved.objects["Pod/kube-apiserver-cp1"]["metadata"]["annotations"]
    assert set(saved.stages("1.34.0")) == {
        "kubeadm-refuses:configmap/kubeadm-config",
        "kubeadm-refuses:configmap/kubelet-config",
        "kubeadm-refuses:configmap/kube-proxy",
        "no-endpoint:node/cp1",
        "not-ready:node/cp2",
        "no-mirror-pod:node/cp2",
        "no-cri-socket:node/w1",
    }
    assert "removed-gate:kubeadm/EtcdLearnerMode" in saved.stages("1.34.0", Severity.NOTE)
    assert capsys.readouterr().err == ""


def test_coredns_bites_at_the_first_upgrade_that_changes_it(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.31.4")
    data = saved.objects["ConfigMap/coredns"]["data"]
    data["Corefile"] = data["Corefile"].replace("loop", "whoami\n    log {\n    colour\n    }")
    assert saved.stages("1.34.0") == {"coredns:corefile/whoami": "1.33", "coredns:corefile/log/colour": "1.33"}
    saved.container("Deployment/coredns")["image"] = "coredns:v1.12.1"
    assert saved.stages("1.32.0") == {"coredns:deployment/kube-system/coredns": "1.32"}


@pytest.mark.parametrize(
    ("kind", "name"),
    [("ConfigMap", "kubeadm-config"), ("Pod", "node/cp2/static-pods"), ("Deployment", "coredns"), ("Node", "nodes")],
)
def test_a_dump_without_a_needed_kind_is_undecided(tmp_path: Path, kind: str, name: str) -> None:
    saved = SavedCluster(tmp_path)
    saved.remove(f"{kind}/")
    assert saved.stages("1.34.0") == {}
    assert f"unseen:{name}" in saved.stages("1.34.0", Severity.UNDECIDED)


def certificate(days: int) -> str:
    key = ed25519.Ed25519PrivateKey.generate()
    name = x509.Name.from_rfc4514_string("CN=test")
    end = datetime.datetime.fromtimestamp(NOW, datetime.UTC) + datetime.timedelta(days)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, end - datetime.timedelta(999), end)
    return builder.sign(key, None).public_bytes(Encoding.PEM).decode()


def test_certificates_fail_once_they_have_expired(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    metadata = {"name": "extension-apiserver-authentication", "namespace": "kube-system"}
    data = {"client-ca-file": certificate(-1) + certificate(3000), "requestheader-client-ca-file": certificate(200)}
    saved.add({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
    days = {"apiserver": 20, "front-proxy-client": 200, "etcd/peer": -1, "etcd/ca": -2}
    saved.archives["cp2"] = {f"etc/kubernetes/pki/{stem}.crt": certificate(left) for stem, left in days.items()}
    assert {name: one.severity for name, one in saved.findings("1.34.0").items() if name.startswith("expir")} == {
        "expired-certificate:etcd-ca": Severity.FAILS,
        "expired-certificate:cp2/etcd-peer": Severity.FAILS,
        "expiring-certificate:front-proxy-ca": Severity.NOTE,
        "expiring-certificate:cp2/apiserver": Severity.NOTE,
    }


def helm_release(name: str, revision: int, status: str, *kinds: str) -> dict[str, Any]:
    manifest = "".join("---\n# Source: a\napiVersion: {}\nkind: {}\n".format(*kind.split()) for kind in kinds)
    encoded = base64.b64encode(base64.b64encode(gzip.compress(json.dumps({"manifest": manifest}).encode())))
    labels = {"name": name, "owner": "helm", "status": status}
    metadata = {"name": f"sh.helm.release.v1.{name}.v{revision}", "namespace": "shop", "labels": labels}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"release": encoded.decode()}}


def test_only_a_deployed_helm_release_needs_its_api_versions(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.31.4")
    old = f"{FLOW_CONTROL}/v1beta3 FlowSchema"
    saved.add(helm_release("a", 1, "superseded", old))
    saved.add(helm_release("a", 2, "deployed", "apps/v1 Deployment", "example.com/v1beta1 Cache"))
    saved.add(helm_release("b", 1, "deployed", old, "policy/v1beta1 PodDisruptionBudget"))
    saved.add(helm_release("c", 1, "deployed") | {"data": {"release": "YQ=="}})
    assert {name: (one.severity, one.stage) for name, one in saved.findings("1.33.0").items() if "helm" in name} == {
        f"removed-api:helm/shop/b/{FLOW_CONTROL}/v1beta3/FlowSchema": (Severity.FAILS, "1.32"),
        "unserved-api:helm/shop/b/policy/v1beta1/PodDisruptionBudget": (Severity.NOTE, ""),
        "unseen:helm/shop/c": (Severity.NOTE, ""),
    }
    assert saved.stages("1.31.5") == {}


def test_a_client_of_a_removed_version_may_still_run(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.31.4")
    written = {"argo": "v1beta3", "api-priority-and-fairness-config-producer-v1": "v1beta3", "gone": "v1beta1"}
    fields = [{"manager": name, "apiVersion": f"{FLOW_CONTROL}/{version}"} for name, version in written.items()]
    metadata = {"name": "a", "managedFields": fields}
    kind = "PriorityLevelConfiguration"
    saved.add({"apiVersion": f"{FLOW_CONTROL}/v1", "kind": kind, "metadata": metadata, "spec": {"type": "Exempt"}})
    assert saved.stages("1.32.0", Severity.UNDECIDED) == {
        f"removed-api:client/argo/{FLOW_CONTROL}/v1beta3/{kind}": "1.32"
    }


def test_a_definitions_old_stored_version_is_noted(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    versions = [{"name": name, "served": True, "storage": name == "v2"} for name in ("v1", "v2")]
    spec = {"group": "a.io", "scope": "Cluster", "names": {"kind": "B", "plural": "bs"}, "versions": versions}
    header = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    saved.add(header | {"metadata": {"name": "bs.a.io"}, "spec": spec, "status": {"storedVersions": ["v1", "v2"]}})
    assert [name for name in saved.findings("1.34.0") if "crd" in name] == ["old-stored-version:crd/bs.a.io/v1"]


def test_the_printed_command_collects_no_credentials(tmp_path: Path) -> None:
    wanted = {"manifests/etcd.yaml": "kind: Pod", "pki/ca.crt": certificate(1), "kubelet.conf.d/a.conf": "maxPods: 1"}
    secret = {
        "admin.conf": "client-key-data: YQ==",
        "pki/both.crt": "-----BEGIN EC PRIVATE KEY-----",
        "encryption.yaml": "secret: YQ==",
        "webhook.json": '{"token": "a"}',
        "tokens.csv": "a,b,c",
        "tmp/kubeadm-backup/etcd.yaml": "kind: Pod",
    }
    for path, text in (wanted | secret).items():
        (tmp_path / "etc/kubernetes" / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "etc/kubernetes" / path).write_text(text)
    command = archives.COMMAND.replace("sudo ", "").replace(" /", " ./").replace("$(hostname)", "node")
    subprocess.run(["bash", "-c", command], cwd=tmp_path, check=True)
    with tarfile.open(tmp_path / "node.tar.gz") as archive:
        assert {name.removeprefix("./etc/kubernetes/") for name in archive.getnames()} == set(wanted)


def test_a_providers_cluster_is_checked_by_its_nodes(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.34.3")
    saved.remove("Pod/", "ConfigMap/", "Node/cp")
    saved.info("w1").update(kubeletVersion="v1.34.3-eks-1", kernelVersion="5.10.0")
    saved.archives["w1"] = {"etc/default/kubelet": "", "var/lib/kubelet/config.yaml": "failCgroupV1: false"}
    assert {one.severity for one in saved.rehearse("1.35.0").findings} == {Severity.NOTE}
    assert "unseen:control-plane" in saved.findings("1.35.0")
    saved.remove("Node/")
    with pytest.raises(InputError, match="do not show the cluster's release"):
        saved.rehearse("1.35.0")


def test_an_external_etcd_is_left_alone(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.container("Pod/etcd-cp1")["command"].append("--quota-backend-bytes=1")
    files = {"caFile": "etcd/ca.crt", "certFile": "apiserver-etcd-client.crt", "keyFile": "apiserver-etcd-client.key"}
    external = {key: f"/etc/kubernetes/pki/{name}" for key, name in files.items()}
    saved.kubeadm["etcd"] = {"external": external | {"endpoints": ["https://127.0.0.1:2379"]}}
    assert saved.stages("1.34.0") == {}
    assert "unseen:etcd" in saved.findings("1.34.0")


def test_a_runtime_that_does_not_tell_its_version_is_not_called_old(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.34.3")
    saved.info("w1")["containerRuntimeVersion"] = "containerd://Unknown"  # The kubelet cannot reach it.
    saved.info("w2")["containerRuntimeVersion"] = "containerd://2.0.0"
    assert [name for name in saved.findings("1.35.0") if "runtime" in name] == []


@pytest.mark.parametrize(
    ("start", "target", "how", "expected"),
    [
        ("1.31.4", "1.32.0", {}, [("undecided", False)]),
        ("1.32.0", "1.32.5", {}, [("note", False)]),
        ("1.31.4", "1.32.0", {"is_whole": True}, []),
        ("1.31.4", "1.32.0", {"is_whole": True, "left_out": [ENCRYPTED_RELEASE]}, [("undecided", True)]),
    ],
)
def test_unseen_helm_releases_are_a_doubt_only_if_a_version_goes(start: str, target: str, how: dict, expected) -> None:
    found = api_versions.of_helm(Original().survey(**how), releases.parse(start), releases.parse(target))
    assert [(one.severity, "encryption configuration" in one.change) for one in found] == expected


@pytest.mark.parametrize(("start", "severity"), [("1.31.4", "fails"), ("1.32.0", "note")])
def test_helm_may_keep_a_release_uncompressed_in_a_config_map(start: str, severity: str) -> None:
    manifest = f"apiVersion: {FLOW_CONTROL}/v1beta3\nkind: FlowSchema\n"
    data = {"release": base64.b64encode(json.dumps({"manifest": manifest}).encode()).decode()}
    original = Original()
    original.add("v1", "Secret", "unrelated", metadata={"labels": {"status": "deployed"}})
    original.add("v1", "ConfigMap", "sh.helm.release.v1.a.v1", metadata={"labels": {"status": "deployed"}}, data=data)
    found = api_versions.of_helm(original.survey(), releases.parse(start), releases.parse("1.32.5"))
    assert [one.severity for one in found] == [severity]


def test_a_client_counts_only_for_a_version_that_goes_on_the_way() -> None:
    def rules(original: Original) -> list[str]:
        found = api_versions.of_clients(original.survey(), releases.parse("1.32.0"), releases.parse("1.33.0"))
        return [one.rule for one in found]

    original = Original()
    fields = [{"manager": "argo", "apiVersion": f"{FLOW_CONTROL}/{version}"} for version in ("v1beta3", "v1")]
    original.add(f"{FLOW_CONTROL}/v1", "FlowSchema", "a", "", metadata={"managedFields": fields})
    original.node("a")
    assert rules(original) == []
    original.drop("FlowSchema")
    assert rules(original) == ["unseen"]


def test_a_snapshot_lacks_only_what_could_not_be_read_in_kube_system() -> None:
    names = {"configmaps": "kube-system/kubeadm-config", "pods": "shop/web"}
    unread = [LeftOut(Cause.UNDECRYPTED, resource, name, "") for resource, name in names.items()]
    inventory = Inventory(Original().survey(is_whole=True, left_out=unread))
    assert (inventory.lacks("configmaps"), inventory.lacks("pods")) == (True, False)


def test_a_kubelets_flag_decides_about_cgroup_v1_unless_the_kubelet_is_new_enough(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.34.3")
    saved.kubelet["failCgroupV1"] = False
    for name, value in (("w1", "true"), ("w2", "false"), ("cp1", "true")):
        saved.archives[name] = {"var/lib/kubelet/kubeadm-flags.env": f"KUBELET_KUBEADM_ARGS=--fail-cgroupv1={value}"}
    saved.info("cp1")["kubeletVersion"] = "v1.35.0"
    assert saved.findings("1.35.0")["unseen:cgroups"].cause.endswith("the cgroups of w1.")


def test_what_only_resembles_an_obstacle_does_not_stop_an_upgrade(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.34.3")
    saved.objects["Node/cp1"]["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    del saved.objects["Node/w1"]["metadata"]["annotations"]
    saved.info("w2")["kernelVersion"] = "4.18.0"
    saved.kubelet["failCgroupV1"] = False
    namesake = copy.deepcopy(saved.objects["Pod/kube-scheduler-cp1"])
    namesake["metadata"] |= {"namespace": "tenant", "uid": "1"}
    namesake["spec"]["containers"][0]["command"].append("--unknown")
    saved.objects["namesake"] = namesake
    other = copy.deepcopy(saved.objects["Deployment/coredns"])
    other["metadata"] |= {"name": "metrics", "labels": {}}
    other["spec"]["template"]["spec"]["containers"][0]["image"] = "metrics:v9.9.9"
    saved.add(other)
    notes = {"unseen:certificates", "unseen:kubelet-files", "unseen:managed-fields"}
    assert {name: one.severity for name, one in saved.findings("1.35.0").items()} == dict.fromkeys(notes, "note")


def test_no_api_server_is_taken_back_to_an_older_release(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.container("Pod/kube-apiserver-cp1")["image"] = "registry.k8s.io/kube-apiserver:v1.34.1"
    with pytest.raises(InputError, match="already runs v1.34.1"):
        saved.rehearse("1.34.0")
