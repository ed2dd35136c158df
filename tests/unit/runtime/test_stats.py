"""What a container uses, from a made-up /proc."""

import os
from types import SimpleNamespace

from kubette.cri import api_pb2
from kubette.runtime.pods import records, stats

TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def test_a_container_without_a_pid_namespace_counts_its_descendants_and_its_cpu_time_never_falls(tmp_path, monkeypatch):
    def write(pid, parent, cpu_s):
        (tmp_path / f"proc/{pid}").mkdir(parents=True, exist_ok=True)
        (tmp_path / f"proc/{pid}/stat").write_text(f"{pid} (a) b) S {parent} {'0 ' * 9}{cpu_s * TICKS_PER_S} 0 0 0")

    def cpu_at(now):
        clock.monotonic = lambda: now
        cpu = collector.container(container, tmp_path / "layer").cpu
        return cpu.usage_core_nano_seconds.value / 1e9, cpu.usage_nano_cores.value / 1e9

    system = SimpleNamespace(listdir=lambda _: os.listdir(tmp_path / "proc"), stat=lambda _: os.stat("/"), walk=os.walk)
    monkeypatch.setattr(stats, "os", system)
    monkeypatch.setattr(stats, "Path", lambda path: tmp_path / path.lstrip("/"))
    clock = SimpleNamespace(wall=lambda: 0)
    collector = stats.Collector(clock)
    first, child, grandchild, stranger = range(5_000_000, 5_000_004)  # No real process has such an ID.
    container = records.Container("id", api_pb2.ContainerConfig(), records.ContainerStatus(pid=first))
    for pid, parent, cpu_s in ((first, 1, 1), (child, first, 2), (grandchild, child, 4), (stranger, 1, 8)):
        write(pid, parent, cpu_s)
    assert [cpu_at(10), cpu_at(10)] == [(7, 0), (7, 0)]
    write(first, 1, 2)
    assert [cpu_at(10.5), cpu_at(11)] == [(7, 0), (8, 2)]
    write(child, 1, 2)
    assert cpu_at(12) == (8, 0)
