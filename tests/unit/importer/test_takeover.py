"""A copy has its original's feature gates and admission settings, or names them."""

import json

import pytest

from harness.samples.originals import TAKEN_AT, Original
from kubette.cluster.provision import component_flags, copy_files
from kubette.importer import gaps, guesses, settings
from kubette.importer import original as recording
from kubette.importer.reading.contents import ConfigurationFile
from kubette.importer.survey import Survey
from kubette.machines import spec

GATE = "ContainerStopSignals=true"
FILE = "--admission-control-config-file=/etc/kubernetes/admission.yaml"
RESTRICTED = {
    "apiVersion": "pod-security.admission.config.k8s.io/v1",
    "kind": "PodSecurityConfiguration",
    "defaults": {"enforce": "restricted"},
}


@pytest.fixture
def original() -> Original:
    made = Original()
    made.node("a1")
    return made


def with_files(original: Original, files: dict[str, object]) -> Survey:
    survey = original.survey(is_whole=True)
    survey.contents.configuration += [ConfigurationFile(0, path, json.dumps(files[path]).encode()) for path in files]
    return survey


def flags(survey: Survey, component: str = "kube-apiserver") -> dict[str, str]:
    return settings.flags(survey, gaps.find(survey)).get(component, {})


def dropped(survey: Survey) -> list[str]:
    """Return the settings that the account names as missing. A caveat must name them too."""
    (said,) = [line for line in guesses.not_copied(survey) if line.startswith("These settings")]
    assert said in [one.message for one in guesses.found(survey, gaps.find(survey), (), TAKEN_AT)]
    return said.removesuffix(".").partition(": ")[2].split("; ")


def test_each_component_gets_those_of_its_gates_that_the_copy_can_have(original):
    original.static_pod("kube-apiserver", "a1", f"--feature-gates={GATE}", "--feature-gates=OfVendor=true")
    original.static_pod("kube-scheduler", "a1", f"--feature-gates=OfVendor=true,SidecarContainers=false,{GATE}")
    survey = original.survey()
    assert flags(survey)["feature-gates"] == flags(survey, "kube-scheduler")["feature-gates"] == GATE
    assert "feature-gates" not in flags(survey, "kube-controller-manager")
    assert dropped(survey) == ["the feature gate OfVendor=true", "the feature gate SidecarContainers=false"]


def test_the_plugins_are_taken_unless_they_are_unknown_or_would_ask_a_server(original):
    given = (
        "--enable-admission-plugins=AlwaysPullImages,ImagePolicyWebhook,OfVendor",
        "--disable-admission-plugins=LimitRanger",
        "--default-unreachable-toleration-seconds=30",
        "--default-not-ready-toleration-seconds=3\nExecStartPost=x",
    )
    original.static_pod("kube-apiserver", "a1", *given)
    assert flags(original.survey()) == {
        "enable-admission-plugins": "AlwaysPullImages",
        "disable-admission-plugins": "LimitRanger",
        "default-unreachable-toleration-seconds": "30",
    }
    names = ["the admission plugin ImagePolicyWebhook (on)", "the admission plugin OfVendor (on)", given[-1]]
    assert dropped(original.survey()) == names


def test_the_plugins_get_their_configurations_from_the_files_beside_the_database(original):
    original.static_pod("kube-apiserver", "a1", FILE)
    selectors = {"podNodeSelectorPluginConfig": {"shop": "pool=a"}}
    plugins = [
        {"name": "PodSecurity", "path": "plugins/settings.yaml"},
        {"name": "PodNodeSelector", "configuration": selectors},
        {"name": "PodTolerationRestriction", "configuration": {"default": "all"}},
        {"name": "ResourceQuota", "path": "lost.yaml"},
        {"name": "ValidatingAdmissionWebhook", "configuration": {"kubeConfigFile": "/etc/shadow"}},
    ]
    files = {"kubernetes/admission.yaml": {"plugins": plugins}, "kubernetes/plugins/settings.yaml": RESTRICTED}
    survey = with_files(original, files | {"old/admission.yaml": {}, "other/settings.yaml": {}})
    assert recording.build(survey, ())["admission"] == {"PodSecurity": RESTRICTED, "PodNodeSelector": selectors}
    assert dropped(survey) == [f"the admission configuration of {plugin['name']}" for plugin in plugins[2:]]


@pytest.mark.parametrize(
    "document",
    [
        [],
        {"plugins": [7]},
        {"plugins": [{"name": "PodSecurity", "configuration": {"defaults": 1}}]},
        {"plugins": [{"name": "PodNodeSelector", "configuration": {}}]},
        {"plugins": [{"name": "PodNodeSelector", "configuration": {"podNodeSelectorPluginConfig": {"shop": 1}}}]},
    ],
)
def test_an_unusable_admission_configuration_is_named(original, document):
    original.static_pod("kube-apiserver", "a1", FILE)
    survey = with_files(original, {"admission.yaml": document})
    assert "admission" not in recording.build(survey, ())
    (said,) = dropped(survey)
    assert said.startswith("the admission configuration")


