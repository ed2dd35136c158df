"""The rehearsal of an upgrade finds the settings that a release refuses, and the edits that kubeadm overwrites."""

from pathlib import Path

import pytest

from harness.clusters.saved_cluster import SavedCluster, extra_args
from kubette.api import releases
from kubette.program_options.refusals import Start
from kubette.rehearsal.findings import Severity
from kubette.rehearsal.upgrade import refused
from kubette.rehearsal.upgrade.starts import Planned
from kubette.stdx import go_yaml

FLAGS_FILE = "var/lib/kubelet/kubeadm-flags.env"
KUBELET_FILE = "var/lib/kubelet/config.yaml"
VOLUME = {"extraVolumes": [{"name": "extra", "hostPath": "/etc/kubernetes/extra", "mountPath": "/extra"}]}
SERVER = "apiserver.config.k8s.io"


def test_a_plain_cluster_reaches_the_newest_release(tmp_path: Path) -> None:
    upgrade = SavedCluster(tmp_path, "v1.30.3").rehearse("1.38.0")
    assert upgrade.start == "v1.30.3"
    assert {one.severity for one in upgrade.findings} == {Severity.NOTE}


def test_each_refused_setting_is_listed_at_its_own_release(tmp_path: Path) -> None:
    gates = "ValidatingAdmissionPolicy=true,KMSv2=true,WatchList=true"
    server = extra_args(
        feature_gates=gates, cloud_provider="external", enable_admission_plugins="PersistentVolumeLabel"
    )
    manager = extra_args(controllers="*,-route,-service", volume_host_cidr_denylist="10.0.0.0/8")
    saved = SavedCluster(tmp_path, "v1.30.3", apiServer=server, controllerManager=manager)
    saved.kubelet["featureGates"] = {"AppArmor": True}
    saved.proxy["featureGates"] = {"KMSv2": True}
    assert saved.stages("1.37.0") == {
        "refused-setting:kube-apiserver/enable-admission-plugins/PersistentVolumeLabel": "1.31",
        "refused-setting:kube-controller-manager/volume-host-cidr-denylist": "1.31",
        "refused-setting:kube-apiserver/feature-gates/ValidatingAdmissionPolicy": "1.32",
        "refused-setting:kube-apiserver/feature-gates/KMSv2": "1.32",
        "refused-setting:kube-proxy/featureGates/KMSv2": "1.32",
        "refused-setting:kube-apiserver/cloud-provider": "1.33",
        "refused-setting:kubelet/featureGates/AppArmor": "1.33",
        "refused-setting:kube-controller-manager/controllers/-route": "1.37",
        "refused-setting:kube-controller-manager/controllers/-service": "1.37",
    }


def test_what_only_kubette_lacks_does_not_count(tmp_path: Path) -> None:
    server = extra_args(contention_profiling="true", runtime_config="storage.k8s.io/v1alpha1=true")
    saved = SavedCluster(tmp_path, apiServer=server, scheduler=extra_args(feature_gates="StorageVersionAPI=true"))
    saved.kubelet |= {"featureGates": {"StorageVersionAPI": True}, "tracing": {"samplingRatePerMillion": 1}}
    saved.proxy |= {"featureGates": {"StorageVersionAPI": True}, "mode": "ipvs"}
    assert saved.stages("1.35.0") == {}


def test_a_feature_that_becomes_beta_may_need_another_api(tmp_path: Path) -> None:
    def undecided(*versions: str) -> dict[str, str]:
        apis = ",".join(f"admissionregistration.k8s.io/{version}=true" for version in versions)
        server = extra_args(feature_gates="MutatingAdmissionPolicy=true", runtime_config=apis)
        return SavedCluster(tmp_path, apiServer=server).stages("1.34.0", Severity.UNDECIDED)

    assert undecided("v1alpha1") == {"maturing-feature:kube-apiserver/MutatingAdmissionPolicy": "1.34"}
    assert undecided("v1alpha1", "v1beta1") == {}


def test_a_pinned_etcd_must_take_the_flags_of_each_kubeadm(tmp_path: Path) -> None:
    found = SavedCluster(tmp_path, etcd={"imageTag": "3.5.24-0"}).findings("1.36.0")
    finding = found["refused-setting:etcd/feature-gates/InitialCorruptCheck"]
    assert finding.stage == "1.36"
    assert "imageTag" in finding.change


