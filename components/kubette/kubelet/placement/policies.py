"""Builds the three managers' policies from the configuration. Each function raises ValueError in upstream's words."""

import math

from kubette.apimachinery import quantity
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.decisions import eviction
from kubette.kubelet.placement import cpu_choice, hints, options
from kubette.kubelet.placement.cpu_pool import CpuPool
from kubette.kubelet.placement.memory_pool import MemoryPool
from kubette.kubelet.placement.topology import Topology
from kubette.stdx import cpu_lists


def of_topology(config: Config, topology: Topology, minor: int) -> hints.Policy:
    if config.topology_policy == "none":
        return hints.Policy("none", topology)
    closest = options.prefers_closest(config.topology_options, config.features, minor, len(topology.nodes))
    return hints.Policy(config.topology_policy, topology, closest)


def of_cpus(config: Config, topology: Topology, minor: int) -> CpuPool | None:
    if not config.reserved_cpus.issubset(topology.cpus):
        raise ValueError(
            f"reserved-cpus: {cpu_lists.text(config.reserved_cpus)} is not a subset of online-cpus: "
            f"{cpu_lists.text(topology.cpus)}"
        )
    if config.cpu_policy == "none":
        if given := " ".join(f"{name}:{value}" for name, value in sorted(config.cpu_options.items())):
            raise ValueError(f"new none policy error: None policy: received unsupported options=map[{given}]")
        return None
    if config.cpu_policy != "static":
        raise ValueError(f'unknown policy: "{config.cpu_policy}"')
    reserved_count = math.ceil(config.reserved("cpu").milli_value / 1000)
    if not reserved_count:
        raise ValueError("[cpumanager] unable to determine reserved CPU resources for static policy")
    try:
        return _static_cpus(config, topology, minor, reserved_count)
    except ValueError as error:
        raise ValueError(f"new static policy error: {error}") from None


def _static_cpus(config: Config, topology: Topology, minor: int, reserved_count: int) -> CpuPool:
    enabled = options.of_cpu_manager(config.cpu_options, config.features, minor)
    if options.BY_SOCKET in enabled and config.topology_policy == hints.SINGLE_NODE:
        # The misspelling is upstream's.
        raise ValueError(
            f"Topolgy manager {hints.SINGLE_NODE} policy is incompatible with CPUManager {options.BY_SOCKET} policy "
            "option"
        )
    if options.BY_SOCKET in enabled and len(topology.groups("socket")) > len(topology.groups("node")):
        raise ValueError(
            "Align by socket is not compatible with hardware where number of sockets are more than number of NUMA"
        )
    if reserved_count > len(topology.cpus):
        raise ValueError(
            f"[cpumanager] unable to reserve the required amount of CPUs (size of  did not equal {reserved_count})"
        )
    reserved = config.reserved_cpus or cpu_choice.choose(topology, frozenset(topology.cpus), reserved_count, enabled)
    return CpuPool(topology, reserved, enabled)


def of_memory(config: Config, topology: Topology) -> MemoryPool | None:
    if config.memory_policy == "None":
        return None
    if config.memory_policy == "BestEffort":
        raise ValueError('policy "BestEffort" is not available for platform "linux"')
    if config.memory_policy != "Static":
        raise ValueError(f'unknown policy: "{config.memory_policy}"')
    by_type: dict[str, dict[int, int]] = {"memory": {}}
    for entry in config.reserved_memory:
        node = entry.get("numaNode", 0)
        if node not in topology.nodes:
            raise ValueError(
                f"the reserved memory configuration references a NUMA node {node} that does not exist on this machine"
            )
        for kind, amount in entry.get("limits", {}).items():
            by_type.setdefault(kind, {})[node] = quantity.parse(str(amount)).value
    threshold = config.eviction_hard.get("memory.available", "0")
    kept_free = eviction.threshold_value(threshold, sum(topology.memory_bytes.values()))
    for kind, sizes in by_type.items():
        total = quantity.of(sum(sizes.values()), quantity.BINARY_SI)
        expected = quantity.of(config.reserved(kind).value + kept_free * (kind == "memory"), quantity.BINARY_SI)
        if total != expected:
            raise ValueError(
                f'the total amount "{total}" of type "{kind}" is not equal to the value "{expected}" determined by '
                "Node Allocatable feature"
            )
    if not by_type["memory"]:
        raise ValueError("[memorymanager] you should specify the system reserved memory")
    return MemoryPool(topology, by_type["memory"])
