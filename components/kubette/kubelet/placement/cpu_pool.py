"""Pure: the CPU manager's static policy. Some containers own CPUs, and all others share the rest."""

import math

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.kubelet.decisions import exclusive
from kubette.kubelet.placement import cpu_choice, hints, options
from kubette.kubelet.placement.hints import Hint, PlacementError
from kubette.kubelet.placement.topology import Cpus, Nodes, Topology
from kubette.stdx import cpu_lists


class CpuPool:
    """Assigns exclusive CPUs. No container may own a `reserved` CPU. `enabled` has the policy's options."""

    def __init__(self, topology: Topology, reserved: Cpus, enabled: frozenset[str]) -> None:
        self._topology = topology
        self._reserved = reserved
        self.enabled = enabled
        self.allocatable = frozenset(topology.cpus) - reserved
        self._usable = self.allocatable if options.STRICT in enabled else frozenset(topology.cpus)
        self.held: dict[str, dict[str, Cpus]] = {}  # by pod and container

    def owned(self) -> Cpus:
        return frozenset(cpu for pod in self.held.values() for cpus in pod.values() for cpu in cpus)

    def shared(self) -> Cpus:
        return self._usable - self.owned()

    def free(self) -> Cpus:
        return self.allocatable - self.owned()

    def of_container(self, uid: str, name: str) -> Cpus:
        return self.held.get(uid, {}).get(name, frozenset())

    def missing(self, pod: k8s.Pod, container: k8s.Container) -> int:
        return 0 if self.of_container(meta.uid(pod), container["name"]) else exclusive.cpu_count(pod, container)

    def _reusable(self, pod: k8s.Pod) -> Cpus:
        return frozenset(exclusive.reusable(pod, self.held.get(meta.uid(pod), {})))

    def offer(self, pod: k8s.Pod, count: int) -> list[Hint]:
        topology = self._topology
        reusable = self._reusable(pod)
        available = self.free() | reusable

        def could_hold(nodes: Nodes) -> bool:
            return len(topology.inside("node", nodes)) >= count

        def has_room(nodes: Nodes) -> bool:
            cpus = topology.inside("node", nodes)
            return reusable <= cpus and len(cpus & available) >= count

        found = hints.offer(topology.groups("node"), could_hold, has_room)
        if options.BY_SOCKET not in self.enabled:
            return found
        return [Hint(hint.nodes, hint.is_preferred or self._has_fewest_sockets(hint.nodes, count)) for hint in found]

    def _has_fewest_sockets(self, nodes: Nodes, count: int) -> bool:
        topology = self._topology
        fewest = math.ceil(count * len(topology.groups("socket")) / len(topology.cpus))
        return len(topology.groups("socket", topology.inside("node", nodes))) == fewest

    def assign(self, pod: k8s.Pod, name: str, count: int, hint: Hint) -> None:
        """Give a container its CPUs, from the hint's nodes as far as they reach. Raises PlacementError."""
        if options.FULL_CORES in self.enabled:
            self._check_full_cores(count)
        available = self.free() | self._reusable(pod)
        near = self._topology.inside("node", hint.nodes)
        if options.BY_SOCKET in self.enabled:
            near = self._topology.widened("socket", near)
        near &= available
        cpus = cpu_choice.choose(self._topology, near, min(count, len(near)), self.enabled)
        cpus |= cpu_choice.choose(self._topology, available - cpus, count - len(cpus), self.enabled)
        self.held.setdefault(meta.uid(pod), {})[name] = cpus

    def _check_full_cores(self, count: int) -> None:
        threads = self._topology.threads_per_core
        available = len(self.free() - self._topology.widened("core", self._reserved))
        if count % threads:
            cause = f"requested {count} cpus not multiple cpus per core = {threads}"
        elif count > available:
            cause = (
                f"not enough free physical CPUs: available physical CPUs = {available}, requested CPUs = {count}, "
                f"CPUs per core = {threads}"
            )
        else:
            return
        raise PlacementError("SMTAlignmentError", f"SMT Alignment Error: {cause}")

    def state(self) -> Object:
        """Return the content of cpu_manager_state, without its checksum."""
        document: Object = {"policyName": "static", "defaultCpuSet": cpu_lists.text(self.shared())}
        for uid, containers in sorted(self.held.items()):
            entries = document.setdefault("entries", {})
            entries[uid] = {name: cpu_lists.text(cpus) for name, cpus in sorted(containers.items())}
        return document

    def restore(self, state: Object) -> None:
        """Take over the assignments of a state file.

        Raises ValueError if the state was written for other CPUs or other reservations.
        """
        for uid, containers in (state.get("entries") or {}).items():
            self.held[uid] = {name: cpu_lists.parse(text) for name, text in containers.items()}
        shared_text = state["defaultCpuSet"]
        shared = cpu_lists.parse(shared_text)
        known = shared | self.owned()
        if not known:
            return
        if options.STRICT in self.enabled and self._reserved & shared:
            cpus = cpu_lists.text(self._reserved & shared)
            raise ValueError(f'some of strictly reserved cpus: "{cpus}" are present in defaultCpuSet: "{shared_text}"')
        if options.STRICT not in self.enabled and not self._reserved <= shared:
            cpus = cpu_lists.text(self._reserved)
            raise ValueError(f'not all reserved cpus: "{cpus}" are present in defaultCpuSet: "{shared_text}"')
        if known != self._usable:
            raise ValueError(
                f'current set of available CPUs "{cpu_lists.text(self._usable)}" doesn\'t match with CPUs in state '
                f'"{cpu_lists.text(known)}"'
            )
