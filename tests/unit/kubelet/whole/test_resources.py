"""How a node shares its resources: admission, preemption, resizing, pinning and eviction."""

from pathlib import Path

import pytest

from harness.nodes.kubelet_in_process import GIB, command, container, pod
from kubette.kubelet.decisions.eviction import Signal
from kubette.kubelet.placement import placer
from kubette.kubelet.placement.topology import Cpu, Topology

pytestmark = pytest.mark.slow

CRITICAL = 2_000_000_000


def asking(name, cpu, **spec):
    return pod(container(name, resources={"requests": {"cpu": cpu}}), name=name, **spec)


def guaranteed(cpu, memory="1Gi", name="main", **fields):
    amounts = {"cpu": cpu, "memory": memory}
    return container(name, resources={"requests": amounts, "limits": amounts}, **fields)


def resize(node, *containers):
    node.patch("Pod", "web/resize", spec={"containers": containers})
    return {kind: text for kind, text in node.conditions().items() if "Resize" in kind}


def actuated(node, name="main"):
    return node.runtime.latest(name)["status"].resources.linux


def test_a_rejected_pod_stays_failed_and_holds_nothing(node):
    node.create(asking("first", "3"), asking("big", "1001m"), asking("fits", "1"))
    node.create(pod(name="armor", securityContext={"appArmorProfile": {"type": "RuntimeDefault"}}))
    node.create(pod(name="strict", securityContext={"supplementalGroupsPolicy": "Strict"}))
    message = "Node didn't have enough resource: cpu, requested: 1001, used: 3000, capacity: 4000"
    expected = {"phase": "Failed", "message": f"Pod was rejected: {message}", "observedGeneration": 1}
    assert node.status("big").items() >= expected.items()
    assert node.status("big").keys() - expected.keys() == {"reason", "qosClass", "startTime"}
    assert node.events("big") == [f"OutOfcpu: {message}"]
    assert node.metrics("kubelet_admission")['kubelet_admission_rejections_total{reason="OutOfcpu"}'] == 1
    node.patch("Pod", "big", metadata={"labels": {"a": "b"}})
    node.delete("big")
    assert node.runtime.running() == ["first", "fits"]
    node.runtime.history()
    node.launch(kubeReserved={"cpu": "1"})
    assert node.runtime.history() == ["0s fits: stop within 2s"]
    assert node.runtime.running() == ["first"]
    strict = "SupplementalGroupsPolicyNotSupported"
    assert node.phases() == {"first": "Running", "fits": "OutOfcpu", "armor": "AppArmor", "strict": strict}
    assert node.cgroups.limits["/kubepods"].cpu_shares == 3072


def test_a_critical_pod_preempts_only_if_that_lets_it_run(node):
    large = asking("large", "3", terminationGracePeriodSeconds=3)
    large["spec"]["containers"][0]["args"] = ["stubborn"]
    node.create(asking("small", "1"), large)
    node.create(asking("huge", "5", priority=CRITICAL), asking("lost", "4", priority=CRITICAL, nodeSelector={"a": "b"}))
    node.create(asking("critical", "2", priority=CRITICAL))
    node.advance(3)
    assert node.runtime.history()[2:] == ["0s large: stop within 3s", "3s critical: start"]
    assert len(node.runtime.containers) == 2
    rejected = {"huge": "UnexpectedAdmissionError", "lost": "NodeAffinity"}
    assert node.phases() == {"small": "Running", "critical": "Running", "large": "Preempting", **rejected}
    assert node.warnings("large") == ["Preempting: Preempted in order to admit critical pod"]
    disruption = "True TerminationByKubelet Pod was preempted by Kubelet to accommodate a critical pod."
    assert node.conditions("large")["DisruptionTarget"] == disruption
    assert node.metrics("kubelet_preemptions") == {'kubelet_preemptions{preemption_signal="cpu"}': 1}
    assert node.cgroups.limits["/kubepods/burstable"].cpu_shares == 3072


def test_a_resize_waits_for_room_and_restarts_only_by_policy(node):
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    uid = node.create(asking("other", "2", restartPolicy="Never"), pod(guaranteed("1", resizePolicy=policy)))
    node.runtime.history()
    deferred = "True Deferred Node didn't have enough resource: cpu, requested: 4000, used: 2000, capacity: 4000"
    assert resize(node, guaranteed("4")) == {"PodResizePending": deferred}
    node.patch("Pod", "web", metadata={"labels": {"a": "b"}})
    assert actuated(node).cpu_quota == 100_000
    node.exit(0, "other")
    assert actuated(node).cpu_quota == 400_000
    assert node.runtime.history() == []
    *_, waited, started, completed = node.events(count=1)
    assert [one.partition(":")[0] for one in (waited, started)] == ["ResizeDeferred", "ResizeStarted"]
    assert completed.startswith("ResizeCompleted: Pod resize completed: ")
    assert completed.endswith('"generation":2}')
    assert resize(node, guaranteed("2", "2Gi")) == {}
    assert node.runtime.history() == ["0s main: stop within 30s", "0s main: start"]
    limits = node.cgroups.limits[f"/kubepods/pod{uid}"]
    assert (limits.cpu_quota_us, limits.memory_bytes) == (200_000, 2 * GIB)


