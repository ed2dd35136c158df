"""What changes on a node when its kubelet is upgraded."""

import json
import pwd
import types

import pytest

from harness.nodes.kubelet_in_process import container, pod
from kubette.component_base import version
from kubette.component_base.crypto import private_keys
from kubette.component_base.run import StartupError
from kubette.kubelet.containers import user_namespaces
from kubette.kubelet.status import pod_status
from kubette.kubelet.status.container_statuses import Inputs
from kubette.stdx import control_groups
from unit.kubelet import builders


@pytest.fixture
def upgrade(bare, monkeypatch):
    def launch(release, **fields):
        monkeypatch.setenv(version.VARIABLE, release)
        bare.start(**fields)
        bare.advance(11)

    return launch


def restarts(node):
    status = node.status()
    return [one["restartCount"] for one in (*status["initContainerStatuses"], *status["containerStatuses"])]


def test_only_the_upgrade_from_1_30_restarts_the_containers(bare, upgrade):
    upgrade("v1.30.3")
    bare.create(pod(container("a"), container("b"), initContainers=[container("side", restartPolicy="Always")]))
    upgrade("v1.30.14")
    assert restarts(bare) == [0, 0, 0]
    upgrade("v1.31.4")
    assert restarts(bare) == [1, 1, 1]
    assert "Killing: Container a definition changed, will be restarted" in bare.events()
    upgrade("v1.32.3")
    assert restarts(bare) == [1, 1, 1]


def test_each_minor_upgrade_replaces_the_static_pods(bare, upgrade):
    def hashes_after(release):
        upgrade(release)
        assert bare.phases() == {"a-n1": "Running", "b-n1": "Running", "web": "Running"}
        return {one["metadata"].get("annotations", {}).get("kubernetes.io/config.hash") for one in bare.all("Pod")}

    for name in "ab":
        (bare.directory / f"manifests/{name}.json").write_text(json.dumps(pod(container(name), name=name)))
    bare.create(pod())
    first = hashes_after("v1.33.4")
    (bare.root / "static-pod-releases").unlink()  # An earlier kubette has left no record.
    assert hashes_after("v1.33.5") == first
    bare.runtime.history()
    second = hashes_after("v1.34.3")
    assert first & second == {None}
    steps = [step.split(": ")[1].split()[0] for step in bare.runtime.history()]
    assert steps == ["stop", "stop", "start", "start"]
    assert hashes_after("v1.34.3") == second
    assert bare.runtime.history() == []


def test_the_tcp_buffers_are_safe_sysctls_from_1_32_on(bare, upgrade):
    context = {"sysctls": [{"name": "net.ipv4.tcp_rmem", "value": "4096 87380 6291456"}]}
    for name, release in (("before", "v1.31.4"), ("after", "v1.32.3")):
        upgrade(release)
        bare.create(pod(name=name, securityContext=context))
    assert bare.phases() == {"before": "SysctlForbidden", "after": "Running"}


def test_the_version_of_kube_proxy_is_empty_in_1_31_0_and_from_1_33_on(bare, upgrade):
    shown = []
    for release in ("v1.30.3", "v1.31.0", "v1.32.3", "v1.33.4"):
        upgrade(release)
        shown.append(bare.get("Node", "n1")["status"]["nodeInfo"]["kubeProxyVersion"])
    assert shown == ["v1.30.3", "", "v1.32.3", ""]


@pytest.mark.parametrize(
    ("is_v2", "earlier", "fields", "count"),
    [
        (False, "v1.34.3", {}, 1),
        (False, "v1.34.3", {"failCgroupV1": False}, 0),
        (False, "v1.35.0", {}, 0),
        (True, "v1.34.3", {}, 0),
    ],
)
def test_an_upgrade_to_1_35_on_cgroup_v1_gets_a_caveat(bare, upgrade, monkeypatch, is_v2, earlier, fields, count):
    monkeypatch.setattr(control_groups, "is_v1", lambda: not is_v2)
    upgrade(earlier)
    upgrade("v1.35.6", **fields)
    assert len(bare.events("n1", reason="CgroupV1Accepted")) == count


