"""Pure: how a machine's CPUs and memory are arranged (upstream: cpumanager/topology)."""

import dataclasses
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal

Level = Literal["node", "socket", "cache", "core"]
Cpus = frozenset[int]
Nodes = frozenset[int]


@dataclass(frozen=True, slots=True)
class Cpu:
    """The place of one hardware thread. `node` is its NUMA node, and `cache` is its last-level cache."""

    node: int
    socket: int
    cache: int
    core: int


@dataclass(frozen=True, slots=True)
class Topology:
    cpus: Mapping[int, Cpu]
    memory_bytes: Mapping[int, int]  # by NUMA node
    distances: Mapping[tuple[int, int], int] = field(default_factory=dict)  # between NUMA nodes
    host_cpus: Mapping[int, int] = field(default_factory=dict)  # for CPUs that the host does not have

    @property
    def nodes(self) -> Nodes:
        return frozenset(self.memory_bytes)

    @property
    def threads_per_core(self) -> int:
        return len(self.cpus) // len(self.groups("core"))

    def groups(self, level: Level, cpus: Iterable[int] | None = None) -> dict[int, Cpus]:
        """Split these CPUs, or all, by the node, socket, cache or core that they are in."""
        found: dict[int, Cpus] = {}
        for cpu in self.cpus if cpus is None else cpus:
            group = getattr(self.cpus[cpu], level)
            found[group] = found.get(group, frozenset()) | {cpu}
        return found

    def inside(self, level: Level, groups: Collection[int]) -> Cpus:
        return frozenset(cpu for cpu, place in self.cpus.items() if getattr(place, level) in groups)

    def widened(self, level: Level, cpus: Iterable[int]) -> Cpus:
        """Return all CPUs that share a node, socket, cache or core with one of these."""
        return self.inside(level, self.groups(level, cpus))

    def on_host(self, cpus: Iterable[int]) -> Cpus:
        return frozenset(self.host_cpus.get(cpu, cpu) for cpu in cpus)

    def with_cpus(self, count: int) -> "Topology":
        """Return a machine of another size. Its additional CPUs are cores that take turns on the host's CPUs."""
        real = sorted(self.cpus)
        cpus = {cpu: self.cpus[cpu] for cpu in real[:count]}
        host_cpus = {}
        for index in range(count - len(real)):
            cpu = real[-1] + 1 + index
            host_cpus[cpu] = real[index % len(real)]
            cpus[cpu] = dataclasses.replace(self.cpus[host_cpus[cpu]], core=cpu)
        return dataclasses.replace(self, cpus=cpus, host_cpus=host_cpus)

    def with_memory(self, total_bytes: int) -> "Topology":
        """Return a machine whose NUMA nodes share this much memory in the same proportions."""
        before = sum(self.memory_bytes.values())
        shares = {node: size * total_bytes // before for node, size in self.memory_bytes.items()}
        return dataclasses.replace(self, memory_bytes=shares)