def test_each_kubelet_is_checked_with_the_flags_of_its_archive(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    pause = "--pod-infra-container-image=pause"
    saved.archives["w1"] = {FLAGS_FILE: f'KUBELET_KUBEADM_ARGS="{pause} --register-schedulable=true"'}
    saved.archives["w2"] = {FLAGS_FILE: 'KUBELET_KUBEADM_ARGS=""', "etc/default/kubelet": f"KUBELET_EXTRA_ARGS={pause}"}
    # kubeadm removes the pause image from its own file, but not from the user's.
    assert saved.stages("1.35.0") == {
        "refused-setting:kubelet/w1/register-schedulable": "1.34",
        "refused-setting:kubelet/w2/pod-infra-container-image": "1.35",
    }


@pytest.mark.parametrize(
    ("name", "prefix", "more", "node"),
    [
        ("files", "", {"etc/hostname": "W2.example.com\n"}, "w2"),
        ("files", "", {"etc/default/kubelet": "KUBELET_EXTRA_ARGS=--hostname-override=w1"}, "w1"),
        ("all", "nodes/cp2/", {}, "cp2"),
        ("backup-w1-monday", "", {}, "w1"),
        ("w10", "", {}, "w10.tar"),
    ],
)
def test_an_archive_finds_its_node(tmp_path: Path, name: str, prefix: str, more: dict[str, str], node: str) -> None:
    saved = SavedCluster(tmp_path)
    saved.archives[name] = {prefix + FLAGS_FILE: "KUBELET_KUBEADM_ARGS=--cloud-config=/a", **more}
    assert list(saved.stages("1.34.0")) == [f"refused-setting:kubelet/{node}/cloud-config"]


def test_a_saved_directory_is_matched_by_its_address(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, apiServer=extra_args(audit_policy_file="/extra/audit.yaml") | VOLUME)
    pod = saved.objects["Pod/kube-apiserver-cp2"] | {"metadata": {"name": "kube-apiserver"}}
    policy = go_yaml.dump({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "None"}]})
    saved.archives["old"] = {"k/manifests/kube-apiserver.yaml": go_yaml.dump(pod), "k/extra/audit.yaml": policy}
    assert saved.stages("1.34.0", Severity.UNDECIDED) == {"unseen:kube-apiserver/cp1/audit-policy-file": ""}


@pytest.mark.parametrize(
    ("section", "flag", "document", "stage"),
    [
        (
            "apiServer",
            "admission-control-config-file",
            f"{{apiVersion: {SERVER}/v1, kind: AdmissionConfiguration, a: 1}}",
            "1.32",
        ),
        (
            "apiServer",
            "admission-control-config-file",
            f"{{apiVersion: {SERVER}/v1, kind: AdmissionConfiguration, "
            "plugins: [{name: ResourceQuota, path: q.yaml}]}",
            "1.32",
        ),
        ("apiServer", "audit-policy-file", "{apiVersion: audit.k8s.io/v1beta1, kind: Policy}", "1.31"),
        (
            "apiServer",
            "authentication-config",
            f"{{apiVersion: {SERVER}/v1, kind: AuthenticationConfiguration}}",
            "1.31",
        ),
        ("apiServer", "authorization-config", "password: hunter2", "1.31"),
        (
            "scheduler",
            "config",
            "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration, "
            "profiles: [{plugins: {filter: {enabled: [{name: EBSLimits}]}}}]}",
            "1.31",
        ),
    ],
)
def test_a_named_file_is_read_by_its_component(
    tmp_path: Path, section: str, flag: str, document: str, stage: str
) -> None:
    saved = SavedCluster(tmp_path, "v1.30.3", **{section: extra_args(**{flag: "/extra/a.yaml"}) | VOLUME})
    quota = f"{{apiVersion: {SERVER}/v1, kind: ResourceQuotaConfiguration, a: 1}}"
    saved.archives["cp1"] = {"etc/kubernetes/extra/a.yaml": document, "etc/kubernetes/extra/q.yaml": quota}
    program = "kube-scheduler" if section == "scheduler" else "kube-apiserver"
    found = saved.findings("1.32.0")
    assert found[f"refused-file:{program}/cp1/{flag}"].stage == stage
    assert found[f"unseen:{program}/cp2/{flag}"].severity is Severity.UNDECIDED
    assert "hunter2" not in str(found)


