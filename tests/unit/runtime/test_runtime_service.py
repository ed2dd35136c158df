"""The runtime's service in the test's process, with an init that starts nothing and plain files for cgroups."""

import asyncio
import json
import os
import signal
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.processes.eventually import eventually_async
from kubette.component_base.installation import programs
from kubette.component_base.node.init_client import InitError
from kubette.cri import api_pb2 as cri
from kubette.oci import store_protocol
from kubette.runtime.config import Settings
from kubette.runtime.errors import CriError
from kubette.runtime.image import host_store, image_catalogue, images
from kubette.runtime.network.pod_network import PodNetwork
from kubette.runtime.pods import containers, events, sandboxes
from kubette.runtime.runtime_service import RuntimeService
from kubette.stdx import control_groups, id_maps
from kubette.stdx.clock import SYSTEM_CLOCK

NO_PROCESS = 2**22 + 1
# Such a sandbox needs no mount and no interface.
ON_NODE = {"security_context": {"namespace_options": {"network": cri.NODE, "ipc": cri.NODE, "pid": cri.NODE}}}
IMAGE = image_catalogue.Image("docker.io/library/app", command=("app",), stop_signal="SIGQUIT")


class Init:
    def __init__(self, report):
        self.units = {}
        self.signals = []
        self.fatal = {signal.SIGKILL}
        self.pid = NO_PROCESS
        self.may_start = asyncio.Event()
        self.may_start.set()
        self.failure = None
        self._report = report

    async def start(self, name, properties):
        self.units[name] = properties
        await self.may_start.wait()
        if self.pid:
            Path(properties["PIDFile"]).write_text(str(self.pid))
        if self.failure:
            raise self.failure

    async def kill(self, name, number, whom="main"):
        self.signals.append((number, whom))
        if number in self.fatal:
            unit = {"Id": name, "ActiveState": "failed", "ExecMainCode": "killed", "ExecMainStatus": number}
            asyncio.get_running_loop().call_soon(self._report, unit)

    async def forget(self, name):
        self.units.pop(name, None)

    end = forget


class Runtime:
    def __init__(self, path, **settings):
        self.path = path
        self.settings = Settings(root=path / "root", state=path / "state", cni_configuration=path / "cni", **settings)
        self.init = Init(lambda unit: self.service.unit_changed(unit))
        host = host_store.HostStore(path, str(path / "no-socket"))
        self.images = images.Images(path / "images.json", {IMAGE.repository: IMAGE}, host)
        self.published = []
        for name in ("cpu", "memory", "devices"):
            (path / "cgroup" / name).mkdir(parents=True, exist_ok=True)
            (path / "cgroup" / name / "cgroup.procs").touch()
            (path / "cgroup" / name / "tasks").touch()
        self.restart()

    def restart(self, is_connected=True):
        network = PodNetwork(self.path / "cni", self.path / "ipam", self.path / "netns")
        pods = sandboxes.Sandboxes(self.settings, network, self.init, SYSTEM_CLOCK, self.images)
        tree = control_groups.Tree(self.path / "cgroup")
        kept = containers.Containers(self.settings, pods, self.images, self.init, SYSTEM_CLOCK, programs.PROGRAMS, tree)
        broadcast = SimpleNamespace(watched=True, publish=self.published.append)
        server = SimpleNamespace(url=lambda kind, ticket: kind)
        self.service = RuntimeService(
            pods, kept, network, broadcast, server, None, SYSTEM_CLOCK, lambda: is_connected, []
        )

    async def call(self, method, **fields):
        return await getattr(self.service, method)(getattr(cri, f"{method}Request")(**fields))

    async def pod(self, name="web", **more):
        metadata = {"name": name, "namespace": "default", "uid": "1"}
        config = {"metadata": metadata, "labels": {"app": name}, "linux": ON_NODE | {"cgroup_parent": "pod"}, **more}
        return (await self.call("RunPodSandbox", config=config)).pod_sandbox_id

    async def create(self, pod, name="main", **more):
        image = {"image": await self.images.pull("app"), "user_specified_image": "app"}
        config = {"metadata": {"name": name}, "labels": {"name": name}, "image": image, **more}
        return (await self.call("CreateContainer", pod_sandbox_id=pod, config=config)).container_id

    async def run(self, pod, name="main", **more):
        container = await self.create(pod, name, **more)
        await self.call("StartContainer", container_id=container)
        return container

    async def status(self, container):
        return (await self.call("ContainerStatus", container_id=container)).status

    async def outcome(self, container):
        status = await self.status(container)
        return status.exit_code, status.reason

    def report(self, record, state, **more):
        self.service.unit_changed({"Id": f"cri-{record}.scope", "ActiveState": state, **more})

    def events(self, record):
        kinds = [event.container_event_type for event in self.published if event.container_id == record]
        return [cri.ContainerEventType.Name(kind).split("_")[1] for kind in kinds]

    def spec(self, record):
        return json.loads((self.settings.task(record) / "config.json").read_text())

    def cgroup_file(self, container, name):
        path = self.path / "cgroup" / name.partition(".")[0] / f"pod/cri-containerd-{container}.scope" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        return path