@pytest.mark.parametrize(("release", "words"), [("v1.34.3", "in maintenance mode"), ("v1.35.0", "unsupported")])
def test_a_kubelet_that_is_told_to_fail_on_cgroup_v1_does_so(upgrade, monkeypatch, release, words):
    monkeypatch.setattr(control_groups, "is_v1", lambda: False)
    upgrade(release, failCgroupV1=True)
    monkeypatch.setattr(control_groups, "is_v1", lambda: True)
    with pytest.raises(StartupError, match=f"not run on a host using cgroup v1. cgroup v1 support is {words}"):
        upgrade(release, failCgroupV1=True)


@pytest.mark.parametrize(
    ("before", "after"), [("v1.35.10", "v1.35.11"), ("v1.36.6", "v1.36.7"), ("v1.37.2", "v1.38.0")]
)
def test_the_last_user_id_stops_a_patched_kubelet(upgrade, monkeypatch, before, after):
    monkeypatch.setattr(pwd, "getpwnam", lambda _: types.SimpleNamespace(pw_uid=999))
    monkeypatch.setattr(user_namespaces, "_subordinate_ids", lambda *_: user_namespaces.IdRange(65536, 4294901760))
    upgrade(before)
    with pytest.raises(StartupError, match="length 4294901760 ends past the last mappable ID 4294967294"):
        upgrade(after)


def test_a_pod_with_the_last_user_id_stops_a_patched_kubelet(bare, upgrade):
    mappings = [{"hostId": 4294901760, "containerId": 0, "length": 65536}]
    (bare.root / "pods/stuck").mkdir(parents=True)
    (bare.root / "pods/stuck/userns").write_text(json.dumps({"uidMappings": mappings, "gidMappings": mappings}))
    with pytest.raises(StartupError, match='existing pod "stuck": id 4294901760 is out of range'):
        upgrade("v1.38.0")