def test_the_keys_are_only_asked_for_where_their_rules_change(tmp_path: Path) -> None:
    server = extra_args(encryption_provider_config="/extra/keys.yaml") | VOLUME
    assert SavedCluster(tmp_path, apiServer=server).stages("1.34.0", Severity.UNDECIDED) == {}
    saved = SavedCluster(tmp_path, "v1.30.3", apiServer=server)
    assert len(saved.stages("1.31.0", Severity.UNDECIDED)) == 2
    keys = tmp_path / "keys.yaml"
    rules = [{"resources": ["secrets"], "providers": [{"identity": {}}]}]
    keys.write_text(go_yaml.dump({"apiVersion": f"{SERVER}/v1", "kind": "EncryptionConfiguration", "resources": rules}))
    assert {one.severity for one in saved.rehearse("1.31.0", keys).findings} == {Severity.NOTE}


def test_a_configured_file_needs_its_volume(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.kubeadm["scheduler"] = extra_args(config="/extra/a.yaml")
    assert list(saved.stages("1.34.0")) == [f"unmounted-file:kube-scheduler/{node}/config" for node in ("cp1", "cp2")]


def test_each_edit_of_a_manifest_is_reported_without_its_value(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    spec = saved.objects["Pod/kube-apiserver-cp2"]["spec"]
    container = spec["containers"][0]
    container["command"] += ["--encryption-provider-config=/hunter2/a", "--enable-admission-plugins=AlwaysPullImages"]
    container["command"] += ["--v=4"]
    container["env"] = [{"name": "KEY", "value": "hunter2"}, {"name": "HTTPS_PROXY", "value": "http://a:hunter2@b"}]
    container["resources"] = {}
    container["image"] = "mirror.example/kube-apiserver:v1.33.4"
    for name, path in (("kms", "/run/kms"), ("of-the-host", "/etc/ca-certificates")):
        spec["volumes"].append({"name": name, "hostPath": {"path": path}})
        container["volumeMounts"].append({"name": name, "mountPath": path})
    spec["containers"].append({"name": "sidecar", "image": "a"})
    found = saved.findings("1.35.0")
    assert {name: one.severity for name, one in found.items() if name.startswith("dropped")} == {
        "dropped-flag:kube-apiserver/cp2/encryption-provider-config": Severity.FAILS,
        "dropped-flag:kube-apiserver/cp2/enable-admission-plugins": Severity.FAILS,
        "dropped-volume:kube-apiserver/cp2/kms": Severity.FAILS,
        "dropped-variable:kube-apiserver/cp2/KEY": Severity.FAILS,
        "dropped-container:kube-apiserver/cp2/sidecar": Severity.FAILS,
        "dropped-flag:kube-apiserver/cp2/v": Severity.NOTE,
        "dropped-variable:kube-apiserver/cp2/HTTPS_PROXY": Severity.NOTE,
        "dropped-field:kube-apiserver/cp2/resources": Severity.NOTE,
        "dropped-field:kube-apiserver/cp2/image": Severity.NOTE,
    }
    assert "unreadable" in found["dropped-flag:kube-apiserver/cp2/encryption-provider-config"].cause
    assert "hunter2" not in str(found)


def test_a_refused_value_is_not_repeated_if_it_may_be_secret(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, etcd=extra_args(advertise_client_urls="https://me:hunter2@a"))
    saved.archives["w1"] = {FLAGS_FILE: "KUBELET_KUBEADM_ARGS=--manifest-url-header=hunter2"}
    found = saved.findings("1.34.0")
    assert {"refused-setting:kubelet/w1/manifest-url-header", "refused-setting:etcd/advertise-client-urls"} <= set(
        found
    )
    assert "hunter2" not in str(found)


def test_a_restored_etcd_would_return_to_its_old_data(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.objects["Pod/etcd-cp1"]["spec"]["volumes"][1]["hostPath"]["path"] = "/var/lib/restored"
    assert saved.stages("1.34.0") == {"dropped-flag:etcd/cp1/data-dir": "1.34"}
    # kubeadm leaves an etcd alone while it is newer than its own.
    saved.container("Pod/etcd-cp1")["image"] = "registry.k8s.io/etcd:3.6.6-0"
    assert saved.stages("1.35.0") == {"dropped-flag:etcd/cp1/data-dir": "1.35"}


def test_following_the_advice_ends_the_failure(tmp_path: Path) -> None:
    """The manifests and the kubelet's file keep a setting that the user has removed from the ConfigMaps."""
    server = extra_args(feature_gates="KMSv2=true,WatchList=true", cloud_provider="external")
    saved = SavedCluster(tmp_path, "v1.30.3", apiServer=server)
    saved.archives["w1"] = {KUBELET_FILE: go_yaml.dump(saved.kubelet | {"featureGates": {"AppArmor": True}})}
    saved.kubeadm["apiServer"] = extra_args(feature_gates="APIListChunking=true,WatchList=true")
    assert list(saved.stages("1.33.0")) == ["refused-setting:kube-apiserver/feature-gates/APIListChunking"]
    saved.kubeadm["apiServer"] = extra_args(feature_gates="WatchList=true")
    assert saved.stages("1.33.0") == {}


def test_kubeadm_overwrites_the_kubelets_file_and_the_daemon_set(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    of_kubeadm = {"containerRuntimeEndpoint": "unix:///a", "resolvConf": "/run/systemd/resolve/resolv.conf", "port": 0}
    edits = {"failSwapOn": False, "evictionHard": {"memory.available": "1Gi"}}
    saved.archives["w1"] = {KUBELET_FILE: go_yaml.dump(saved.kubelet | of_kubeadm)}
    saved.archives["w2"] = {KUBELET_FILE: go_yaml.dump(saved.kubelet | edits)}
    saved.container("DaemonSet/kube-proxy")["command"].append("--masquerade-all")
    assert set(saved.stages("1.34.0")) == {
        "dropped-field:kubelet/w2/failSwapOn",
        "dropped-field:kubelet/w2/evictionHard",
        "dropped-flag:kube-proxy/masquerade-all",
    }


def test_kubeadm_brings_back_a_deleted_kube_proxy(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.30.3")
    saved.objects["DaemonSet/kube-proxy"]["metadata"]["name"] = "cilium"
    saved.remove("ConfigMap/kube-proxy")
    assert saved.stages("1.33.0") == {"restored-addon:kube-proxy": "1.32"}
    saved.kubeadm["proxy"] = {"disabled": True}
    assert saved.stages("1.33.0") == {}


def test_without_kubeadm_each_component_keeps_its_settings(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.32.3")
    saved.remove("ConfigMap/kubeadm-config", "ConfigMap/kubelet-config", "Pod/kube-apiserver")
    saved.container("Pod/kube-scheduler-cp1")["command"] += [
        "--feature-gates=AppArmor=true",
        "--log-file=/of/a/wrapper",
    ]
    saved.proxy["featureGates"] = {"AppArmor": True}
    unit = "[Service]\nExecStart=/bin/kube-apiserver --etcd-servers=http://a:1 --cloud-provider=external\n"
    saved.archives["cp2"] = {
        "etc/systemd/system/kube-apiserver.service": unit,
        KUBELET_FILE: "featureGates: {AppArmor: true}",
    }
    saved.archives["w1"] = {FLAGS_FILE: "KUBELET_KUBEADM_ARGS=--config=/opt/kubelet.yaml"}
    assert set(saved.stages("1.33.0")) == {
        "refused-setting:kube-scheduler/cp1/feature-gates/AppArmor",
        "refused-setting:kube-apiserver/cp2/cloud-provider",
        "refused-setting:kubelet/cp2/featureGates/AppArmor",
        "refused-setting:kube-proxy/featureGates/AppArmor",
    }
    assert list(saved.stages("1.33.0", Severity.UNDECIDED)) == ["unseen:kubelet/w1/config"]
    assert "kubeadm" not in " ".join(saved.rehearse("1.33.0").steps)


def test_an_error_without_a_setting_is_named_by_its_words(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path)
    saved.remove("ConfigMap/kubeadm-config", "Pod/")
    saved.archives["cp1"] = {
        "etc/systemd/system/kube-apiserver.service": "[Service]\nExecStart=/kube-apiserver",
        FLAGS_FILE: "A=b",
    }
    assert "refused-setting:kube-apiserver/cp1/etcd-servers-must-be-specified" in saved.findings("1.34.0")


def test_an_edit_is_told_apart_from_what_the_config_maps_have_too(tmp_path: Path) -> None:
    server = extra_args(audit_policy_file="/extra/audit.yaml") | VOLUME
    saved = SavedCluster(tmp_path, apiServer=server | {"extraEnvs": [{"name": "KEPT", "value": "a"}]})
    saved.container("Pod/kube-apiserver-cp1")["command"].append("--allow-privileged=false")
    saved.objects["Pod/kube-scheduler-cp1"]["spec"]["initContainers"] = [{"name": "setup", "image": "a"}]
    saved.container("DaemonSet/kube-proxy")["command"].append("--v=4")
    saved.archives["w1"] = {KUBELET_FILE: go_yaml.dump(saved.kubelet | {"logging": {"verbosity": 4}})}
    found = {name: one for name, one in saved.findings("1.34.0").items() if one.rule != "unseen"}
    assert {name: one.severity for name, one in found.items()} == {
        "dropped-flag:kube-apiserver/cp1/allow-privileged": Severity.FAILS,
        "dropped-container:kube-scheduler/cp1/setup": Severity.FAILS,
        "dropped-flag:kube-proxy/v": Severity.NOTE,
        "dropped-field:kubelet/w1/logging.verbosity": Severity.NOTE,
    }
    assert found["dropped-flag:kube-apiserver/cp1/allow-privileged"].cause.endswith("so kubeadm drops it.")


def test_the_archives_of_one_node_add_up_and_its_drop_ins_count(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.32.3")
    flags = "KUBELET_KUBEADM_ARGS=--config-dir=/etc/kubernetes/d"
    saved.archives["w1-flags"] = {FLAGS_FILE: flags}
    saved.archives["w1-files"] = {
        "etc/kubernetes/d/a.conf": "featureGates: {AppArmor: true}",
        "etc/kubernetes/d/b.conf.old": "featureGates: {KMSv2: true}",
    }
    assert list(saved.stages("1.33.0")) == ["refused-setting:kubelet/w1/featureGates/AppArmor"]


def test_a_dump_without_daemon_sets_does_not_show_that_kube_proxy_was_deleted(tmp_path: Path) -> None:
    saved = SavedCluster(tmp_path, "v1.30.3")
    saved.objects["DaemonSet/kube-proxy"]["metadata"]["name"] = "cilium"
    assert saved.stages("1.31.0") == {"restored-addon:kube-proxy": "1.31"}  # Its ConfigMap is still there.
    saved.remove("DaemonSet/")
    assert saved.stages("1.31.0") == {}


@pytest.mark.parametrize(
    ("gate", "apis"),
    [
        ("MutatingAdmissionPolicy=false", "admissionregistration.k8s.io/v1alpha1=true"),
        ("MutatingAdmissionPolicy=true", "admissionregistration.k8s.io/v1alpha1=false"),
        ("MutatingAdmissionPolicy=true", "admissionregistration.k8s.io/v1=true"),
        ("MutatingAdmissionPolicy=true", "admissionregistration.k8s.io/v1alpha1=true,api/all=true"),
        ("MutatingAdmissionPolicy=true", "admissionregistration.k8s.io/v1alpha1=true,api/beta=true"),
        ("ContainerStopSignals=true", "admissionregistration.k8s.io/v1alpha1=true"),
    ],
)
def test_only_a_new_beta_feature_with_nothing_but_an_alpha_api_is_a_doubt(gate: str, apis: str) -> None:
    start = Start("kube-apiserver", "v1.34.0", [f"--feature-gates={gate}", f"--runtime-config={apis}"])
    assert list(refused.of_maturing_features(Planned(start, ""), releases.parse("1.34.0"))) == []


def test_the_advice_names_the_setting_and_its_place() -> None:
    gates = {"featureGates": {"AppArmor": True, "KMSv2": True}}
    start = Start("kubelet", "v1.34.0", ["--cloud-config=/a"], gates, is_upstream=True)
    found = refused.findings(Planned(start, "its flags", "its file", "w1"), releases.parse("1.34.0"))
    assert {one.subject: one.change for one in found} == {
        "kubelet/w1/cloud-config": "Remove or correct --cloud-config in its flags.",
        "kubelet/featureGates/AppArmor": "Remove or correct AppArmor in featureGates in its file.",
        "kubelet/featureGates/KMSv2": "Remove or correct KMSv2 in featureGates in its file.",
    }
