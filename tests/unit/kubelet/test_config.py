"""KubeletConfiguration: every valid file is accepted, what it says has its effect, and what is wrong is refused in the
real kubelet's words.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from kubette.component_base.cli.flags import FlagError
from kubette.component_base.run import StartupError
from kubette.kubelet.configuration import config
from kubette.kubelet.decisions import eviction
from kubette.program_options.kubelet import config_fields, options

HEADER = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"


def load(directory: Path, text: str, *argv: str) -> config.Config:
    file = directory / "config.yaml"
    file.write_text(HEADER + text)
    return config.load(options.flag_set((1, 37)).parse([f"--config={file}", "--hostname-override=Node01", *argv]))


def refusal(directory: Path, text: str, *argv: str) -> str:
    with pytest.raises(StartupError) as refused:
        load(directory, text, *argv)
    return str(refused.value)


def test_flags_win_over_the_file_and_zero_durations_are_defaults(tmp_path: Path) -> None:
    found = load(
        tmp_path,
        "staticPodPath: /m\nclusterDNS: [10.96.0.10]\nsyncFrequency: 0s\nmaxPods: 20\nport: 10350\n",
        "--max-pods=30",
        "--node-ip=1.2.3.4",
    )
    assert (found.node_name, found.static_pod_path, found.cluster_dns, found.sync_frequency_s) == (
        "node01",
        "/m",
        ("10.96.0.10",),
        60.0,
    )
    assert (found.max_pods, found.node_ips, found.port) == (30, ("1.2.3.4",), 10350)


def test_every_field_has_a_flag_that_sets_it_alone(tmp_path: Path) -> None:
    found = load(
        tmp_path,
        (
            "authentication: {x509: {clientCAFile: ''}, webhook: {cacheTTL: 1m}}\nsystemReserved: {memory: 1Gi}\n"
            "featureGates: {EnvFiles: false}\n"
        ),
        "--authentication-token-webhook=false",
        "--system-reserved=cpu=100m",
        "--sync-frequency=90s",
        "--resolv-conf=",
        "--feature-gates=AllAlpha=false",
        "--register-with-taints=a=b:NoSchedule,c:NoExecute",
        "--fail-swap-on=false",
    )
    assert (found.webhook_authentication, found.webhook_authentication_ttl_s, found.system_reserved) == (
        False,
        60.0,
        {"cpu": "100m"},
    )
    assert (found.sync_frequency_s, found.resolv_conf, found.features["EnvFiles"]) == (90.0, "", False)
    assert found.taints == [{"key": "a", "value": "b", "effect": "NoSchedule"}, {"key": "c", "effect": "NoExecute"}]


SAMPLES: dict[str, Any] = {
    "string": "x", "bool": True, "int32": 3, "int64": 65536, "float64": 0.9, "duration": "5m", "[]string": ["x"],
    "[]int32": [29], "[]object": [], "map[string]string": {}, "map[string]bool": {},
    "map[string][]string": {"a": ["b"]}, "any": {}, "[]MemoryReservation": [{"limits": {"memory": 1}}],
    "[]ShutdownGracePeriodByPodPriority": [],
}  # fmt: skip
# Where not every value of the type is valid.
VALID: dict[str, Any] = {"tlsMinVersion": "VersionTLS13", "tlsCipherSuites": ["TLS_RSA_WITH_AES_128_CBC_SHA"],
    "apiVersion": config.CONFIG_API_VERSION, "kind": "KubeletConfiguration", "imageGCHighThresholdPercent": 90,
    "podLogsDir": "/logs", "runOnce": False, "enforceNodeAllocatable": ["pods"], "hairpinMode": "none",
    "topologyManagerPolicy": "restricted", "topologyManagerScope": "pod", "maxParallelImagePulls": 5,
    "serializeImagePulls": False, "reservedSystemCPUs": "", "containerLogMaxSize": "5Mi", "imageMaximumGCAge": "24h",
    "cgroupRoot": "/", "clientCAFile": "", "mode": "AlwaysAllow", "swapBehavior": "LimitedSwap",
    "shutdownGracePeriodCriticalPods": "10s", "maxContainerRestartPeriod": "1m",
    "imagePullCredentialsVerificationPolicy": "NeverVerifyAllowlistedImages", "memoryReservationPolicy": "None",
    "clientCertificateKeyAlgorithm": "RSA-2048", "serverCertificateKeyAlgorithm": "ECDSA-P384",
    "cpuCFSQuotaPeriod": "50ms", "showHiddenMetricsForVersion": "", "failCgroupV1": False,
}  # fmt: skip


def sample(fields: dict[str, config_fields.Field]) -> dict[str, Any]:
    return {
        name: sample(f.kind) if isinstance(f.kind, dict) else VALID.get(name, SAMPLES[f.kind])
        for name, f in fields.items()
    }


def test_a_file_with_every_field_of_the_release_is_accepted_and_what_has_no_effect_is_said_once(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    document = sample(config_fields.FIELDS)
    document["logging"]["format"] = "text"
    for refused in config_fields.refusals(document):
        del document[refused]
    (tmp_path / "all.yaml").write_text(json.dumps(document))
    found = config.load(options.flag_set((1, 37)).parse([f"--config={tmp_path}/all.yaml"]))
    assert (found.max_pods, found.port, found.pods_per_core) == (3, 3, 3)
    told = capsys.readouterr().err
    assert told.count("has no effect on this node") == 1
    assert "kubeAPIQPS: the client of the API is not limited" in told
    assert "imageServiceEndpoint: the runtime's socket serves images too" in told
    assert "seccompDefault" not in told


@pytest.mark.parametrize(
    ("gate", "words"),
    [
        ("SidecarContainers: true", "unrecognized feature gate"),
        ("ProcMountType: false", "is locked"),
        ("CBORServingAndStorage: true", "not supported by kubette"),
    ],
)
def test_a_removed_or_locked_gate_stops_the_kubelet_of_a_release(tmp_path: Path, monkeypatch, gate, words) -> None:
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", "v1.37.0")
    with pytest.raises(StartupError, match=words):
        load(tmp_path, f"featureGates: {{{gate}}}")


def test_a_feature_that_is_switched_off_cannot_be_configured(tmp_path: Path) -> None:
    assert "depends on features that are disabled" in refusal(tmp_path, "featureGates: {GracefulNodeShutdown: false}")
    gates = ("GracefulNodeShutdown", "GracefulNodeShutdownBasedOnPodPriority", "WindowsGracefulNodeShutdown")
    text = f"featureGates: {json.dumps(dict.fromkeys(gates, False))}\nshutdownGracePeriod: 30s\n"
    assert "requires feature gate GracefulNodeShutdown" in refusal(tmp_path, text)


def test_a_field_that_asks_for_what_kubette_lacks_stops_the_kubelet(tmp_path: Path) -> None:
    assert "enableSystemLogQuery is valid upstream, but not" in refusal(tmp_path, "enableSystemLogQuery: true")


def test_headers_for_the_server_of_manifests_are_pairs() -> None:
    found = config.load(
        options.flag_set((1, 37)).parse(
            ["--manifest-url=http://web/pods", "--manifest-url-header=a:hello,b:again,b:beautiful"]
        )
    )
    assert (found.static_pod_url, found.static_pod_url_header) == (
        "http://web/pods",
        {"a": ["hello"], "b": ["again", "beautiful"]},
    )


def test_defaults_ask_for_nothing() -> None:
    written = {name: field.default for name, field in config_fields.FIELDS.items() if field.default is not None}
    assert config_fields.without_effect(written) == {}
    assert (
        config_fields.without_effect(
            {"cpuManagerReconcilePeriod": "0s", "memorySwap": {}, "logging": {"flushFrequency": 0}}
        )
        == {}
    )
    assert list(
        config_fields.without_effect({"memorySwap": {"swapBehavior": "LimitedSwap"}, "hairpinMode": "none"})
    ) == [
        "memorySwap.swapBehavior",
        "hairpinMode",
    ]


def test_what_the_release_does_not_know_is_passed_over(tmp_path: Path) -> None:
    assert config_fields.decode({"foo": 1, "authentication": {"bar": 2}, "userNamespaces": {}}, 32) == (
        {"authentication": {}},
        ["authentication.bar", "foo", "userNamespaces"],
    )
    assert load(tmp_path, "foo: 1\nmaxPods: 7\n").max_pods == 7


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("tlsMinVersion: TLS12", 'unknown tls version "TLS12"'),
        ("tlsCipherSuites: [RC4]", "Cipher suite RC4 not supported or doesn't exist"),
        (
            "maxPods: many",
            (
                "failed to decode: json: cannot unmarshal string into Go struct field "
                "KubeletConfiguration.maxPods of type int32"
            ),
        ),
        (
            "maxPods: 1.5",
            "json: cannot unmarshal number 1.5 into Go struct field KubeletConfiguration.maxPods of type int32",
        ),
        (
            "clusterDNS: [1]",
            "json: cannot unmarshal number into Go struct field KubeletConfiguration.clusterDNS of type string",
        ),
        (
            "evictionHard: {memory.available: 100}",
            "json: cannot unmarshal number into Go struct field KubeletConfiguration.evictionHard of type string",
        ),
        ('syncFrequency: "10"', 'time: missing unit in duration "10"'),
        ("authorization: {mode: Maybe}", "unknown authorization mode Maybe"),
        (
            "healthzPort: 99999\nmaxPods: -1",
            "failed to validate kubelet configuration, error: [invalid configuration: healthzPort (--healthz-port) "
            "99999 must be between 1 and 65535, inclusive, invalid configuration: maxPods (--max-pods) -1 must not be "
            "a negative number], path: &TypeMeta{Kind:,APIVersion:,}",
        ),
        (
            "shutdownGracePeriod: 10s\nshutdownGracePeriodCriticalPods: 20s",
            (
                "error: invalid configuration: shutdownGracePeriodCriticalPods {20s} must be <= "
                "shutdownGracePeriod {10s}, path"
            ),
        ),
        ("registerWithTaints: [{key: a, effect: Bad}]", "error: invalid taint: {a  Bad <nil>}, path"),
        (
            "enforceNodeAllocatable: [pods]\ncgroupsPerQOS: false",
            'must be set to true when "pods" contained in enforceNodeAllocatable',
        ),
        ("evictionHard: {memory: 1Gi}", "failed to run Kubelet: unsupported eviction signal memory"),
        (
            "evictionSoft: {memory.available: 1Gi}",
            "grace period must be specified for the soft eviction threshold memory.available",
        ),
        ("kubeReserved: {gpu: '1'}", 'cannot reserve "gpu" resource'),
    ],
)
def test_a_wrong_file_is_refused(tmp_path: Path, text: str, message: str) -> None:
    assert message in refusal(tmp_path, text)


def test_gates_of_upstream_are_accepted_and_others_are_a_mistake(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert not load(
        tmp_path, "featureGates: {MemoryQoS: true, GracefulNodeShutdown: true, EnvFiles: false}\n"
    ).features["EnvFiles"]
    assert 'has no effect in kubette" setting="MemoryQoS=true' in capsys.readouterr().err
    assert "unrecognized feature gate: MemoryQSo" in refusal(tmp_path, "featureGates: {MemoryQSo: true}\n")


def test_drop_ins_are_merged_in_the_order_of_their_names(tmp_path: Path) -> None:
    drop_ins = tmp_path / "kubelet.conf.d"
    drop_ins.mkdir()
    (drop_ins / "90-late.conf").write_text(HEADER + "maxPods: 9\nclusterDNS: [1.1.1.1]\n")
    (drop_ins / "10-early.conf").write_text(HEADER + "maxPods: 1\nsystemReserved: {cpu: 100m}\n")
    (drop_ins / "99-editor.conf~").write_text("broken: [")
    found = load(
        tmp_path, "systemReserved: {memory: 1Gi}\nclusterDNS: [2.2.2.2, 3.3.3.3]\n", f"--config-dir={drop_ins}"
    )
    assert (found.max_pods, found.cluster_dns, found.system_reserved) == (
        9,
        ("1.1.1.1",),
        {"memory": "1Gi", "cpu": "100m"},
    )


def test_reports_follow_the_updates_unless_they_have_a_frequency_of_their_own(tmp_path: Path) -> None:
    assert load(tmp_path, "").status_report_s == 300
    assert load(tmp_path, "nodeStatusUpdateFrequency: 20s\n").status_report_s == 20
    assert load(tmp_path, "nodeStatusUpdateFrequency: 20s\nnodeStatusReportFrequency: 1m\n").status_report_s == 60


def test_images_are_pulled_one_by_one_unless_several_are_wanted(tmp_path: Path) -> None:
    assert [
        load(tmp_path, text).pulls_max for text in ("", "maxParallelImagePulls: 4\n", "serializeImagePulls: false\n")
    ] == [1, 4, 0]


def test_a_node_keeps_room_and_may_limit_its_pods_by_processor(tmp_path: Path) -> None:
    found = load(tmp_path, "podsPerCore: 10\nreservedSystemCPUs: 0-1,4\nkubeReserved: {cpu: '1', memory: 1Gi}\n")
    assert (found.pods_max(2), found.pods_max(64)) == (20, 110)
    assert (found.system_reserved, found.kube_reserved) == ({"cpu": "3"}, {"memory": "1Gi"})


def test_pods_have_their_time_at_a_shutdown_by_priority(tmp_path: Path) -> None:
    assert load(tmp_path, "shutdownGracePeriod: 30s\nshutdownGracePeriodCriticalPods: 10s\n").shutdown_periods == (
        (2_000_000_000, 10),
        (0, 20),
    )
    text = (
        "shutdownGracePeriodByPodPriority: [{priority: 0, shutdownGracePeriodSeconds: 5}, {priority: 10, "
        "shutdownGracePeriodSeconds: 7}]\n"
    )
    assert load(tmp_path, text).shutdown_periods == ((10, 7), (0, 5))


# Evictions


def test_hard_thresholds_take_the_place_of_the_defaults_or_are_merged_with_them(tmp_path: Path) -> None:
    assert load(tmp_path, "").eviction_hard == eviction.HARD_DEFAULTS
    assert [one.signal for one in load(tmp_path, "").evictions if one.evicts] == ["memory.available"]
    assert load(tmp_path, "evictionHard: {memory.available: 200Mi}\n").eviction_hard == {"memory.available": "200Mi"}
    assert load(tmp_path, "evictionHard: {}\n").evictions == load(tmp_path, "", "--eviction-hard=").evictions == ()
    assert load(tmp_path, "evictionHard: null\n").eviction_hard == eviction.HARD_DEFAULTS
    merged = load(tmp_path, "mergeDefaultEvictionSettings: true\nevictionHard: {memory.available: 200Mi}\n")
    assert merged.eviction_hard == {**eviction.HARD_DEFAULTS, "memory.available": "200Mi"}
    assert load(tmp_path, "", "--eviction-hard=nodefs.available<10%,pid.available<5").eviction_hard == {
        "nodefs.available": "10%",
        "pid.available": "5",
    }
    with pytest.raises(FlagError, match="malformed pair, expect string<string"):
        options.flag_set((1, 37)).parse(["--eviction-hard=nodefs.available=10%"])


@pytest.mark.parametrize("none", ["0%", "100%"])
def test_nothing_and_everything_are_no_thresholds(tmp_path: Path, none: str) -> None:
    assert load(tmp_path, f"evictionHard: {{memory.available: {none}}}\n").evictions == ()


def test_reserved_labels_are_refused(tmp_path: Path) -> None:
    assert "unknown 'kubernetes.io' or 'k8s.io' labels" in refusal(
        tmp_path, "", "--node-labels=node-role.kubernetes.io/worker="
    )
    assert load(tmp_path, "", "--node-labels=node.kubernetes.io/x=1,a=b").node_labels == {
        "node.kubernetes.io/x": "1",
        "a": "b",
    }


def test_the_infra_image_flag_went_away_with_its_release() -> None:
    options.flag_set((1, 34)).parse(["--pod-infra-container-image=x"])
    with pytest.raises(Exception, match="unknown flag: --pod-infra-container-image"):
        options.flag_set((1, 35)).parse(["--pod-infra-container-image=x"])


@pytest.mark.parametrize(
    ("count", "words"), [(0, "not be less than 65536"), (70000, "be a multiple of 65536"), (2**32, "not be more than")]
)
def test_ids_per_pod_is_a_multiple_of_65536(tmp_path: Path, count: int, words: str) -> None:
    assert f"userNamespaces.idsPerPod must {words}" in refusal(tmp_path, f"userNamespaces: {{idsPerPod: {count}}}")
