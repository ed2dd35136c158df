"""Pure: a profile that computes its results from the table.

A plugin without an array form (volumes, a user's own) is asked about the nodes that are left.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from kubette.apimachinery import k8s
from kubette.kube_scheduler.arrays import placement, resources, topology
from kubette.kube_scheduler.arrays.cycle import Cycle, Refusals
from kubette.kube_scheduler.arrays.table import Array, Table
from kubette.kube_scheduler.framework import (
    SKIP,
    FitError,
    Plugin,
    Profile,
    Rejection,
    Snapshot,
    refused_everywhere,
    scores_of,
)
from kubette.kube_scheduler.node_info import NodeInfo

_FILTERS: dict[str, Callable[[Any, Cycle], Refusals]] = {
    "NodeUnschedulable": placement.filter_by_state,
    "NodePorts": placement.filter_by_state,
    "TaintToleration": placement.filter_taints,
    "NodeAffinity": placement.filter_affinity,
    "NodeResourcesFit": resources.filter_fit,
    "PodTopologySpread": topology.filter_spread,
    "InterPodAffinity": topology.filter_affinity,
}
_SCORERS: dict[str, Callable[[Any, Cycle, Array], Array | None]] = {
    "TaintToleration": placement.score_taints,
    "NodeAffinity": placement.score_affinity,
    "ImageLocality": placement.score_images,
    "NodeResourcesFit": resources.score_fit,
    "NodeResourcesBalancedAllocation": resources.score_balance,
    "PodTopologySpread": topology.score_spread,
    "InterPodAffinity": topology.score_affinity,
}


@dataclass(frozen=True)
class ArrayProfile(Profile):
    """A profile that judges all nodes at once. `table` observes the cache that the snapshots are of."""

    table: Table

    def rejections(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[str, Rejection]:
        table = self.table
        cycle = Cycle(pod, snapshot, table)
        left = table.everywhere(nodes is snapshot.nodes)
        if nodes is not snapshot.nodes:
            left[table.rows_of(nodes)] = True
        found: dict[str, Rejection] = {}
        for plugin in self.filters:
            at_once = _FILTERS.get(plugin.name)
            for mask, rejection in at_once(plugin, cycle) if at_once else _node_by_node(plugin, cycle, left):
                (rows,) = (mask & left).nonzero()
                if len(rows):
                    found |= dict.fromkeys([table.nodes[row].name for row in rows.tolist()], rejection.by(plugin.name))
                    left[rows] = False
        return found

    def scores(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[str, list[int]]:
        return {name: scores.tolist() for name, scores in self._weighted(pod, snapshot, self.table.rows_of(nodes))}

    def totals(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> list[int]:
        totals: list[int] = self._totals(pod, snapshot, self.table.rows_of(nodes)).tolist()
        return totals

    def winner(self, pod: k8s.Pod, snapshot: Snapshot, refused: dict[str, Rejection], lot: float) -> NodeInfo:
        """Pick the node without listing those that fit. A list of thousands costs more than all the arithmetic."""
        table = self.table
        fits = self.table.everywhere(True)
        fits[[table.rows[name] for name in refused]] = False
        (rows,) = fits.nonzero()
        if not len(rows):
            raise FitError(len(snapshot.nodes), refused)
        if len(rows) > 1:
            totals = self._totals(pod, snapshot, rows)
            rows = rows[totals == totals.max()]
        return table.nodes[int(rows[int(lot * len(rows))])]

    def _totals(self, pod: k8s.Pod, snapshot: Snapshot, rows: Array) -> Array:
        return sum((scores for _, scores in self._weighted(pod, snapshot, rows)), np.zeros(len(rows), np.int64))

    def _weighted(self, pod: k8s.Pod, snapshot: Snapshot, rows: Array) -> Iterator[tuple[str, Array]]:
        cycle = Cycle(pod, snapshot, self.table)
        for plugin, weight in self.scorers:
            if at_once := _SCORERS.get(plugin.name):
                if (scores := at_once(plugin, cycle, rows)) is not None:
                    yield plugin.name, scores * weight
                continue
            nodes = [self.table.nodes[row] for row in rows.tolist()]
            if (by_name := scores_of(plugin, pod, snapshot, nodes)) is not None:
                yield plugin.name, np.array([by_name[node.name] for node in nodes]) * weight


def _node_by_node(plugin: Plugin, cycle: Cycle, left: Array) -> Refusals:
    pod, snapshot, table = cycle
    state = plugin.pre_filter(pod, snapshot)
    if isinstance(state, Rejection):
        raise refused_everywhere(state.by(plugin.name), snapshot)
    if state is SKIP:
        return
    refused: dict[Rejection, list[int]] = {}
    for row in left.nonzero()[0].tolist():
        if (rejection := plugin.filter(state, pod, table.nodes[row])) is not None:
            refused.setdefault(rejection, []).append(row)
    for rejection, rows in refused.items():
        mask = table.everywhere(False)
        mask[rows] = True
        yield mask, rejection