@pytest.fixture
def runtime(tmp_path):
    return Runtime(tmp_path)


async def test_each_step_of_a_pods_life_is_published_once_and_nothing_stays(runtime):
    pod = await runtime.pod()
    container = await runtime.run(pod)
    assert runtime.published[-1].pod_sandbox_status.id == pod
    agent = runtime.settings.agent_socket(container)
    agent.parent.mkdir()
    agent.touch()
    for _ in range(2):
        await runtime.call("StopPodSandbox", pod_sandbox_id=pod)
        runtime.restart()
    assert await runtime.outcome(container) == (137, "Error")
    assert not list(runtime.path.glob("cgroup/*/pod/*"))
    with pytest.raises(CriError, match="not running"):
        await runtime.call("PortForward", pod_sandbox_id=pod)
    for _ in range(2):
        await runtime.call("RemoveContainer", container_id=container)
        await runtime.call("RemovePodSandbox", pod_sandbox_id=pod)
    assert runtime.events(pod) == runtime.events(container) == ["CREATED", "STARTED", "STOPPED", "DELETED"]
    assert not [*runtime.init.units, *runtime.settings.cri_root.glob("*/*"), *agent.parent.iterdir()]


async def test_removing_a_running_pod_kills_it(runtime):
    pod = await runtime.pod()
    await runtime.run(pod)
    await runtime.call("RemovePodSandbox", pod_sandbox_id=pod)
    assert (runtime.init.signals, runtime.init.units) == ([(signal.SIGKILL, "all")], {})


async def test_limits_reach_the_cgroup_and_its_kills_the_status(runtime):
    resources = {"memory_limit_in_bytes": 1000, "memory_swap_limit_in_bytes": 1500, "cpu_quota": 5000}
    container = await runtime.create(await runtime.pod(), linux={"resources": resources | {"cpuset_cpus": "1-2"}})
    names = ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes", "cpu.cfs_quota_us", "cpu.cfs_period_us")
    files = [runtime.cgroup_file(container, name) for name in names]
    await runtime.call("StartContainer", container_id=container)
    assert [file.read_text() for file in files] == ["1000", "1500", "5000", "100000"]
    assert str(files[0].parent) in runtime.spec(container)["cgroups"]
    assert runtime.spec(container)["process"]["cpus"] == [1, 2]

    await runtime.call("UpdateContainerResources", container_id=container, linux={"cpu_quota": 7000})
    assert [file.read_text() for file in files] == ["1000", "1500", "7000", "100000"]
    with pytest.raises(CriError, match="invalid cpuset"):
        await runtime.call("UpdateContainerResources", container_id=container, linux={"cpuset_cpus": "all"})

    runtime.restart()
    runtime.cgroup_file(container, "memory.oom_control").write_text("oom_kill 1\n")
    runtime.report(container, "inactive", ExecMainExitTimestamp=2.0**32)
    status = await runtime.status(container)
    assert (status.reason, status.resources.linux.cpu_quota, status.finished_at) == ("OOMKilled", 7000, 2**32 * 10**9)


async def test_after_a_reboot_what_ran_has_ended_and_unknown_addresses_are_free(runtime):
    await runtime.call("UpdateRuntimeConfig", runtime_config={"network_config": {"pod_cidr": "10.1.0.0/24"}})
    lease = runtime.path / "ipam/kubette/10.1.0.2"
    lease.parent.mkdir(parents=True)
    lease.write_text("gone")
    pod = await runtime.pod()
    running = await runtime.run(pod)
    created = await runtime.create(pod, "later")
    runtime.restart()
    runtime.service.units_listed({name: {"ActiveState": "active"} for name in runtime.init.units if pod in name})
    assert (await runtime.call("PodSandboxStatus", pod_sandbox_id=pod)).status.state == cri.SANDBOX_READY
    runtime.service.units_listed({})
    runtime.restart()
    assert (await runtime.call("PodSandboxStatus", pod_sandbox_id=pod)).status.state == cri.SANDBOX_NOTREADY
    assert await runtime.outcome(running) == (255, "Unknown")
    assert (runtime.events(running), runtime.events(created)) == (["CREATED", "STARTED", "STOPPED"], ["CREATED"])
    assert not lease.exists()


