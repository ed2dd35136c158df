"""What changes on a node when its kubelet is upgraded."""

import json
import pwd
import types

import pytest

from harness.nodes.kubelet_in_process import container, pod
from kubette.component_base import version
from kubette.component_base.run import StartupError
from kubette.kubelet.containers import user_namespaces
from kubette.stdx import control_groups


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
        (False, "v1.35.0", {"failCgroupV1": True}, 1),
        (True, "v1.34.3", {}, 0),
    ],
)
def test_an_upgrade_to_1_35_on_cgroup_v1_gets_a_caveat(bare, upgrade, monkeypatch, is_v2, earlier, fields, count):
    monkeypatch.setattr(control_groups, "MOUNT_POINT", bare.directory)
    if is_v2:
        (bare.directory / "cgroup.controllers").touch()
    upgrade(earlier)
    upgrade("v1.35.6", **fields)
    assert len(bare.events("n1", reason="CgroupV1Accepted")) == count


def test_the_last_user_id_stops_a_kubelet_from_1_37_3_on(upgrade, monkeypatch):
    monkeypatch.setattr(pwd, "getpwnam", lambda _: types.SimpleNamespace(pw_uid=999))
    monkeypatch.setattr(user_namespaces, "_subordinate_ids", lambda *_: user_namespaces.IdRange(65536, 4294901760))
    upgrade("v1.37.2")
    with pytest.raises(StartupError, match="reduce their count in /etc/subuid and /etc/subgid by 65536"):
        upgrade("v1.37.3")
