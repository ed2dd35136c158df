"""Pure: NodeResourcesFit (a filter, and three strategies of scoring) and NodeResourcesBalancedAllocation."""

import itertools
import math
from collections.abc import Sequence
from typing import TypedDict

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import (
    MAX_SCORE,
    SKIP,
    Plugin,
    Rejection,
    Skip,
    Snapshot,
    unresolvable,
    unschedulable,
)
from kubette.kube_scheduler.node_info import Amounts, NodeInfo, ranked_requests, requests
from kubette.stdx.mappings import get_in

LEAST = "LeastAllocated"
MOST = "MostAllocated"
RATIO = "RequestedToCapacityRatio"
STRATEGIES = (LEAST, MOST, RATIO)
SHAPE_SCORE_MAX = 10
DEFAULT_WEIGHTS = {"cpu": 1, "memory": 1}
_NATIVE = ("cpu", "memory", "ephemeral-storage")


class _Weight(TypedDict, total=False):
    name: str
    weight: int


def _weights(configured: list[_Weight] | None, wanted: Amounts) -> dict[str, int]:
    """Return the resources that are scored. One that only some nodes have counts only for pods that ask for it."""
    weights = {one["name"]: one.get("weight") or 1 for one in configured} if configured else DEFAULT_WEIGHTS
    return {name: weight for name, weight in weights.items() if name in _NATIVE or wanted.get(name)}


def on_shape(shape: list[dict[str, int]], percent: int) -> int:
    points: list[tuple[int, int]] = [
        (one.get("utilization", 0), one.get("score", 0) * MAX_SCORE // SHAPE_SCORE_MAX) for one in shape
    ]
    for (left, low), (right, high) in itertools.pairwise(points):
        if left < percent <= right:
            return low + int((high - low) * (percent - left) / (right - left))
    return points[0 if percent <= points[0][0] else -1][1]


class NodeResourcesFit(Plugin):
    def __init__(self, args: Object | None = None) -> None:
        super().__init__(args)
        self._scoring = self.args.get("scoringStrategy") or {}
        self.strategy = self._scoring.get("type") or LEAST
        shape = get_in(self._scoring, "requestedToCapacityRatio", "shape") or []
        self.score_by_percent = [
            on_shape(shape, percent) if self.strategy == RATIO else percent for percent in range(101)
        ]

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> Amounts:
        amounts = {name: wanted for name, wanted in requests(pod).items() if wanted and not self._is_ignored(name)}
        if (devices := snapshot.devices) is None:
            return amounts
        # DynamicResources checks the extended resources that a device class serves.
        return {name: wanted for name, wanted in amounts.items() if devices.class_of_resource(name) is None}

    def _is_ignored(self, name: str) -> bool:
        group, is_extended, _ = name.partition("/")
        return bool(is_extended) and (
            name in self.args.get("ignoredResources", ()) or group in self.args.get("ignoredResourceGroups", ())
        )

    def filter(self, state: Amounts, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        short = ["Too many pods"] if len(node.pods) >= node.allocatable.get("pods", 0) else []
        short += [
            f"Insufficient {name}"
            for name, wanted in state.items()
            if wanted > node.allocatable.get(name, 0) - node.requested.get(name, 0)
        ]
        if not short:
            return None
        # Evicting others cannot help when the node is too small altogether.
        return (
            unresolvable(*short)
            if any(wanted > node.allocatable.get(name, 0) for name, wanted in state.items())
            else unschedulable(*short)
        )

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> list[tuple[str, int, int]]:
        """Return the name, the requested amount and the weight of each resource that is scored."""
        wanted = ranked_requests(pod)
        return [
            (name, wanted.get(name, 0), weight)
            for name, weight in _weights(self._scoring.get("resources"), wanted).items()
        ]

    def score(self, state: list[tuple[str, int, int]], pod: k8s.Pod, node: NodeInfo) -> int:
        """Return the weighted mean over the resources that the node has."""
        total = weights = 0
        for name, wanted, weight in state:
            if have := node.allocatable.get(name, 0):
                used = min(node.ranked.get(name, 0) + wanted, have)
                score = self.score_by_percent[(have - used if self.strategy == LEAST else used) * 100 // have]
                if score or self.strategy != RATIO:
                    total = total + score * weight
                    weights = weights + weight
        if not weights:
            return 0
        return int(total / weights + 0.5) if self.strategy == RATIO else total // weights


class NodeResourcesBalancedAllocation(Plugin):
    def __init__(self, args: Object | None, scores_the_change: bool) -> None:
        """Set the plugin up.

        Since 1.36 the score is how much the pod improves a node's balance. Before, it was the resulting balance.
        """
        super().__init__(args)
        self.scores_the_change = scores_the_change

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> Amounts | Skip:
        asked = requests(pod)
        wanted = {name: asked.get(name, 0) for name in _weights(self.args.get("resources"), asked)}
        # A pod without requests does not change the balance.
        return wanted if any(wanted.values()) else SKIP

    def score(self, state: Amounts, pod: k8s.Pod, node: NodeInfo) -> int:
        with_pod = _balance(state, node)
        if not self.scores_the_change:
            return with_pod
        without_pod = _balance(dict.fromkeys(state, 0), node)
        return MAX_SCORE // 2 + (MAX_SCORE // 2 + with_pod - without_pod) // 2


def _balance(added: Amounts, node: NodeInfo) -> int:
    """Score the node as one minus the standard deviation of the shares that would be used."""
    shares = [
        min(1.0, (node.requested.get(name, 0) + wanted) / have)
        for name, wanted in added.items()
        if (have := node.allocatable.get(name))
    ]
    deviation = 0.0
    if len(shares) == 2:
        deviation = abs(shares[0] - shares[1]) / 2
    elif shares:
        mean = sum(shares) / len(shares)
        deviation = math.sqrt(sum((share - mean) ** 2 for share in shares) / len(shares))
    return int((1 - deviation) * MAX_SCORE)
