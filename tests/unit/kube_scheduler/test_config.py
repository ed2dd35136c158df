"""What a KubeSchedulerConfiguration makes of the plugins, and what is said of a wrong one."""

import re
import subprocess
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from kubette.component_base import version
from kubette.component_base.run import StartupError
from kubette.kube_scheduler import config
from kubette.kube_scheduler.framework import Snapshot, Storage
from kubette.kube_scheduler.plugins.volume_zone import VolumeZone
from kubette.program_options.kube_scheduler import options
from unit.kube_scheduler.test_decisions import PROFILE, node, pod

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
ARGUMENTS = "profiles: [{pluginConfig: [{name: %s, args: {%s}}]}]"
SHAPE = "scoringStrategy: {type: RequestedToCapacityRatio, requestedToCapacityRatio: {shape: [%s]}}"
CONSTRAINTS = "defaultConstraints: [{topologyKey: k, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]"
MISTAKES = {
    ARGUMENTS % ("NodeResourcesFit", SHAPE % ""): "at least one point must be specified",
    ARGUMENTS % ("NodeResourcesFit", SHAPE % "{utilization: 5}, {utilization: 5}"): "sorted in increasing order",
    ARGUMENTS % ("PodTopologySpread", CONSTRAINTS): "when .defaultConstraints are not empty",
    "profiles: [{pluginConfig: [{name: A}, {name: A}]}]": 'pluginConfig[1]: Duplicate value: "A"',
    "profiles: [{plugins: {queueSort: {disabled: [{name: '*'}]}}}]": "only one queue sort plugin required",
    "extenders: [{urlPrefix: a, bindVerb: b}, {urlPrefix: b, bindVerb: b}]": "only one extender can implement bind",
    "extenders: [{urlPrefix: a, tlsConfig: {caData: YQ==!}}]": "illegal base64 data at input byte 4",
    "paralelism: 2": 'strict decoding error: unknown field "paralelism"',
    "profiles: [{plugins: {scores: {}}}]": 'unknown field "profiles[0].plugins.scores"',
    "percentageOfNodesToScore: 101": "percentageOfNodesToScore: Invalid value: 101: not in valid range",
    "podInitialBackoffSeconds: 11": (
        "podMaxBackoffSeconds: Invalid value: 10: must be greater than or equal to PodInitialBackoffSeconds"
    ),
    "leaderElection: {leaseDuration: soon}": 'time: invalid duration "soon"',
    "profiles: [{schedulerName: a}, {schedulerName: a}]": "profiles[1].schedulerName: Duplicate value",
    "profiles: [{plugins: {score: {enabled: [{name: Nope}]}}}]": (
        'scheduler name default-scheduler: ScorePlugin "Nope" does not exist'
    ),
    (
        "profiles: [{plugins: {score: {enabled: [{name: NodePorts}]}}}]"
    ): 'plugin "NodePorts" does not extend ScorePlugin plugin',
    "profiles: [{plugins: {bind: {disabled: [{name: '*'}]}}}]": "at least one bind plugin is needed for profile",
    (
        "profiles: [{pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: Best}}}]}]"
    ): 'type: Unsupported value: "Best"',
    "extenders: [{urlPrefix: 'http://127.0.0.1:1', prioritizeVerb: p}]": (
        "extenders[0].weight: Invalid value: 0: must have a positive weight"
    ),
}


def load(file: Path) -> config.Config:
    return config.load(options.flag_set().parse([f"--config={file}"]))


def upstream(*flags: str) -> str:
    command = [*apiserver.real("kube-scheduler"), "--master=http://127.0.0.1:1", "--secure-port=0", *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=60).stderr.replace("\\", "")


@pytest.mark.parametrize("text", MISTAKES)
def test_a_mistake_is_named(text: str, tmp_path: Path) -> None:
    (file := tmp_path / "config.yaml").write_text(HEAD + text)
    with pytest.raises(StartupError, match=re.escape(MISTAKES[text])):
        load(file)


