"""What the kubelet reads about its machine and its containers, from a made-up /proc."""

import functools
import os

import pytest

from kubette.kernel import proc_stat
from kubette.kubelet.decisions.eviction import Signal
from kubette.kubelet.node import machine, usage_meter
from kubette.kubelet.serving import kernel_counters
from kubette.stdx import control_groups, process_usage

TICKS_PER_S = os.sysconf("SC_CLK_TCK")


@pytest.fixture
def write(tmp_path, monkeypatch):
    def written(path, text):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)

    for module in (machine, process_usage, kernel_counters):
        monkeypatch.setattr(module, "Path", lambda path: tmp_path / path.lstrip("/"))
    monkeypatch.setattr(proc_stat, "read", functools.partial(proc_stat.read, proc=f"{tmp_path}/proc"))
    written("proc/stat", "cpu 100 20 30 4000 500 50\nbtime 77\n")
    written(
        "proc/meminfo", "MemTotal: 100 kB\nMemFree: 10\nMemAvailable: 40\nAnonPages: 5\nSwapTotal: 9\nSwapFree: 2\n"
    )
    return written


def test_the_machines_size_usage_and_signals_come_from_the_kernel(write, monkeypatch):
    write("proc/loadavg", "0 0 0 1/30 99")
    write("proc/sys/kernel/pid_max", "100")
    write("etc/os-release", '# comment\nPRETTY_NAME="Debian 12"\n')
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((512, 10, 100, 30, 20, 50, 6, 5, 0, 255)))
    monkeypatch.setattr(machine.machine_size, "read", lambda: machine.machine_size.Size(cpus=99))
    found = machine.read("/")
    assert (found.cpus, found.memory_bytes, found.disk_bytes, found.os_image) == (99, 102_400, 1000, "Debian 12")
    assert machine.usage() == machine.Usage(77, 200 / TICKS_PER_S, *(size << 10 for size in (40, 90, 60, 5, 2, 7)))
    assert machine.signals("/") == {
        "memory.available": Signal(40 << 10, 100 << 10),
        **dict.fromkeys(["nodefs.available", "imagefs.available"], Signal(200, 1000)),
        **dict.fromkeys(["nodefs.inodesFree", "imagefs.inodesFree"], Signal(5, 50)),
        "pid.available": Signal(70, 100),
    }


def test_a_sized_machine_adds_up_its_processes_and_its_cpu_time_never_falls(write, monkeypatch):
    def ticks_after(times):
        write(f"proc/{os.getpid()}/stat", f"1 (a) b) {'0 ' * 11}{times} 0 0 0 0 7")
        return round(meter.read().cpu_s * TICKS_PER_S)

    monkeypatch.setattr(machine.machine_size, "read", lambda: machine.machine_size.Size(memory_bytes=30 << 10))
    write(f"proc/{os.getpid()}/smaps_rollup", "Rss: 99 kB\nPss: 20 kB\nPss_Anon: 8 kB\nSwapPss: 1 kB\n")
    meter = usage_meter.UsageMeter()
    assert meter.read() == machine.Usage(77, 0, *(size << 10 for size in (10, 20, 20, 8, 2, 1)))
    assert [ticks_after(times) for times in ("1 2 30 40", "2 2 35 40", "4 2 0 0")] == [73, 79, 81]


def test_traffic_is_that_of_eth0_and_a_pod_on_the_host_network_has_none(write):
    write(f"proc/{os.getpid()}/net/dev", f"lo: {'9 ' * 16}\n  eth0: {' '.join(map(str, range(16)))}\n")
    assert kernel_counters.traffic(os.getpid()).items() >= {"receive_packets": 1, "transmit_bytes": 8}.items()
    assert kernel_counters.pod_traffic(os.getpid()) == {}


def test_only_a_containers_own_cgroup_counts_for_it(write, tmp_path, monkeypatch):
    def counters(container_id):
        found = kernel_counters.of_container(tree, container_id, os.getpid())
        return {name.removeprefix("container_"): value for name, _, value in found}

    for name in ("controllers", "subtree_control", "procs"):
        write(f"cgroup.{name}", "cpu memory io")
    write("abc/cpu.stat", "nr_periods 5\nnr_throttled 2\nthrottled_usec 3000000\n")
    write("abc/memory.events", "oom 9\noom_kill 4\n")
    tree = control_groups.Tree(tmp_path)
    monkeypatch.setattr(tree, "group_of", lambda _: "/abc")
    of_group = {"cpu_cfs_periods_total": 5, "cpu_cfs_throttled_seconds_total": 3, "oom_events_total": 4}
    assert counters("abc").items() >= of_group.items()
    other = counters("other")
    assert not other.keys() & of_group
    assert all(other[name] > 0 for name in ("processes", "threads", "file_descriptors", "cpu_user_seconds_total"))


def test_the_nodes_address_is_that_of_the_default_route_or_else_of_the_first_interface(write, monkeypatch):
    def address_of(fd, request, name):
        """ethN has the address 10.0.0.N."""
        return bytes(20) + bytes([10, 0, 0, int(name[3:4])])

    monkeypatch.setattr("fcntl.ioctl", address_of)
    monkeypatch.setattr("socket.if_nameindex", lambda: [(1, "lo"), (2, "eth1")])
    assert machine.default_address() == "10.0.0.1"
    write("proc/net/route", "Iface\neth2 00000000 0 0 0 0 0 00000080\neth3 00000000 0 0 0 0 0 00000000\n")
    assert machine.default_address() == "10.0.0.3"


def test_memory_that_cannot_be_read_is_no_signal(write, tmp_path):
    (tmp_path / "proc/meminfo").unlink()
    assert "memory.available" not in machine.signals(str(tmp_path))
    write("proc/meminfo", "MemTotal: 8 kB\nMemAvailable: 2 kB\n")
    assert machine.signals(str(tmp_path))["memory.available"] == Signal(2048, 8192)