def test_a_memory_limit_is_not_lowered_to_the_usage_even_by_a_new_kubelet(node):
    node.runtime.usage["main"] = {"memory": {"usage_bytes": {"value": GIB}}}
    uid = node.create(pod(guaranteed("1", "2Gi")))
    below = f"memory limit ({GIB}) below current usage ({GIB})"
    error = (
        f'cannot decrease memory limits: [attempting to set pod {below}, attempting to set container "main" {below}]'
    )
    assert resize(node, guaranteed("1", "1Gi")) == {"PodResizeInProgress": f"True Error {error}"}
    node.advance(2)
    assert len(node.events(reason="ResizeError", count=1)) == 1
    node.launch()
    [entry] = node.status()["containerStatuses"]
    assert (entry["allocatedResources"]["memory"], entry["resources"]["limits"]["memory"]) == ("1Gi", "2Gi")
    assert actuated(node).memory_limit_in_bytes == node.cgroups.limits[f"/kubepods/pod{uid}"].memory_bytes == 2 * GIB
    node.runtime.usage.clear()
    node.advance(2)
    assert actuated(node).memory_limit_in_bytes == GIB
    assert "PodResizeInProgress" not in node.conditions()


def test_other_containers_leave_the_cpus_of_a_guaranteed_pod_while_it_runs(bare, monkeypatch):
    topology = Topology({number: Cpu(0, 0, 0, number) for number in range(4)}, {0: 8 * GIB})
    monkeypatch.setattr(placer, "topology_of", lambda _: topology)
    memory = {"memoryManagerPolicy": "Static", "reservedMemory": [{"numaNode": 0, "limits": {"memory": "100Mi"}}]}
    bare.start(cpuManagerPolicy="static", reservedSystemCPUs="0", **memory)
    uid = bare.create(asking("shared", "1"), pod(guaranteed("2")))
    given = bare.config().linux.resources
    assert (given.cpuset_cpus, given.cpuset_mems, given.cpu_quota) == ("1-2", "0", 0)
    assert bare.cgroups.limits[f"/kubepods/pod{uid}"].cpu_quota_us == 0
    assert actuated(bare, "shared").cpuset_cpus == "0,3"
    on_node = {"memoryType": "memory", "topology": {"nodes": [{}]}}
    [main] = bare.pod_resources("Get", pod_name="web", pod_namespace="default")["podResources"]["containers"]
    assert main == {"name": "main", "cpuIds": ["1", "2"], "memory": [on_node | {"size": str(GIB)}]}
    allocatable = {"cpuIds": ["1", "2", "3"], "memory": [on_node | {"size": str(8 * GIB - (100 << 20))}]}
    assert bare.pod_resources("GetAllocatableResources") == allocatable
    assert resize(bare, guaranteed("1"))["PodResizePending"].endswith("when CPU allocation mode is exclusive")
    bare.create(pod(guaranteed("2"), name="late"))
    assert bare.phases()["late"] == "UnexpectedAdmissionError"
    assert bare.metrics("kubelet_cpu_manager") == {
        "kubelet_cpu_manager_pinning_requests_total": 2,
        "kubelet_cpu_manager_pinning_errors_total": 1,
        "kubelet_cpu_manager_exclusive_cpu_allocation_count": 2,
        "kubelet_cpu_manager_shared_pool_size_millicores": 1000,
        'kubelet_cpu_manager_allocation_per_numa{numa_node="0"}': 2,
    }
    bare.delete()
    assert actuated(bare, "shared").cpuset_cpus == "0-3"