async def test_only_the_end_of_its_own_unit_stops_a_sandbox(runtime):
    pod = await runtime.pod()
    container = await runtime.run(pod)
    runtime.report(pod, "active")
    runtime.report(container, "active")
    runtime.service.unit_changed({"Id": f"{pod}.scope", "ActiveState": "failed"})
    assert runtime.events(pod) == runtime.events(container) == ["CREATED", "STARTED"]
    runtime.report(pod, "failed")
    assert runtime.events(pod) == ["CREATED", "STARTED", "STOPPED"]


@pytest.mark.parametrize("exits_early", [False, True])
async def test_a_stop_or_an_exit_during_the_start_takes_effect_after_it(runtime, exits_early):
    container = await runtime.create(await runtime.pod())
    runtime.init.may_start.clear()
    start = asyncio.create_task(runtime.call("StartContainer", container_id=container))
    await eventually_async(lambda: len(runtime.init.units) == 2)
    with pytest.raises(CriError, match="is in starting state"):
        await runtime.call("RemoveContainer", container_id=container)
    if exits_early:
        runtime.report(container, "failed", ExecMainStatus=3)
        runtime.init.failure = InitError("Failed", "the process has ended")
    runtime.init.may_start.set()
    await runtime.call("StopContainer", container_id=container)
    await start
    assert await runtime.outcome(container) == (3 if exits_early else 137, "Error")
    assert runtime.events(container) == ["CREATED", "STARTED", "STOPPED"]


@pytest.mark.parametrize("failure", [InitError("Failed", "no room"), OSError("no room")])
async def test_a_failed_start_leaves_no_unit_cgroup_or_sandbox(runtime, failure):
    pod = await runtime.pod()
    container = await runtime.create(pod)
    runtime.init.pid = 0
    runtime.init.failure = failure
    expected = OSError if isinstance(failure, OSError) else CriError
    with pytest.raises(expected, match="no room"):
        await runtime.call("StartContainer", container_id=container)
    with pytest.raises(expected, match="no room"):
        await runtime.pod("other")
    assert "no room" in (await runtime.status(container)).message
    assert [one.id for one in (await runtime.call("ListPodSandbox")).items] == [pod]
    assert list(runtime.init.units) == [f"cri-{pod}.scope"]
    assert not list(runtime.path.glob("cgroup/*/pod/*"))


async def test_a_container_that_cannot_be_recorded_does_not_keep_its_name(runtime):
    pod = await runtime.pod()
    (runtime.settings.root / store_protocol.IN_USE).mkdir()
    with pytest.raises(IsADirectoryError):
        await runtime.create(pod)
    assert not (await runtime.call("ListContainers")).containers


async def test_the_stop_signal_is_sent_again_once_a_new_program_catches_it(runtime, monkeypatch):
    monkeypatch.setattr(containers, "STARTING_S_MAX", 600)
    number = signal.SIGRTMIN + 9
    runtime.init.pid = os.getpid()
    container = await runtime.run(await runtime.pod(), stop_signal="SIGNAL_SIGRTMINPLUS9")
    stop = asyncio.create_task(runtime.call("StopContainer", container_id=container, timeout=20))
    await eventually_async(lambda: runtime.init.signals)
    runtime.init.fatal.add(number)
    before = signal.signal(number, lambda *_: None)
    try:
        await stop
    finally:
        signal.signal(number, before)
    assert runtime.init.signals == [(number, "main")] * 2
    assert (await runtime.status(container)).stop_signal == cri.SIGNAL_SIGRTMINPLUS9


async def test_a_container_that_survives_sigkill_fails_its_stop(runtime, monkeypatch):
    monkeypatch.setattr(containers, "KILL_TIMEOUT_S", 0)
    runtime.init.fatal.clear()
    container = await runtime.run(await runtime.pod())
    with pytest.raises(CriError, match="failed to kill container"):
        await runtime.call("StopContainer", container_id=container)
    assert (await runtime.status(container)).stop_signal == cri.SIGNAL_SIGQUIT


def test_an_images_stop_signal_has_many_spellings():
    numbers = {"quit": 3, "9": 9, "SIGRTMAX": 64, "SIGRTMAX-2": 62, "65": 15, "0": 15, "": 15, "a b": 15}
    assert {name: containers.signal_number(name) for name in numbers} == numbers