def test_the_flags_are_also_found_in_a_manifest_and_where_k3s_and_k0s_keep_them(original):
    assert "does not show the API server's feature gates" in next(guesses.not_copied(original.survey()))
    manifest = original.static_pod("kube-apiserver", "a1", f"--feature-gates={GATE}")
    original.drop("Pod")
    assert flags(with_files(original, {"manifests/kube-apiserver.yaml": manifest})) == {"feature-gates": GATE}

    gates = [{"name": "ContainerStopSignals", "enabled": True, "components": ["kube-apiserver"]}]
    extra = {"default-unreachable-toleration-seconds": "30"}
    k0s = {"kind": "ClusterConfig", "spec": {"featureGates": gates, "api": {"extraArgs": extra}}}
    assert flags(with_files(original, {"k0s.yaml": k0s})) == {"feature-gates": GATE, **extra}
    assert flags(with_files(original, {"k0s.yaml": k0s}), "kube-scheduler") == {}

    original.named("Node", "a1")["metadata"]["annotations"]["k3s.io/node-args"] = '["agent"]'
    words = ["server", "--kube-apiserver-arg", f"--feature-gates={GATE}", "--kubelet-arg", "feature-gates=Other=true"]
    original.node("a2")["metadata"]["annotations"]["k3s.io/node-args"] = json.dumps(words)
    assert flags(original.survey()) == {"feature-gates": GATE}


def test_the_users_gates_and_plugins_replace_only_their_namesakes():
    inherited = {"feature-gates": "A=true,B=true,C=true", "enable-admission-plugins": "P,Q"}
    own = {"feature-gates": "B=false", "disable-admission-plugins": "P"}
    components = spec.Components(feature_gates={"A": False}, extra_args={"kube-apiserver": own})
    cluster = spec.Cluster("prod", "v1.34.2", (), components=components)
    flagged = copy_files._with_flags(cluster, {"flags": {"kube-apiserver": inherited}})
    made = component_flags.of(flagged, "kube-apiserver")
    assert made["feature-gates"] == "A=false,C=true,B=false"
    assert (made["enable-admission-plugins"], made["disable-admission-plugins"]) == ("Q", "P")


def test_a_gate_that_lacks_its_dependency_is_dropped_alone():
    original = Original("v1.35.0")
    original.node("a1")
    original.static_pod("kube-apiserver", "a1", f"--feature-gates=ClusterTrustBundleProjection=true,{GATE}")
    assert flags(original.survey())["feature-gates"] == GATE
    assert next(guesses.not_copied(original.survey())).endswith(f"control plane: the feature gate {GATE}.")


@pytest.mark.parametrize(("flag", "other"), [("enable", "disable"), ("disable", "enable")])
def test_one_list_of_plugins_sets_both_and_keeps_to_the_release(original, flag, other):
    original.static_pod("kube-apiserver", "a1", f"--{flag}-admission-plugins=LimitRanger,PersistentVolumeLabel")
    assert flags(original.survey()) == {f"{flag}-admission-plugins": "LimitRanger", f"{other}-admission-plugins": ""}


def test_a_plugins_own_configuration_goes_before_its_file(original):
    original.static_pod("kube-apiserver", "a1", FILE)
    plugins = [{"name": "PodSecurity", "configuration": RESTRICTED, "path": "lost.yaml"}]
    survey = with_files(original, {"admission.yaml": {"plugins": plugins}})
    assert recording.build(survey, ())["admission"] == {"PodSecurity": RESTRICTED}


@pytest.mark.parametrize("paths", [["other.yaml"], ["a/admission.yaml", "b/admission.yaml"]], ids=["none", "two"])
def test_a_file_is_taken_only_if_it_alone_has_the_name(original, paths):
    original.static_pod("kube-apiserver", "a1", FILE)
    plugins = [{"name": "PodSecurity", "configuration": RESTRICTED}]
    survey = with_files(original, {path: {"plugins": plugins, "from": path} for path in paths})
    assert "admission" not in recording.build(survey, ())


def test_the_flags_of_a_namesake_or_of_another_component_are_not_taken(original):
    gates = f"--feature-gates={GATE}"
    original.static_pod("kube-apiserver", "a1", gates)["metadata"]["namespace"] = "tenant"
    del original.static_pod("kube-apiserver", original.node("a2")["metadata"]["name"], gates)["metadata"]["annotations"]
    files = {"kube-scheduler.yaml": original.static_pod("kube-scheduler", "a1", gates), "kube-apiserver.yaml": "text"}
    assert flags(with_files(original, files)) == {}
    words = ["server", "--kubelet-arg", f"feature-gates={GATE}"]
    original.named("Node", "a1")["metadata"]["annotations"]["k3s.io/node-args"] = json.dumps(words)
    assert flags(original.survey()) == {}


def test_a_gate_of_k0s_that_names_no_component_is_for_all(original):
    k0s = {"kind": "ClusterConfig", "spec": {"featureGates": [{"name": "ContainerStopSignals", "enabled": True}]}}
    assert flags(with_files(original, {"k0s.yaml": k0s}), "kube-scheduler") == {"feature-gates": GATE}


def test_a_file_that_is_no_pod_does_not_show_the_settings(original):
    said = guesses.not_copied(with_files(original, {"kube-apiserver.yaml": "--feature-gates=A=true"}))
    assert "does not show the API server's feature gates" in next(said)
