"""Pure: the topology manager's policies, which choose the NUMA nodes for a container or a pod.

Each resource offers *hints*: the sets of NUMA nodes that have enough of it free. A hint is *preferred* if no smaller
set would do even on an empty machine. A policy takes one hint of each resource and intersects them. The result is
preferred only if all resources prefer the same set.
"""

import itertools
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.kubelet.placement.topology import Nodes, Topology

SINGLE_NODE = "single-numa-node"
# It turns what each container needs into what the scope needs, which is one container or the whole pod.
Demand = Callable[[Callable[[k8s.Container], int]], int]


class PlacementError(Exception):
    """The pod is rejected for this reason."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason

    @classmethod
    def unexpected(cls, cause: str) -> "PlacementError":
        return cls("UnexpectedAdmissionError", f"Allocate failed due to {cause}, which is unexpected")


@dataclass(frozen=True, slots=True)
class Hint:
    """A set of NUMA nodes. An empty set allows any node."""

    nodes: Nodes = frozenset()
    is_preferred: bool = False

    @property
    def mask(self) -> int:
        return sum(1 << node for node in self.nodes)

    def __repr__(self) -> str:
        """Return the hint as upstream logs it."""
        return f'{{"NUMANodeAffinity":{self.mask or "null"},"Preferred":{str(self.is_preferred).lower()}}}'


def offer(nodes: Iterable[int], could_hold: Callable[[Nodes], bool], has_room: Callable[[Nodes], bool]) -> list[Hint]:
    """Return the hints of one resource, the narrowest first."""
    known = sorted(nodes)
    candidates: list[Nodes] = []
    for size in range(1, len(known) + 1):
        candidates += map(frozenset, itertools.combinations(known, size))
    fewest = min(map(len, filter(could_hold, candidates)), default=len(known))
    found = [Hint(candidate, len(candidate) == fewest) for candidate in candidates if has_room(candidate)]
    return sorted(found, key=lambda hint: (len(hint.nodes), hint.mask))


@dataclass(frozen=True, slots=True)
class Policy:
    name: str
    topology: Topology
    prefers_closest: bool = False

    def admits(self, hint: Hint) -> bool:
        return hint.is_preferred or self.name in ("none", "best-effort")

    def merge(self, offers: Sequence[Sequence[Hint]]) -> Hint:
        """Return the best hint. An empty offer is that of a resource that has no room anywhere."""
        if self.name != SINGLE_NODE:
            return self._best([hints or [Hint()] for hints in offers])
        best = self._best([_of_single_nodes(hints) for hints in offers])
        return Hint(is_preferred=best.is_preferred) if best.nodes == self.topology.nodes else best

    def _best(self, offers: Sequence[Sequence[Hint]]) -> Hint:
        # Merging one offer at a time keeps the number of candidates below twice the number of sets.
        merged = {Hint(self.topology.nodes, is_preferred=True)}
        needed = 0
        for index, hints in enumerate(offers):
            pairs = itertools.product(merged, hints)
            merged = {_both(one, other, is_first=index == 0) for one, other in pairs}
            needed = max(needed, min((len(hint.nodes) for hint in hints), default=0))
        candidates = [hint for hint in merged if hint.nodes]
        return min(candidates, key=lambda hint: self._rank(hint, needed), default=Hint(self.topology.nodes))

    def _rank(self, hint: Hint, needed: int) -> tuple[int, ...]:
        """Return a hint's sort key.

        Among hints that are not preferred, the best is as wide as the widest resource needs, or a little narrower.
        """
        width = len(hint.nodes)
        fit = (0, 0, width) if hint.is_preferred else (1, width > needed, abs(width - needed))
        pairs = itertools.product(hint.nodes, hint.nodes) if self.prefers_closest else ()
        distance = sum(self.topology.distances.get(pair, 0) for pair in pairs)
        return (*fit, distance, hint.mask)


def _of_single_nodes(hints: Sequence[Hint]) -> list[Hint]:
    return [hint for hint in hints if hint.is_preferred and len(hint.nodes) == 1]


def _both(merged: Hint, hint: Hint, is_first: bool) -> Hint:
    agrees = is_first or merged.nodes == hint.nodes
    return Hint(merged.nodes & (hint.nodes or merged.nodes), merged.is_preferred and hint.is_preferred and agrees)
