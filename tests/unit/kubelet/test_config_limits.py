"""Both sides of each limit of a KubeletConfiguration, and the settings that its fields become."""

import json

import pytest

from kubette.component_base.run import StartupError
from kubette.kubelet.configuration import config
from kubette.program_options.kubelet import options

BY_PRIORITY = {"shutdownGracePeriodByPodPriority": [{"priority": 0, "shutdownGracePeriodSeconds": 1}]}
MEMORY = "memory.available"


def restart_period(text):
    return {"maxContainerRestartPeriod": text}


def reserved(*limits):
    return [{"limits": one} for one in limits]


# A field, the values that it may have, those that it may not have, words of the refusal, and other fields.
LIMITS = [
    ("oomScoreAdj", [-1000, 1000], [-1001, 1001], "between -1000 and 1000", {}),
    ("nodeStatusMaxImages", [-1, 9999], [-2], "-1 or greater", {}),
    ("podsPerCore", [0], [-1], "must not be a negative number", {}),
    ("nodeLeaseDurationSeconds", [0], [-1], "greater than 0", {}),
    ("imageGCLowThresholdPercent", [84], [85], "must be less than", {}),
    ("maxParallelImagePulls", [1, 2], [0], "must be a positive number", {}),
    ("maxParallelImagePulls", [1], [2], "cannot be larger than 1", {"serializeImagePulls": True}),
    ("imageMaximumGCAge", ["0s", "121s"], ["2m"], "greater than imageMinimumGCAge", {}),
    ("runOnce", [False], [True], "Runonce mode has been deprecated", {}),
    ("cgroupRoot", ["/"], [""], "(--cgroup-root) was not specified", {"systemCgroups": "/s"}),
    ("topologyManagerPolicy", ["restricted"], ["any"], "must be one of", {}),
    ("topologyManagerScope", ["pod"], ["node"], "must be one of", {}),
    ("hairpinMode", ["none"], ["any"], "specified for hairpinMode", {}),
    ("memorySwap", [{"swapBehavior": "NoSwap"}], [{"swapBehavior": "any"}], "must be one of", {}),
    ("enforceNodeAllocatable", [["pods"]], [["all"]], "Valid options are", {}),
    ("enforceNodeAllocatable", [["none"]], [["none", "pods"]], "may not contain additional enforcements", {}),
    ("kubeReservedCgroup", ["/k"], [""], "must be specified when", {"enforceNodeAllocatable": ["kube-reserved"]}),
    ("reservedSystemCPUs", [""], ["0"], "can't use reservedSystemCPUs", {"kubeReservedCgroup": "/k"}),
    ("reservedSystemCPUs", ["0-1"], ["x"], "unable to parse reservedSystemCPUs", {}),
    ("reservedMemory", [reserved({"hugepages-2Mi": "1"})], [reserved({"cpu": "1"})], "is not supported", {}),
    ("reservedMemory", [reserved({"memory": "1"})], [reserved({"memory": "0"})], "may not be zero", {}),
    ("reservedMemory", [], [reserved({"memory": "1"}, {"memory": "2"})], "has a duplicate value", {}),
    ("shutdownGracePeriod", ["0s", "1s"], ["-1s", "999ms"], "either zero or otherwise >= 1 sec", {}),
    ("shutdownGracePeriodCriticalPods", ["5s"], ["6s"], "must be <=", {"shutdownGracePeriod": "5s"}),
    ("shutdownGracePeriod", ["0s"], ["1s"], "Cannot specify both", BY_PRIORITY),
    ("containerLogMaxWorkers", [1], [0], "greater than or equal to 1", {}),
    ("containerLogMonitorInterval", ["3s"], ["2s"], "greater than or equal to 3s", {}),
    ("containerLogMaxFiles", [2], [1], "must be greater than 1", {}),
    ("containerLogMaxSize", ["1"], ["big"], "failed to parse container log max size", {}),
    ("podLogsDir", ["/logs"], ["logs"], "must be absolute path", {}),
    ("crashLoopBackOff", [restart_period("1s")], [restart_period("999ms")], "between 1s and 300s", {}),
    ("crashLoopBackOff", [restart_period("300s")], [restart_period("301s")], "between 1s and 300s", {}),
    ("userNamespaces", [{"idsPerPod": 65536}], [{"idsPerPod": 1 << 32}], "must not be more than", {}),
    ("featureGates", [], [{"RotateKubeletServerCertificate": False}], "requires feature", {"serverTLSBootstrap": True}),
    ("featureGates", [], [{"GracefulNodeShutdownBasedOnPodPriority": False}], "requires feature gate", BY_PRIORITY),
    ("kubeReserved", [{"cpu": "0"}], [{"cpu": "-1"}], "cannot be negative", {}),
    ("kubeReserved", [], [{"cpu": "x"}], "failed to parse quantity", {}),
    ("evictionHard", [{MEMORY: "0.0%"}], [{MEMORY: "-1%"}], "must be >= 0%", {}),
    ("evictionHard", [{MEMORY: "100.0%"}], [{MEMORY: "101%"}], "must be <= 100%", {}),
    ("evictionHard", [{MEMORY: "1"}], [{MEMORY: "0"}], "must be positive", {}),
    ("evictionSoft", [{MEMORY: "0%"}], [{MEMORY: "1%"}], "grace period must be specified", {}),
    ("evictionMinimumReclaim", [{MEMORY: "1"}], [{"x": "1"}], "unsupported eviction signal", {}),
    (
        "evictionSoftGracePeriod",
        [{MEMORY: "0s"}],
        [{MEMORY: "-1s"}],
        "a positive value",
        {"evictionSoft": {MEMORY: "1"}},
    ),
]


@pytest.fixture
def load(tmp_path):
    path = tmp_path / "config.json"
    parsed = options.flag_set((1, 37)).parse([f"--config={path}", "--hostname-override=n1"])

    def loaded(fields):
        path.write_text(json.dumps({"apiVersion": config.CONFIG_API_VERSION, "kind": "KubeletConfiguration", **fields}))
        return config.load(parsed)

    return loaded


def test_a_value_is_refused_only_beyond_its_limit(load):
    def refusal(fields):
        try:
            load(fields)
        except StartupError as error:
            return str(error)
        return ""

    wrong = []
    for field, good, bad, words, others in LIMITS:
        wrong += [(field, value) for value in good if refusal(others | {field: value})]
        wrong += [(field, value) for value in bad if words not in refusal(others | {field: value})]
    assert wrong == []


def test_fields_become_settings(load):
    for fields, setting, value in [
        ({}, "anonymous", False),
        ({}, "make_iptables_util_chains", True),
        ({}, "seccomp_default", False),
        ({"cpuCFSQuota": False}, "cpu_quota_period_s", 0),
        ({"maxParallelImagePulls": 2}, "pulls_max", 2),
        ({"serializeImagePulls": False}, "pulls_max", 0),
        ({"maxPods": 0}, "max_pods", 110),
        ({"logging": {"verbosity": 3}}, "verbosity", 3),
        ({"allowedUnsafeSysctls": ["net.*"]}, "unsafe_sysctls", ("net.*",)),
        ({"containerRuntimeEndpoint": "/a.sock"}, "runtime_endpoint", "unix:///a.sock"),
        ({"reservedSystemCPUs": "0-1", "kubeReserved": {"cpu": "1"}}, "kube_reserved", {}),
        ({"reservedSystemCPUs": "0-1"}, "needs_topology", True),
    ]:
        assert getattr(load(fields), setting) == value, fields