async def test_each_filter_narrows_a_list(runtime):
    web, db, old = [await runtime.pod(name) for name in ("web", "db", "old")]
    await runtime.call("StopPodSandbox", pod_sandbox_id=old)
    one = await runtime.run(web, "one")
    two = await runtime.run(db, "two")
    idle = await runtime.create(db, "idle")
    for method, wanted, expected in (
        ("ListPodSandbox", {"id": db[:20]}, [db]),
        ("ListPodSandbox", {"state": {"state": cri.SANDBOX_NOTREADY}}, [old]),
        ("ListContainers", {"label_selector": {"name": "idle"}}, [idle]),
        ("ListContainerStats", {}, [one, two]),
        ("ListContainerStats", {"pod_sandbox_id": db}, [two]),
        ("ListPodSandboxStats", {}, [web, db]),
    ):
        ((_, items),) = (await runtime.call(method, filter=wanted)).ListFields()
        assert [getattr(item, "attributes", item).id for item in items] == expected, (method, wanted)


async def test_requests_beyond_a_limit_or_without_sense_are_refused(runtime, monkeypatch):
    monkeypatch.setattr(sandboxes, "SANDBOXES_MAX", 1)
    monkeypatch.setattr(containers, "CONTAINERS_MAX", 1)
    pod = await runtime.pod()
    with pytest.raises(CriError, match="apparmor is not supported"):
        await runtime.create(pod, linux={"security_context": {"apparmor": {}}})
    users = {"userns_options": {"uids": [{"length": 1}], "gids": [{"length": 1}]}}
    with pytest.raises(CriError, match="differs from the sandbox's"):
        await runtime.create(pod, linux={"security_context": {"namespace_options": users}})
    container = await runtime.run(pod)
    assert (await runtime.call("Attach", container_id=container, tty=True)).url == "attach"
    for call, message in (
        (runtime.pod(""), "must include metadata"),
        (runtime.pod("second"), "1 sandboxes are on this machine already"),
        (runtime.create(pod, "second"), "1 containers are on this machine already"),
        (runtime.call("Attach", container_id=container, tty=True, stderr=True), "cannot both be true"),
        (runtime.status(""), '^an error occurred when try to find container "": not found'),
        (runtime.call("PortForward", pod_sandbox_id="z"), "^failed to find sandbox: not found"),
    ):
        with pytest.raises(CriError, match=message):
            await call


async def test_a_sandbox_needs_the_configured_image(tmp_path):
    with pytest.raises(CriError, match='failed to get sandbox image "gone"'):
        await Runtime(tmp_path, sandbox_image="gone").pod()
    runtime = Runtime(tmp_path, sandbox_image="app")
    await runtime.pod()
    assert runtime.images.find("app")


async def test_a_pod_on_the_node_shares_all_but_its_resolver(runtime):
    pod = await runtime.pod(hostname="ignored", dns_config={"servers": ["10.1.0.10"]})
    container = await runtime.run(pod, linux=ON_NODE, log_path="without-a-directory.log")
    spec = runtime.spec(container)
    assert spec["namespaces"] == runtime.spec(pod)["namespaces"] == dict.fromkeys(("net", "ipc", "uts", "pid"))
    assert (spec["shm"], runtime.spec(pod)["default_sysctls"]) == ("/dev/shm", {})
    assert not spec["process"].keys() & {"seccomp", "agent", "cpus"}
    assert {mount["target"]: Path(mount["source"]).read_text() for mount in spec["mounts"]} == {
        "/etc/hostname": f"{os.uname().nodename}\n",
        "/etc/hosts": Path("/etc/hosts").read_text(),
        "/etc/resolv.conf": "nameserver 10.1.0.10\n",
    }
    status = await runtime.status(container)
    assert (status.log_path, status.image.user_specified_image) == ("", "app")
    info = json.loads((await runtime.call("ContainerStatus", container_id=container, verbose=True)).info["info"])
    assert info["runtimeSpec"].keys() == spec.keys() - {"root"}


async def test_the_status_says_what_is_not_ready(runtime):
    runtime.restart(is_connected=False)
    response = await runtime.call("Status", verbose=True)
    conditions = [(one.status, one.reason) for one in response.status.conditions]
    assert conditions == [(False, "InitNotReady"), (False, "NetworkPluginNotReady")]
    features = response.runtime_handlers[0].features
    assert (features.recursive_read_only_mounts, features.user_namespaces) == (True, id_maps.has_range(65536, 65536))
    assert (json.loads(response.info["config"])["idmappedVolumes"] == "supported") == id_maps.is_whole()


async def test_a_reader_of_events_that_falls_behind_is_dropped(monkeypatch):
    monkeypatch.setattr(events, "EVENTS_MAX", 2)
    broadcast = events.Broadcast()
    stream = broadcast.stream()
    first = asyncio.ensure_future(anext(stream))
    await eventually_async(lambda: broadcast.watched)
    for event in "abcd":
        broadcast.publish(event)
    assert not broadcast.watched
    async with asyncio.timeout(20):
        await first
        assert [event async for event in stream] == []
