"""The CPU, memory and topology managers, from a configuration file to the cpusets of containers."""

import asyncio
import json
import types
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from kubette.apimachinery.objects import Object
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.cri import api_pb2
from kubette.kubelet.configuration import config
from kubette.kubelet.decisions import exclusive
from kubette.kubelet.devices import device_plugin_pb2
from kubette.kubelet.devices.assignments import Assignments
from kubette.kubelet.devices.device_plugins import Device
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.placement import sysfs
from kubette.kubelet.placement.hints import Hint, Policy
from kubette.kubelet.placement.placer import Placer
from kubette.kubelet.placement.topology import Cpu, Topology
from kubette.program_options.kubelet import options as kubelet_options

GI = 1 << 30
# Two sockets with three cores each. CPU n and CPU n + 6 are the threads of one core.
SERVER = Topology({n: Cpu(n % 6 // 3, n % 6 // 3, n % 6 // 3, n % 6) for n in range(12)}, {0: 8 * GI, 1: 8 * GI})
STATIC = "--cpu-manager-policy=static --reserved-cpus=0"
MEMORY = "--memory-manager-policy=Static --kube-reserved=memory=1Gi --reserved-memory=0:memory=1124Mi"
OPTIONS = f"{STATIC} --cpu-manager-policy-options="
ALPHA = "--feature-gates=CPUManagerPolicyAlphaOptions=true"

Start = Callable[..., Placer]


@pytest.fixture
def start(tmp_path: Path) -> Start:
    def started(flags: str = "", topology: Topology = SERVER) -> Placer:
        options = kubelet_options.flag_set((1, 37)).parse([f"--root-dir={tmp_path}", *flags.split()])
        return Placer(config.load(options), topology, Registry())

    return started


def container(cpu: object, memory: str = "200Mi", name: str = "c", **more: str) -> Object:
    amounts = {"cpu": str(cpu), "memory": memory}
    return {"name": name, "resources": {"requests": amounts, "limits": amounts}, **more}


async def place(
    placer: Placer, uid: str, *containers: Object, init: tuple[Object, ...] = (), devices: Assignments | None = None
) -> str:
    """Return the reason of the pod's rejection, or `CPUS/MEMORY NODES` of each container."""
    spec = {"containers": list(containers), "initContainers": list(init)}
    pod: Any = {"metadata": {"name": "p", "namespace": "default", "uid": uid}, "spec": spec}
    if rejection := await placer.admit(pod, devices):
        return rejection.reason
    found = []
    for one in pod["spec"]["initContainers"] + pod["spec"]["containers"]:
        resources = api_pb2.LinuxContainerResources()
        placer.configure(pod, one, resources)
        found.append(f"{resources.cpuset_cpus}/{resources.cpuset_mems}".rstrip("/"))
    return " ".join(found)


@pytest.mark.parametrize(
    ("flags", "cpu", "expected"),
    [
        (STATIC, "1500m", "0-11"),
        (STATIC, 1, "6"),
        (STATIC, 2, "1,7"),
        (STATIC, 8, "1,3-5,7,9-11"),
        (STATIC, 12, "UnexpectedAdmissionError"),
        (f"{OPTIONS}strict-cpu-reservation=true", "1500m", "1-11"),
        (f"{OPTIONS}full-pcpus-only=true", 3, "SMTAlignmentError"),
        (f"{OPTIONS}distribute-cpus-across-numa=true", 8, "1-4,7-10"),
        (f"{OPTIONS}distribute-cpus-across-cores=true {ALPHA}", 2, "1-2"),
        (f"{STATIC} --topology-manager-policy=single-numa-node", 8, "TopologyAffinityError"),
        (f"{STATIC} --topology-manager-policy=restricted", 8, "1,3-5,7,9-11"),
        (f"{STATIC} {MEMORY} --topology-manager-policy=single-numa-node", 6, "3-5,9-11/1"),
    ],
)
async def test_a_policy_chooses_cpus(start: Start, flags: str, cpu: object, expected: str) -> None:
    assert await place(start(flags), "a", container(cpu)) == expected


@pytest.mark.parametrize(("policy", "expected"), [("restricted", "TopologyAffinityError"), ("best-effort", "5-6,11")])
async def test_only_best_effort_splits_what_could_fit_one_node(start: Start, policy: str, expected: str) -> None:
    placer = start(f"{STATIC} --topology-manager-policy={policy}")
    assert await place(placer, "a", container(4), container(4, name="d")) == "1-2,7-8 3-4,9-10"
    assert await place(placer, "b", container(3)) == expected


async def test_the_scope_pod_keeps_all_containers_on_one_node(start: Start) -> None:
    placer = start(f"{STATIC} --topology-manager-policy=single-numa-node --topology-manager-scope=pod")
    assert await place(placer, "a", container(4), container(4, name="d")) == "TopologyAffinityError"
    assert await place(placer, "b", container(4), container(2, name="d")) == "3-4,9-10 5,11"


async def test_cpus_of_an_init_container_are_reused_but_not_those_of_a_sidecar(start: Start) -> None:
    init = (container(2, name="i"), container(2, name="s", restartPolicy="Always"))
    assert await place(start(STATIC), "a", container(2), init=init) == "1,7 1,7 2,8"


async def test_a_pod_keeps_its_place_over_a_restart_and_a_rejected_pod_holds_nothing(start: Start) -> None:
    placer = start(f"{STATIC} {MEMORY}")
    await place(placer, "a", container(2))
    assert await place(placer, "b", container(2), container(9, name="d")) == "UnexpectedAdmissionError"
    assert await place(placer, "c", container(2)) == "2,8/0"
    placer.release("a")
    placer = start(f"{STATIC} {MEMORY}")
    assert await place(placer, "c", container(2)) == "2,8/0"
    assert await place(placer, "d", container("100m")) == "0-1,3-7,9-11/0"


async def test_memory_spans_nodes_only_if_no_container_has_one_of_them_alone(start: Start) -> None:
    placer = start(MEMORY)
    assert await place(placer, "a", container(1)) == "/0"
    assert await place(placer, "b", container(1, "10Gi")) == "UnexpectedAdmissionError"
    placer.release("a")
    assert await place(placer, "c", container(1, "10Gi")) == "/0-1"
    assert await place(placer, "d", container(1)) == "/0-1"


async def test_the_state_files_have_the_checksums_that_kubelet_1_34_wrote(start: Start, tmp_path: Path) -> None:
    placer = start(f"{STATIC} {MEMORY}", Topology({n: Cpu(0, 0, 0, n) for n in range(2)}, {0: 25273536512}))
    await place(placer, "1747b9de-b2c2-4272-abb5-60c29e884a80", container(1), init=(container(1, "300Mi", "i"),))
    written = [json.loads(path.read_text())["checksum"] for path in sorted(tmp_path.glob("*_state"))]
    assert written == [2209141461, 271488860]


@pytest.mark.parametrize(
    ("before", "after", "message"),
    [
        ("", STATIC, 'configured policy "static" differs from state checkpoint policy "none", please drain'),
        (MEMORY, "", 'configured policy "None" differs from state checkpoint policy "Static"'),
        (STATIC, f"{OPTIONS}strict-cpu-reservation=true", "some of strictly reserved cpus"),
        (MEMORY, MEMORY.replace("=0:", "=1:"), "expected machine state is different"),
        ("", "--cpu-manager-policy=static", "unable to determine reserved CPU resources"),
        ("", "--reserved-cpus=12", "not a subset of online-cpus: 0-11"),
        ("", f"{OPTIONS}align-by-socket=true", "Alpha-level Options not enabled"),
        ("", f"{OPTIONS}full-pcpus-only=yes", "bad value for option"),
        ("", MEMORY.replace("1124Mi", "1Gi"), 'amount "1Gi" of type "memory" is not equal to the value "1124Mi"'),
        ("", MEMORY.replace("=0:", "=2:"), "NUMA node 2 that does not exist"),
        ("", "--reserved-memory=0:memory=much", "reserved memory for NUMA node 0"),
    ],
)
def test_a_kubelet_refuses_to_start(start: Start, before: str, after: str, message: str) -> None:
    start(before)
    with pytest.raises(StartupError, match=message):
        start(after)


@pytest.mark.parametrize("text", ["{", "[]", '{"policyName":"static"}', '{"defaultCpuSet":"0-11","checksum":1}'])
def test_a_damaged_state_file_is_named(start: Start, tmp_path: Path, text: str) -> None:
    (tmp_path / "cpu_manager_state").write_text(text)
    with pytest.raises(StartupError, match="checkpoint is corrupted, please drain"):
        start(STATIC)


async def test_a_machine_that_is_larger_than_its_host_pins_to_the_hosts_cpus(start: Start, tmp_path: Path) -> None:
    placer = start(STATIC, sysfs.read([0, 1], GI, tmp_path).with_cpus(4))
    assert [await place(placer, uid, container(1)) for uid in "abcd"] == ["1", "0", "1", "UnexpectedAdmissionError"]


def test_the_closest_nodes_win_only_with_their_option() -> None:
    topology = Topology({}, dict.fromkeys(range(3), GI), {(0, 1): 30, (0, 2): 12})
    offer = [Hint(frozenset({0, 1}), True), Hint(frozenset({0, 2}), True)]
    assert [Policy("restricted", topology, closest).merge([offer]) for closest in (False, True)] == offer


async def test_cpus_follow_the_devices_of_a_plugin(start: Start, tmp_path: Path) -> None:
    placer = start(f"{STATIC} --topology-manager-policy=single-numa-node")
    anything: Any = types.SimpleNamespace(devices={}, changed=asyncio.Event(), start=lambda work, _: work.close())
    services = NodeServices(tmp_path, None, anything, anything, anything, anything, list, bool, print)
    devices = Assignments(services)
    devices.plugins.remember("a.test/gpu", [])
    devices.plugins.resources["a.test/gpu"].devices = {f"gpu{n}": Device(True, [min(n, 1)]) for n in range(4)}

    async def allocate(*_: object) -> device_plugin_pb2.AllocateResponse:
        return device_plugin_pb2.AllocateResponse(containers=[{}])

    devices.plugins.call = allocate  # type: ignore[method-assign,assignment]
    wanting = container(2)
    wanting["resources"]["limits"]["a.test/gpu"] = "2"
    assert await place(placer, "a", wanting, devices=devices) == "3,9"
    assert devices.of_container({"metadata": {"uid": "a"}}, "c")[0].device_ids == ["gpu1", "gpu2"]
    assert await place(placer, "b", wanting, devices=devices) == "TopologyAffinityError"


def test_policies_and_their_options_are_checked(start):
    topology = "--topology-manager-policy=single-numa-node --topology-manager-policy-options=max-allowable-numa-nodes="
    start(f"{OPTIONS}full-pcpus-only=true {topology}8")
    for flags, words in {
        "--cpu-manager-policy-options=a=b": "received unsupported options",
        "--cpu-manager-policy=other": "unknown policy",
        "--memory-manager-policy=other": "unknown policy",
        "--memory-manager-policy=BestEffort": "not available for platform",
        "--memory-manager-policy=Static --eviction-hard=pid.available<1": "should specify the system reserved memory",
        "--cpu-manager-policy=static --kube-reserved=cpu=12001m": "unable to reserve the required amount",
        f"{OPTIONS}other=true": "unknown CPU Manager Policy option",
        f"{OPTIONS}full-pcpus-only=true,distribute-cpus-across-cores=true {ALPHA}": "can not be used at the same time",
        f"{OPTIONS}align-by-socket=true {ALPHA} {topology}8": "is incompatible with",
        f"{topology}7": "should not be less than 8",
        f"{topology}0x10": "strconv.Atoi: parsing",
        f"{topology}x": "unable to convert policy option to integer",
    }.items():
        with pytest.raises(StartupError, match=words):
            start(flags)
    with pytest.raises(StartupError, match="doesn't match with CPUs in state"):
        start(STATIC, SERVER.with_cpus(4))


async def test_options_align_cpus_to_cores_caches_and_sockets(start):
    quarters = Topology(
        {n: Cpu(node=n // 4, socket=n // 8, cache=n // 4, core=n) for n in range(16)}, dict.fromkeys(range(4), GI)
    )
    caches = Topology({n: Cpu(node=0, socket=0, cache=n // 4, core=n) for n in range(16)}, {0: GI})
    for option, topology, cpu, expected in [
        ("prefer-align-cpus-by-uncorecache=false", caches, 4, "1-4"),
        ("prefer-align-cpus-by-uncorecache=true", caches, 4, "4-7"),
        ("prefer-align-cpus-by-uncorecache=true", caches, 7, "1-7"),
        ("prefer-align-cpus-by-uncorecache=true", caches, 8, "4-11"),
        ("full-pcpus-only=true", caches, 15, "1-15"),
        ("full-pcpus-only=true", caches, 16, "SMTAlignmentError"),
        (f"align-by-socket=true {ALPHA} --topology-manager-policy=restricted", quarters, 5, "1,4-7"),
        ("distribute-cpus-across-numa=true", quarters, 7, "4-10"),
    ]:
        placer = start(OPTIONS + option, topology)
        assert await place(placer, "a", container(cpu)) == expected, option
        placer.release("a")


def test_only_a_guaranteed_pod_without_resources_of_its_own_gets_exclusive_cpus():
    limits = {"cpu": "2", "memory": "1Gi"}

    def cpu_count(requests, **spec):
        container = {"name": "main", "resources": {"requests": requests, "limits": limits}}
        return exclusive.cpu_count({"spec": {"containers": [container], **spec}}, container)

    assert cpu_count(limits) == 2
    assert cpu_count({**limits, "memory": "1Mi"}) == 0
    assert cpu_count(limits, resources={"requests": limits, "limits": limits}) == 0
