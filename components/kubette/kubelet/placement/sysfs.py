"""Reads the machine's topology from /sys, in cAdvisor's place."""

import re
from collections.abc import Iterable
from pathlib import Path

from kubette.kubelet.placement.topology import Cpu, Topology
from kubette.stdx import cpu_lists

SYSTEM = Path("/sys/devices/system")


def read(usable_cpus: Iterable[int], memory_bytes: int, system: Path = SYSTEM) -> Topology:
    """Return the topology of these CPUs. A kernel without NUMA has one node."""
    nodes = sorted(cpu_lists.parse(_text(system / "node/online", "0")))
    node_of: dict[int, int] = {}
    sizes = {}
    distances = {}
    for node in nodes:
        directory = system / f"node/node{node}"
        node_of |= dict.fromkeys(cpu_lists.parse(_text(directory / "cpulist", "")), node)
        total = re.search(r"MemTotal: +(\d+) kB", _text(directory / "meminfo", ""))
        sizes[node] = int(total[1]) * 1024 if total else memory_bytes
        for other, distance in zip(nodes, _text(directory / "distance", "").split(), strict=False):
            distances[node, other] = int(distance)
    cpus = {}
    for cpu in usable_cpus:
        directory = system / f"cpu/cpu{cpu}"
        socket = _text(directory / "topology/physical_package_id", "0")
        cache = _text(directory / "cache/index3/id", socket)
        # The kernel's core IDs repeat in each socket, so a core is named after its first thread.
        core = min(cpu_lists.parse(_text(directory / "topology/thread_siblings_list", str(cpu))))
        cpus[cpu] = Cpu(node_of.get(cpu, nodes[0]), int(socket), int(cache), core)
    return Topology(cpus, sizes, distances).with_memory(memory_bytes)


def _text(path: Path, default: str) -> str:
    try:
        return path.read_text().strip() or default
    except OSError:
        return default
