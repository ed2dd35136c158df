"""The metrics of the CPU, memory and topology managers, under upstream's names."""

import contextlib
import time
from collections.abc import Iterator

from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.placement.cpu_pool import CpuPool
from kubette.kubelet.placement.topology import Topology

_OPERATIONS = {"cpu": "pinning", "memory": "pinning", "topology": "admission"}


class Measures:
    def __init__(self, registry: Registry) -> None:
        self._counters = {}
        for manager, operation in _OPERATIONS.items():
            for outcome in ("requests", "errors"):
                counter = registry.counter(
                    f"kubelet_{manager}_manager_{operation}_{outcome}_total",
                    f"[ALPHA] The number of {operation} {outcome} of the {manager} manager.",
                )
                counter.inc(by=0)
                self._counters[manager, outcome] = counter
        self._duration = registry.histogram(
            "kubelet_topology_manager_admission_duration_ms",
            "[ALPHA] The milliseconds that the admission of a pod took.",
            (),
            tuple(0.05 * 2**n for n in range(15)),
        )
        self.aligned = registry.counter(
            "kubelet_container_aligned_compute_resources_count",
            "[ALPHA] The number of allocations that are aligned with a boundary.",
            ("scope", "boundary"),
        )
        self.misaligned = registry.counter(
            "kubelet_container_aligned_compute_resources_failure_count",
            "[ALPHA] The number of allocations that could not be aligned with a boundary.",
            ("scope", "boundary"),
        )
        self._shared = registry.gauge(
            "kubelet_cpu_manager_shared_pool_size_millicores", "[ALPHA] The shared CPUs that are not reserved."
        )
        self._owned = registry.gauge(
            "kubelet_cpu_manager_exclusive_cpu_allocation_count", "[ALPHA] The number of CPUs that containers own."
        )
        self._by_node = registry.gauge(
            "kubelet_cpu_manager_allocation_per_numa",
            "[ALPHA] The number of CPUs that containers own on each NUMA node.",
            ("numa_node",),
        )

    @contextlib.contextmanager
    def request(self, manager: str) -> Iterator[None]:
        began = time.monotonic()
        self._counters[manager, "requests"].inc()
        try:
            yield
        except Exception:
            self._counters[manager, "errors"].inc()
            raise
        finally:
            if manager == "topology":
                self._duration.observe((time.monotonic() - began) * 1000)

    def show(self, pool: CpuPool, topology: Topology) -> None:
        owned = pool.owned()
        self._shared.set(len(pool.free()) * 1000)
        self._owned.set(len(owned))
        for node, cpus in topology.groups("node").items():
            self._by_node.set(len(cpus & owned), str(node))