@pytest.mark.slow
@pytest.mark.needs("kube-scheduler")
def test_upstream_has_the_same_words_and_the_same_defaults(tmp_path: Path) -> None:
    file, defaults = tmp_path / "config.yaml", tmp_path / "defaults.yaml"
    for text, words in MISTAKES.items():
        file.write_text(HEAD + text)
        assert words in upstream(f"--config={file}", f"--write-config-to={defaults}")
    upstream(f"--write-config-to={defaults}")
    written = load(defaults).policies["default-scheduler"].profile
    # The real scheduler is 1.34, and DynamicResources has a weight only since 1.35.
    theirs = [(plugin.name, weight) for plugin, weight in written.scorers if plugin.name != "DynamicResources"]
    assert theirs == [(plugin.name, weight) for plugin, weight in PROFILE.scorers if plugin.name != "DynamicResources"]


def test_a_volume_of_some_zones_is_reached_from_those() -> None:
    zone, plugin = "topology.kubernetes.io/zone", VolumeZone()
    storage = Storage(
        {"default/data": {"spec": {"volumeName": "disk"}}}, {"disk": {"metadata": {"labels": {zone: "a__b"}}}}
    )
    user = pod("db", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    state = plugin.pre_filter(user, Snapshot([], storage=storage))
    assert [plugin.filter(state, user, node("n", **labels)) is None for labels in ({zone: "b"}, {zone: "c"}, {})] == [
        True,
        False,
        True,
    ]


def test_the_file_sets_the_connection_and_whatever_flags_leave_of_the_election(tmp_path: Path) -> None:
    file = tmp_path / "config.yaml"
    with pytest.raises(StartupError):
        load(file)
    connection = "clientConnection: {kubeconfig: k, qps: 5, burst: 7}\n"
    file.write_text(HEAD + connection + "leaderElection: {resourceName: file, resourceNamespace: file}")
    parsed = options.flag_set().parse([f"--config={file}", "--leader-elect-resource-name=flag"])
    found = config.load(parsed)
    assert (parsed.kubeconfig, found.writes_per_s, found.writes_burst) == ("k", 5, 7)
    assert (parsed.leader_elect_resource_name, parsed.leader_elect_resource_namespace) == ("flag", "file")


@pytest.mark.parametrize(
    "profile", ["plugins: {filter: {enabled: [{name: EBSLimits}]}}", "pluginConfig: [{name: EBSLimits}]"]
)
def test_the_plugins_for_cloud_volumes_stop_a_scheduler_from_1_31_on(tmp_path, monkeypatch, profile):
    file = tmp_path / "config.yaml"
    file.write_text(f"{HEAD}profiles: [{{{profile}}}]")
    monkeypatch.setenv(version.VARIABLE, "v1.30.3")
    load(file)
    monkeypatch.setenv(version.VARIABLE, "v1.31.4")
    with pytest.raises(StartupError, match='"EBSLimits": was invalid in version "v1"'):
        load(file)


STRAY_RATIO = "scoringStrategy: {type: MostAllocated, requestedToCapacityRatio: {shape: [{utilization: 5}]}}"


@pytest.mark.parametrize(
    ("text", "taking", "refusing", "message"),
    [
        (ARGUMENTS % ("NodeResourcesFit", STRAY_RATIO), "1.35", "1.36", "must be nil when type is not"),
        (ARGUMENTS % ("DynamicResources", "bindingTimeout: 5s"), "1.36", "1.35", "feature gate is disabled"),
        (ARGUMENTS % ("VolumeBinding", "shape: [{score: 1}]"), "1.37", "1.36", "unexpected field `shape`"),
        ("profiles: [{plugins: {placementScore: {}}}]", "1.36", "1.35", "unknown field"),
        ("profiles: [{plugins: {preFilter: {enabled: [{name: TaintToleration}]}}}]", "1.37", "1.38", "does not extend"),
        ("profiles: [{plugins: {bind: {enabled: [{name: DeferredPodScheduling}]}}}]", "1.38", "1.36", "does not exist"),
    ],
)
def test_the_release_decides_what_a_file_may_say(text, taking, refusing, message, tmp_path, monkeypatch):
    file = tmp_path / "config.yaml"
    file.write_text(HEAD + text)
    monkeypatch.setenv(version.VARIABLE, f"v{taking}.0")
    load(file)
    monkeypatch.setenv(version.VARIABLE, f"v{refusing}.0")
    with pytest.raises(StartupError, match=message):
        load(file)
