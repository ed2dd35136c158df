"""Pure: NodeResourcesFit and NodeResourcesBalancedAllocation."""

import numpy as np

from kubette.kube_scheduler.arrays.cycle import Cycle, Refusals
from kubette.kube_scheduler.arrays.table import Array, Table
from kubette.kube_scheduler.framework import MAX_SCORE, SKIP
from kubette.kube_scheduler.node_info import Amounts
from kubette.kube_scheduler.plugins.node_resources import (
    LEAST,
    RATIO,
    NodeResourcesBalancedAllocation,
    NodeResourcesFit,
)


def filter_fit(plugin: NodeResourcesFit, cycle: Cycle) -> Refusals:
    pod, snapshot, table = cycle
    state = plugin.pre_filter(pod, snapshot)
    lacks = [table.numbers("pods", lambda node: len(node.pods), reads_pods=True) >= table.allocatable("pods")]
    for name, wanted in state.items():
        have = table.allocatable(name)
        lacks += [wanted > have - table.requested(name), wanted > have]
    lacking = np.array(lacks)
    unexplained = np.asarray(lacking.any(axis=0))
    # Nodes that lack the same resources share the rejection of the first such node.
    while unexplained.any():
        first = int(unexplained.argmax())
        alike = (lacking == lacking[:, first : first + 1]).all(axis=0)
        rejection = plugin.filter(state, pod, table.nodes[first])
        assert rejection is not None, f"the row of {table.nodes[first].name} is out of date"
        yield alike, rejection
        unexplained &= ~alike


def score_fit(plugin: NodeResourcesFit, cycle: Cycle, rows: Array) -> Array:
    pod, snapshot, table = cycle
    total = table.everywhere(0)
    weights = table.everywhere(0)
    for name, wanted, weight in plugin.pre_score(pod, snapshot, ()):
        have = table.allocatable(name)
        used = np.minimum(table.ranked(name) + wanted, have)
        scores = (have - used if plugin.strategy == LEAST else used) * 100 // np.maximum(have, 1)
        counts = have > 0
        if plugin.strategy == RATIO:
            scores = np.take(plugin.score_by_percent, scores)
            counts &= scores > 0
        total += scores * counts * weight
        weights += counts * weight
    return np.asarray(total / np.maximum(weights, 1) + (0.5 if plugin.strategy == RATIO else 0), np.int64).take(rows)


def score_balance(plugin: NodeResourcesBalancedAllocation, cycle: Cycle, rows: Array) -> Array | None:
    pod, snapshot, table = cycle
    if (state := plugin.pre_score(pod, snapshot, ())) is SKIP:
        return None
    with_pod = _balance(state, table, rows)
    if not plugin.scores_the_change:
        return with_pod
    without_pod = _balance(dict.fromkeys(state, 0), table, rows)
    return np.asarray(MAX_SCORE // 2 + (MAX_SCORE // 2 + with_pod - without_pod) // 2)


def _balance(state: Amounts, table: Table, rows: Array) -> Array:
    have = np.array([table.allocatable(name) for name in state])
    used = np.array([table.requested(name) + wanted for name, wanted in state.items()])
    has = have > 0
    shares = np.minimum(used, have) / np.maximum(have, 1)
    count = has.sum(axis=0)
    deviation = (shares.max(axis=0) - np.where(has, shares, 1.0).min(axis=0)) / 2 * (count == 2)
    if len(state) > 2:
        count = np.maximum(count, 1)
        squares = (shares - shares.sum(axis=0) / count) ** 2 * has
        deviation = np.where(count > 2, np.sqrt(squares.sum(axis=0) / count), deviation)
    return np.asarray((1 - deviation[rows]) * MAX_SCORE, np.int64)
