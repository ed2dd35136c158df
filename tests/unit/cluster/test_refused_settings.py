"""`kubette config check` names all the settings with which a real component of the release does not start."""

from pathlib import Path

import pytest
import yaml

from harness.tls import pki
from kubette.cli.__main__ import main

UNMET = "MatchLabelKeysInPodTopologySpreadSelectorMerge is enabled, but depends on features that are disabled"


@pytest.fixture
def errors(tmp_path, capsys, monkeypatch):
    """Check a configuration, and return what the command says about it."""
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))

    def check(release, **settings):
        file = tmp_path / "cluster.yaml"
        file.write_text(yaml.safe_dump({"kubernetesVersion": release, **settings}))
        code = main(["config", "check", str(file)])
        said = capsys.readouterr().err
        assert code == (1 if said else 0), said
        return said

    return check


def of_api_server(**flags):
    return {"extraArgs": {"kube-apiserver": {name.replace("_", "-"): value for name, value in flags.items()}}}


def patched(kind, **fields):
    return {"kubeadmPatches": [{"kind": kind, **fields}]}


def with_flag_in_manifest(target, flag):
    operation = {"op": "add", "path": "/spec/containers/0/command/-", "value": flag}
    return [{"target": target, "type": "json", "patch": [operation]}]


@pytest.mark.parametrize(
    ("passes", "fails", "settings", "words"),
    [
        ("1.33", "1.34", of_api_server(feature_gates="PodDisruptionConditions=true"), "gate: PodDisruptionConditions"),
        ("1.37", "1.38", {"featureGates": {"NodeSwap": True}}, "unrecognized feature gate: NodeSwap"),
        ("1.34", "1.35", {"featureGates": {"MatchLabelKeysInPodTopologySpread": False}}, UNMET),
        ("1.34", "1.38", {"featureGates": {"AllAlpha": True}}, "WorkloadWithDeployment is enabled, but depends"),
        ("1.36", "1.37", of_api_server(advertise_address="127.0.0.1"), "may not be in the loopback range"),
        ("1.36", "1.37", of_api_server(enable_admission_plugins="PodGroupWorkloadExists"), "is unknown"),
        ("1.35", "1.36", {"runtimeConfig": {"autoscaling/v2beta2": False}}, "has not been registered"),
        ("1.35", "1.36", of_api_server(show_hidden_metrics_for_version="1.34"), "have the value '1.35'"),
        (
            "1.34",
            "1.35",
            of_api_server(requestheader_allowed_names="", requestheader_client_ca_file="/etc/kubernetes/pki/ca.crt"),
            "contain overlapping certificates",
        ),
        ("1.34", "1.35", {"extraArgs": {"kubelet": {"pod-infra-container-image": "a"}}}, "kubelet: unknown flag"),
        ("1.33", "1.34", {"extraArgs": {"etcd": {"enable-v2": True}}, "style": "systemd"}, "not defined: -enable-v2"),
        ("1.31", "1.30", {"proxyMode": "nftables"}, "must be iptables, ipvs or blank"),
        ("1.31", "1.30", patched("KubeProxyConfiguration", nodePortAddresses=["primary"]), "must be a valid CIDR"),
        ("1.36", "1.35", patched("KubeletConfiguration", cpuCFSQuotaPeriod="50ms"), "requires feature gate"),
        ("1.32", "1.33", patched("ClusterConfiguration", featureGates={"EtcdLearnerMode": True}), "EtcdLearnerMode"),
        ("1.36", "1.37", patched("ClusterConfiguration", apiVersion="kubeadm.k8s.io/v1beta3"), "old API spec"),
        ("1.37", "1.36", {"kubeadmPatches": [{"target": "kubeproxydaemonset", "patch": {}}]}, "unknown patch target"),
        (
            "1.36",
            "1.37",
            {"kubeadmPatches": with_flag_in_manifest("kube-controller-manager", "--concurrent-service-syncs=5")},
            "kube-controller-manager: unknown flag: --concurrent-service-syncs",
        ),
    ],
)
def test_a_setting_fails_only_in_the_releases_that_refuse_it(errors, passes, fails, settings, words):
    assert errors(passes, **settings) == ""
    assert words in errors(fails, **settings)


@pytest.mark.parametrize("style", ["kubeadm", "systemd"])
def test_one_run_names_the_mistakes_of_every_component(errors, style):
    said = errors(
        "1.38",
        style=style,
        workers=2,
        featureGates={"SidecarContainers": True, "EphemeralContainers": True},
        runtimeConfig={"apiregistration.k8s.io/v1": False},
        extraArgs={
            "etcd": {"experimental-compaction-batch-limit": 5, "advertise-client-urls": "https://:2379"},
            "kube-apiserver": {"cloud-config": "a", "enable-admission-plugins": "Initializers,Nope"},
            "kube-controller-manager": {"pod-eviction-timeout": "1m", "controllers": "nope"},
            "kube-scheduler": {"leader-elect-resource-lock": "endpointsleases", "log-flush-frequency": "0s"},
            "kubelet": {"max-pods": -1},
        },
    )
    for words in (
        "gate: SidecarContainers",
        "gate: EphemeralContainers",
        "apiregistration.k8s.io/v1 must be enabled",
        "etcd: flag provided but not defined",
        "unknown flag: --cloud-config",
        '"Initializers" is unknown',
        '"Nope" is unknown',
        "unknown flag: --pod-eviction-timeout",
        "not in the list of known controllers",
        "unexpected empty host",
        "resourceLock value must be",
        'flushFrequency: Invalid value: "0s"',
        "maxPods (--max-pods) -1",
    ):
        assert said.count(words) == 1, words


def test_the_patches_of_each_machine_are_checked(errors):
    of_kubelet = {"target": "kubeletconfiguration", "patch": {"enableSystemLogQuery": True}}
    of_join = {"kind": "JoinConfiguration", "nodeRegistration": {"kubeletExtraArgs": {"register-schedulable": "true"}}}
    machines = [
        {"role": "control-plane"},
        {"role": "control-plane", "kubeadmPatches": with_flag_in_manifest("kube-scheduler", "--port=0")},
        {"kubeadmPatches": [of_kubelet]},
        {"kubeadmPatches": [of_join]},
    ]
    said = errors("1.38", machines=machines)
    assert "kube-scheduler: unknown flag: --port" in said
    assert "enableSystemLogQuery is valid upstream, but not supported" in said
    assert "unknown flag: --register-schedulable" in said


def test_the_files_that_a_mount_brings_are_checked(errors, tmp_path):
    files = tmp_path / "files"
    files.mkdir()
    authority = pki.Authority(files, "ca")
    (files / "bundle.crt").write_text(Path(authority.cert).read_text() * 2)
    (files / "webhook.yaml").write_text("{apiVersion: apiserver.config.k8s.io/v1alpha1, kind: WebhookAdmission}")
    (files / "admission.yaml").write_text("plugins: [{name: MutatingAdmissionWebhook, path: webhook.yaml}]")
    flags = {
        "kube-apiserver": {"admission-control-config-file": "/etc/kubernetes/pki/own/admission.yaml"},
        "kube-controller-manager": {"cluster-signing-cert-file": "/etc/kubernetes/pki/own/bundle.crt"},
    }
    said = errors("1.36", mounts=[f"{files}:/etc/kubernetes/pki/own"], extraArgs=flags)
    assert 'no kind "WebhookAdmission" is registered' in said
    assert "expected 1 certificate, found 2" in said
