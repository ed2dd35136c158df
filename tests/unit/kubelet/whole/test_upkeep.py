"""What a kubelet keeps in order over time, and how it carries on when its machine or its runtime fails."""

import asyncio
import errno
import gc
import time

import pytest

from harness.nodes.kubelet_in_process import api_object, command, container, pod
from kubette.component_base.node import iptables
from kubette.component_base.run import StartupError
from kubette.cri import api_pb2
from kubette.kubelet import app
from kubette.kubelet.agent import Agent

pytestmark = pytest.mark.slow


def holders_of(texts, agent):
    """Return the classes of the kubelet's objects that still hold one of the texts."""
    found = set()
    seen = set()
    waiting = [(agent, "")]
    while waiting:
        value, holder = waiting.pop()
        is_part = type(value).__module__.startswith("kubette.kubelet")
        if isinstance(value, str) and any(text in value for text in texts):
            found.add(holder)
        elif id(value) not in seen and (is_part or isinstance(value, dict | set | list | tuple)):
            seen.add(id(value))
            inner = [*value, *value.values()] if isinstance(value, dict) else gc.get_referents(value)
            waiting += [(one, type(value).__name__ if is_part else holder) for one in inner]
    return found


def test_deleted_pods_leave_nothing_in_the_kubelets_memory(bare, monkeypatch):
    agents = []
    monkeypatch.setattr(app, "Agent", lambda *parts, **more: agents.append(Agent(*parts, **more)) or agents[0])
    bare.start()
    bare.create(api_object("ConfigMap", "c"))
    bare.advance(2)
    tasks_before = asyncio.all_tasks(bare.loop)
    sources = [{"serviceAccountToken": {"path": "token"}}, {"configMap": {"name": "c"}}]
    main = container(volumeMounts=[{"name": "v", "mountPath": "/v"}], readinessProbe=command("true"))
    troubled = [container("crash", args=["exit", "1"]), container("unpulled", image="private.test/a")]
    pods = [
        pod(main, *troubled, volumes=[{"name": "v", "projected": {"sources": sources}}], serviceAccountName="default"),
        pod(main, name="unmounted", volumes=[{"name": "v", "secret": {"secretName": "none"}}]),
        pod(name="rejected", nodeSelector={"a": "b"}),
    ]
    uids = list(map(bare.create, pods))
    bare.advance(2)
    bare.ask("/stats/summary")
    assert "StatusManager" in holders_of(uids, agents[0])
    bare.delete()
    bare.delete("unmounted", grace_s=0)
    bare.delete("rejected")
    bare.advance(11)
    assert holders_of(uids, agents[0]) <= {"Pleg"}  # It keeps its last listing.
    added = [task.get_name() for task in asyncio.all_tasks(bare.loop) - tasks_before]
    assert [name for name in added if not name.startswith("Task-")] == []


def test_the_firewall_chains_return_after_a_flush_and_no_jump_is_doubled(bare, monkeypatch):
    rules = ["-A INPUT -j KUBE-FIREWALL"]

    async def save(*_):
        return "\n".join(["", *rules, ""])

    async def restore(text, *_):
        rules.extend(text.splitlines())

    def jumps():
        return [rule.split()[1] for rule in rules if rule.endswith("-j KUBE-FIREWALL")]

    monkeypatch.setattr(iptables, "save", save)
    monkeypatch.setattr(iptables, "restore", restore)
    bare.start(makeIPTablesUtilChains=True)
    assert jumps() == ["INPUT", "OUTPUT"]
    rules.clear()
    bare.advance(61)
    assert jumps() == ["INPUT", "OUTPUT"]
    assert ":KUBE-IPTABLES-HINT - [0:0]" in rules


def test_cgroups_that_the_kernel_refuses_are_reported_and_made_later(bare, monkeypatch):
    def refuse(group, limits):
        raise OSError(errno.EBUSY, "busy")

    with monkeypatch.context() as patch:
        patch.setattr(bare.cgroups, "make", refuse)
        bare.start(kubeReserved={"memory": "1Gi"})
        bare.create(pod())
    assert bare.warnings() == ["FailedCreatePodContainer: unable to ensure pod container exists: busy"]
    assert bare.events("n1", reason="FailedNodeAllocatableEnforcement")
    assert bare.runtime.running() == []
    bare.advance(61)
    assert bare.runtime.running() == ["main"]
    assert bare.events("n1", reason="NodeAllocatableEnforced")


def test_the_runtime_chooses_the_cgroup_driver_and_must_respond(bare):
    async def systemd(request, context):
        return api_pb2.RuntimeConfigResponse(linux={"cgroup_driver": api_pb2.SYSTEMD})

    bare.runtime.RuntimeConfig = systemd
    bare.start()
    bare.create(pod())
    assert any("kubepods.slice/kubepods-besteffort.slice/" in group for group in bare.cgroups.limits)
    for method in ("RuntimeConfig", "Version"):
        bare.runtime.failures = {method: ("UNKNOWN", "not initialized")}
        bare.launch()
        with pytest.raises(StartupError, match="not initialized"):
            bare.advance(60)


def test_a_failing_runtime_restarts_no_container_and_is_named_to_clients(node):
    node.runtime.failures["ExecSync"] = ("UNKNOWN", "broken")
    node.create(pod(container(livenessProbe=command("true", failureThreshold=1), lifecycle={"preStop": command("x")})))
    node.advance(11)
    assert ["errored" in text for text in node.warnings()] == [True]
    assert node.ask("/run/default/web/main?cmd=ls")[0] == 500
    upgrade = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}
    assert "error dialing the container runtime" in node.ask("/exec/default/web/main?output=1", **upgrade)[1]
    node.runtime.failures["ContainerStatus"] = ("UNKNOWN", "broken")
    node.patch("Pod", "web", metadata={"labels": {"a": "b"}})
    assert node.ask("/containerLogs/default/web/main")[1].startswith("unable to retrieve container logs")
    assert node.runtime.history() == ["0s main: start"]
    del node.runtime.failures["ContainerStatus"]
    node.delete()
    node.advance(11)
    assert node.events(reason="FailedPreStopHook")
    assert node.phases() == {}


def test_the_kubelet_counts_and_times_its_own_work(bare):
    bare.start(featureGates={"EventedPLEG": True})
    bare.create(pod())
    bare.advance(2)
    found = {name.removeprefix("kubelet_"): value for name, value in bare.metrics("kube").items()}
    once = {
        'runtime_operations_total{operation_type="run_podsandbox"}',
        'runtime_operations_duration_seconds_count{operation_type="run_podsandbox"}',
        'pod_worker_duration_seconds_count{operation_type="create"}',
        'node_name{node="n1"}',
        'kubernetes_feature_enabled{name="EventedPLEG",stage="ALPHA"}',
        "evented_pleg_connection_success_count",
        "pod_workers",
        "pleg_relist_interval_seconds_count",
    }
    assert {name: found.get(name) for name in once} == dict.fromkeys(once, 1)
    assert found.keys() >= {"cgroup_version", "evented_pleg_connection_latency_seconds_count"}
    assert (found["mirror_pods"], found["managed_ephemeral_containers"]) == (0, 0)
    assert (found["pleg_relist_duration_seconds_count"], round(found["pleg_relist_interval_seconds_sum"])) == (2, 1)
    assert 0 <= time.time() - found["pleg_last_seen_seconds"] < 3
    assert {name for name in found if "duration_seconds_sum" in name and not 0 <= found[name] < 0.1} == set()
