"""What containers and pods use, from a made-up /proc."""

import asyncio
import functools
import os
import threading
from types import SimpleNamespace

import pytest

from kubette.cri import api_pb2
from kubette.kernel import proc_stat
from kubette.runtime.pods import layer_usage, records, stats

PAUSE, FIRST, CHILD, GRANDCHILD, ORPHAN, OTHER = range(5_000_000, 5_000_006)  # No real process has such an ID.
OF_MACHINE = (1, 1)


class Machine:
    def __init__(self, directory, monkeypatch):
        self.now = 10.0
        self.layer = directory / "layer"
        self._proc = directory / "proc"
        self._namespaces = {}
        clock = SimpleNamespace(monotonic=lambda: self.now, wall=lambda: self.now)
        self.collector = stats.Collector(clock)
        monkeypatch.setattr(stats, "os", SimpleNamespace(listdir=lambda _: os.listdir(self._proc), getpid=lambda: 1))
        monkeypatch.setattr(stats, "_namespaces", self._namespaces.get)
        monkeypatch.setattr(proc_stat, "read", functools.partial(proc_stat.read, proc=str(self._proc)))
        self.run(1, 0, 100)

    def run(self, pid, parent, cpu_s, namespaces=OF_MACHINE):
        (self._proc / str(pid)).mkdir(parents=True, exist_ok=True)
        fields = f"S {parent} {'0 ' * 9}{round(cpu_s * proc_stat.TICKS_PER_S)}{' 0' * 30}"
        # The kernel cuts a name after 15 bytes, even inside a character.
        (self._proc / f"{pid}/stat").write_bytes(b"%d (a) \xc3) %s\n" % (pid, fields.encode()))
        self._namespaces[pid] = namespaces

    def cpu_at(self, now):
        self.now = now
        cpu = self.collector.container(container(FIRST), self.layer).cpu
        return cpu.timestamp / 1e9, cpu.usage_core_nano_seconds.value / 1e9, cpu.usage_nano_cores.value / 1e9


@pytest.fixture
def machine(tmp_path, monkeypatch):
    return Machine(tmp_path, monkeypatch)


def container(pid):
    return records.Container(str(pid), api_pb2.ContainerConfig(), records.ContainerStatus(pid=pid))


def test_a_container_in_the_machines_namespaces_counts_its_descendants_and_its_cpu_time_never_falls(machine):
    for pid, parent, cpu_s in ((FIRST, 1, 1), (CHILD, FIRST, 2), (GRANDCHILD, CHILD, 4), (OTHER, 1, 8)):
        machine.run(pid, parent, cpu_s)
    assert machine.cpu_at(10) == (10, 7, 0)
    machine.run(CHILD, 1, 2)
    machine.run(FIRST, 1, 2)
    assert machine.cpu_at(11) == (11, 8, 1)


def test_the_cpu_rate_does_not_depend_on_when_clients_ask(machine):
    seen = []
    for now in (10, 10.75, 11.25, 11.5, 12, 12.25, 12.5):
        machine.run(FIRST, 1, 2 * (now - 10))
        seen.append(machine.cpu_at(now))
    assert seen == [(10, 0, 0)] * 2 + [(11.25, 2.5, 2)] * 3 + [(12.25, 4.5, 2)] * 2


def test_a_pod_counts_each_process_once_and_a_container_its_orphans(machine):
    for pid, parent, cpu_s, mounts in ((PAUSE, 1, 1, 2), (FIRST, 1, 2, 3), (ORPHAN, PAUSE, 4, 3), (OTHER, 1, 8, 4)):
        machine.run(pid, parent, cpu_s, namespaces=(2, mounts))
    status = SimpleNamespace(pid=PAUSE, network_namespace="")
    sandbox = SimpleNamespace(id="pod", config=api_pb2.PodSandboxConfig(), labels={}, status=status)
    pod = machine.collector.sandbox(sandbox, [(container(pid), machine.layer) for pid in (FIRST, OTHER)]).linux
    assert pod.process.process_count.value == 4
    assert [one.cpu.usage_core_nano_seconds.value / 1e9 for one in (pod, *pod.containers)] == [15, 6, 8]


async def test_a_layer_is_measured_once_in_a_period_and_a_link_counts_once(machine):
    async def inodes_at(now):
        machine.now = now
        await machine.collector.layers.refresh([machine.layer])
        return machine.collector.container(container(FIRST), machine.layer).writable_layer.inodes_used.value

    (machine.layer / "directory").mkdir(parents=True)
    (machine.layer / "directory/file").touch()
    (machine.layer / "link").hardlink_to(machine.layer / "directory/file")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(layer_usage, "WAIT_S", None)
        assert await inodes_at(10) == 2
        (machine.layer / "new").touch()
        assert [await inodes_at(19), await inodes_at(20)] == [2, 3]


async def test_a_request_does_not_wait_for_a_large_layer(machine, monkeypatch):
    may_end = threading.Event()
    monkeypatch.setattr(layer_usage, "measure", lambda layer: may_end.wait(60) and (4096, 1))
    monkeypatch.setattr(layer_usage, "WAIT_S", 0)
    machine.layer.mkdir()
    layers = machine.collector.layers
    await layers.refresh([machine.layer])
    assert layers.last(machine.layer) is None
    monkeypatch.setattr(layer_usage, "WAIT_S", None)
    asyncio.get_running_loop().call_soon(may_end.set)
    await layers.refresh([machine.layer])
    assert layers.last(machine.layer).used_bytes == 4096