def test_memory_pressure_evicts_one_pod_at_a_time_after_its_grace_period(bare):
    bare.start(
        evictionSoft={"memory.available": "1Gi"},
        evictionSoftGracePeriod={"memory.available": "5s"},
        evictionMaxPodGracePeriod=4,
        evictionPressureTransitionPeriod="15s",
    )
    bare.runtime.usage["main"] = {"memory": {"working_set_bytes": {"value": GIB}}}
    bare.create(asking("modest", "1"), pod(container(args=["stubborn"])))
    bare.signals["memory.available"] = Signal(GIB // 2, 8 * GIB)
    bare.advance(10)
    assert bare.conditions("n1", "Node")["MemoryPressure"].startswith("True KubeletHasInsufficientMemory")
    bare.create(pod(name="late"))
    assert bare.status("late")["message"] == "Pod was rejected: The node had condition: [MemoryPressure]. "
    bare.advance(12)
    bare.signals["memory.available"] = Signal(GIB, 8 * GIB)
    bare.advance(20)
    assert bare.runtime.history()[2:] == ["20s main: stop within 4s"]
    message = (
        "The node was low on resource: memory. Threshold quantity: 1Gi, available: 512Mi. "
        "Container main was using 1Gi, request is 0, has larger consumption of memory. "
    )
    assert bare.warnings() == [f"Evicted: {message}"]
    assert bare.conditions()["DisruptionTarget"] == f"True TerminationByKubelet {message}"
    assert bare.warnings("n1") == ["EvictionThresholdMet: Attempting to reclaim memory"]
    assert bare.metrics("kubelet_evictions") == {'kubelet_evictions{eviction_signal="memory.available"}': 1}
    assert len(bare.runtime.containers) == 1
    assert bare.conditions("n1", "Node")["MemoryPressure"].startswith("False")


@pytest.mark.parametrize(
    ("signal", "first"), [("nodefs.available", "bytes"), ("nodefs.inodesFree", "files"), ("pid.available", "pair")]
)
def test_the_biggest_user_of_a_scarce_resource_is_evicted_first(bare, signal, first):
    bare.start(evictionHard={signal: "10%"}, imageMinimumGCAge="1ms")
    bare.runtime.images["unused"] = 1
    bare.runtime.usage["bytes"] = {"writable_layer": {"used_bytes": {"value": GIB}}}
    files = container("files", volumeMounts=[{"name": "v", "mountPath": "/v"}], args=["stubborn"])
    bare.create(pod(files, name="files", volumes=[{"name": "v"}]), pod(container("bytes", args=["stubborn"])))
    bare.create(pod(container("pair"), container(), name="pair"))
    for name in "abcde":
        (bare.mounted("/v", "files") / name).touch()
    bare.runtime.history()
    bare.signals[signal] = Signal(9, 100)
    bare.advance(12)
    assert f"0s {first}: stop within 2s" in bare.runtime.history()[:2]
    assert ("unused" in bare.runtime.images) == (signal == "pid.available")


def test_a_pod_is_evicted_for_its_own_storage_limit_but_not_for_the_hosts_full_disk(node):
    node.runtime.usage = {
        name: {"writable_layer": {"used_bytes": {"value": GIB}}} for name in ("over", "under", "vital")
    }
    for name, limit, priority in (("over", "1Gi", 0), ("under", "2Gi", 0), ("vital", "1Mi", CRITICAL)):
        node.create(
            pod(container(name, resources={"limits": {"ephemeral-storage": limit}}), name=name, priority=priority)
        )
    Path(node.runtime.latest("over")["status"].log_path).write_text("x" * 8192)
    node.signals["nodefs.available"] = Signal(1, 100)
    node.advance(10)
    assert node.phases() == {"over": "Evicted", "under": "Running", "vital": "Running"}
    assert node.events("over", reason="Evicted")
    assert "DisruptionTarget" not in node.conditions("over")
    assert node.conditions("n1", "Node")["DiskPressure"].startswith("True")


@pytest.mark.more
@pytest.mark.usefixtures("release_1_37")
def test_a_new_kubelet_admits_the_oldest_pod_even_if_a_younger_one_runs(node):
    older = asking("older", "3")
    older["spec"]["containers"][0]["image"] = "private.test/a"
    node.create(older)
    node.advance(1)
    node.create(asking("younger", "1"))
    node.launch(kubeReserved={"cpu": "1"})
    assert node.phases() == {"older": "Pending", "younger": "OutOfcpu"}


@pytest.mark.more
@pytest.mark.usefixtures("release_1_37")
def test_no_other_pod_is_evicted_while_the_biggest_one_is_terminating(node):
    node.runtime.usage["main"] = {"memory": {"working_set_bytes": {"value": GIB}}}
    node.create(asking("modest", "1"), pod(container(args=["stubborn"])))
    node.delete()
    node.signals["memory.available"] = Signal(1, 8 * GIB)
    node.advance(25)
    assert node.runtime.running() == ["main", "modest"]
    assert [one.partition(":")[0] for one in node.warnings()] == ["Evicted", "ExceededGracePeriod"]


@pytest.mark.more
def test_a_soft_eviction_gets_its_whole_grace_period_before_the_next_one(bare):
    soft = {"evictionSoft": {"memory.available": "1Gi"}, "evictionSoftGracePeriod": {"memory.available": "1s"}}
    bare.start(evictionMaxPodGracePeriod=60, **soft)
    bare.runtime.usage["main"] = {"memory": {"working_set_bytes": {"value": GIB}}}
    main = container(args=["stubborn"], readinessProbe=command("ready"))
    bare.create(asking("modest", "1"), pod(main, terminationGracePeriodSeconds=60))
    bare.signals["memory.available"] = Signal(GIB // 2, 8 * GIB)
    bare.advance(25)
    bare.runtime.history()
    bare.advance(50)
    assert bare.runtime.history() == []
    assert bare.events(reason="Evicted", count=1)