def test_an_optional_env_file_may_be_missing_from_1_38_on(bare, upgrade):
    reference = {"volumeName": "data", "path": "app.env", "key": "A", "optional": True}
    reader = container(env=[{"name": "A", "valueFrom": {"fileKeyRef": reference}}])
    reader["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    upgrade("v1.37.4")
    bare.create(pod(reader, volumes=[{"name": "data", "emptyDir": {}}]))
    assert bare.states()["main"].startswith("CreateContainerConfigError: couldn't parse env file")
    upgrade("v1.38.0")
    assert bare.states() == {"main": "running"}
    (bare.mounted("/data") / "app.env").write_text("A='1'\n")
    bare.exit(1)
    assert [one.value for one in bare.config().envs if one.key == "A"] == [b"1"]


def test_a_pod_gets_the_default_sysctls_of_its_own_namespaces(bare, upgrade):
    upgrade("v1.38.0", defaultPodSysctls={"net/ipv4/tcp_syncookies": "0", "kernel.msgmax": "9", "user.max_x": "1"})
    own = {"sysctls": [{"name": "net.ipv4.tcp_syncookies", "value": "1"}]}
    bare.create(pod(name="a"), pod(name="b", securityContext=own, hostIPC=True), pod(name="c", hostNetwork=True))
    configs = [sandbox["config"] for sandbox in bare.runtime.sandboxes.values()]
    assert {config.metadata.name: dict(config.linux.sysctls) for config in configs} == {
        "a": {"net.ipv4.tcp_syncookies": "0", "kernel.msgmax": "9"},
        "b": {"net.ipv4.tcp_syncookies": "1"},
        "c": {"kernel.msgmax": "9"},
    }


@pytest.mark.parametrize(
    ("release", "fields", "words"),
    [
        ("v1.37.4", {"defaultPodSysctls": {"net.a": "1"}}, "DefaultPodSysctls feature gate is required"),
        ("v1.38.0", {"defaultPodSysctls": {"vm.swappiness": "1"}}, "is not known to be namespaced"),
        ("v1.36.8", {"imageMinimumGCAge": "-1m"}, "imageMinimumGCAge -1m0s must not be negative"),
        ("v1.36.8", {"memoryReservationPolicy": "TieredReservation"}, "requires MemoryQoS feature gate"),
        ("v1.38.0", {"memoryReservationPolicy": "Hard"}, "requires NodeMemoryReservationPolicy feature gate"),
        ("v1.37.4", {"memoryThrottlingFactor": 0.8, "featureGates": {"MemoryQoS": False}}, "must not be set"),
        ("v1.38.0", {"clientCertificateKeyAlgorithm": "RSA"}, '"RSA" is not a supported algorithm'),
        ("v1.38.0", {"serverCertificateKeyAlgorithm": "ML-DSA-44"}, "ML-DSA requires VersionTLS13"),
        ("v1.37.4", {"kubeReserved": {"hugepages-2Mi": "0"}}, 'cannot reserve "hugepages-2Mi" resource'),
        ("v1.38.0", {"kubeReserved": {"hugepages-2Mi": "3Mi"}}, "multiple of page size 2Mi"),
        ("v1.38.0", {"kubeReserved": {"hugepages-2Mi": "4Mi"}}, "reservation of 4Mi but capacity of 0"),
    ],
)
def test_each_release_refuses_its_own_mistakes(upgrade, release, fields, words):
    with pytest.raises(StartupError, match=words):
        upgrade(release, **fields)


def test_the_serving_key_has_the_configured_algorithm(bare, upgrade):
    upgrade("v1.38.0", serverCertificateKeyAlgorithm="ECDSA-P384")
    assert private_keys.load((bare.root / "pki/kubelet.key").read_bytes()).curve.name == "secp384r1"


def sized(cpu, name="web", **fields):
    return pod(container(name, resources={"requests": {"cpu": cpu}}, **fields), name=name)


@pytest.mark.parametrize(("release", "rejected"), [("v1.37.4", "younger"), ("v1.38.0", "older")])
def test_a_new_kubelet_of_1_38_admits_the_running_pods_first(bare, upgrade, release, rejected):
    bare.create(sized("3", "older") | {"spec": sized("3", "older")["spec"] | {"nodeName": ""}})
    upgrade(release)
    bare.create(sized("2", "younger"))
    bare.stop()
    bare.bind("older")
    bare.launch()
    assert [name for name, phase in bare.phases().items() if phase == "OutOfcpu"] == [rejected]


@pytest.mark.parametrize(("release", "running"), [("v1.37.4", ["main"]), ("v1.38.0", [])])
def test_a_second_deletion_shortens_the_grace_period_from_1_38_on(bare, upgrade, release, running):
    upgrade(release)
    bare.create(pod(container(args=["stubborn"]), terminationGracePeriodSeconds=600))
    bare.delete()
    bare.delete(grace_s=3)
    bare.advance(5)
    assert bare.runtime.running() == running


@pytest.mark.parametrize(("release", "phase"), [("v1.37.4", "Succeeded"), ("v1.38.0", "Preempting")])
def test_a_preempted_pod_that_exits_cleanly_has_failed_from_1_38_on(release, phase):
    reason = ("Preempting", "why")
    minor = int(release.split(".")[1])
    inputs = Inputs(now=0, release=(1, minor), is_terminal=True, terminated_reason=reason, is_disruption=True)
    ended = builders.runtime(builders.ran("web", builders.EXITED))
    status = pod_status.compute_status(builders.pod(), ended, inputs)
    assert (status.get("reason") or status["phase"]) == phase


def test_what_a_node_shows_follows_its_release(bare, upgrade):
    def shown(release):
        upgrade(release)
        bare.create(pod(container(image="private.test/a"), name=release))
        status = bare.get("Node", "n1")["status"]
        names = bare.metrics("kubelet_metrics_provider", "kubelet_sync_result_errors_total")
        return status["capacity"]["ephemeral-storage"].endswith("i"), len(names)

    assert [shown("v1.35.12"), shown("v1.37.4"), shown("v1.38.0")] == [(True, 0), (False, 1), (False, 2)]


def test_a_pod_of_1_38_inherits_no_scoped_name_server(bare, upgrade):
    (bare.directory / "resolv.conf").write_text("nameserver fe80::1%3\nnameserver 192.0.2.53\n")
    upgrade("v1.38.0")
    bare.create(pod(name="own", dnsPolicy="Default"), pod(name="host", hostNetwork=True))
    configs = [sandbox["config"] for sandbox in bare.runtime.sandboxes.values()]
    servers = {config.metadata.name: config.dns_config.servers for config in configs}
    assert servers == {"own": ["192.0.2.53"], "host": ["fe80::1%3", "192.0.2.53"]}


def test_a_host_path_of_another_type_is_named_from_1_37_on(bare, upgrade):
    upgrade("v1.37.0")
    volumes = [{"name": "data", "hostPath": {"path": str(bare.directory), "type": "File"}}]
    bare.create(pod(container(volumeMounts=[{"name": "data", "mountPath": "/data"}]), volumes=volumes))
    assert bare.warnings()[0].endswith("is not a file, it's a Directory")
