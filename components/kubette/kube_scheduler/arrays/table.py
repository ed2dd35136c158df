"""Pure: the cluster as a table: a row for each node, and a column for each question that pods have asked of all nodes.

A column is named by its question ("CPU requested", "refuses these tolerations", "pods with these labels"), so equal
pods share it. Each row knows when it last changed, and a column that is asked for again computes only the rows that
have changed since: after a binding, one.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from numpy.typing import NDArray

from kubette.apimachinery import k8s, meta, selectors
from kubette.kube_scheduler.node_info import AMOUNT_MAX, Key, NodeInfo, has_pod_affinity, tally
from kubette.kube_scheduler.plugins.inter_pod_affinity import Wishes

Array = NDArray[Any]

COLUMNS_MAX = 1024  # This takes 40 MB at 5,000 nodes. The least recently used column is evicted.


@dataclass(slots=True)
class _Column:
    values: Array
    computed_at: int = 0
    codes: dict[Any, int] = field(default_factory=dict)


@dataclass(slots=True)
class _Changes:
    """When each row changed last, by a clock that counts changes."""

    at: Array = field(default_factory=lambda: np.zeros(0, np.int64))
    now: int = 0

    def note(self, row: int) -> None:
        if row >= len(self.at):
            self.at = np.resize(self.at, 2 * row + 1)
        self.now += 1
        self.at[row] = self.now


class Table:
    """Observes the cache. It returns its own arrays, so callers must neither change nor keep them."""

    def __init__(self) -> None:
        self.nodes: list[NodeInfo] = []
        self.rows: dict[str, int] = {}
        self.wishing: dict[Wishes, dict[NodeInfo, int]] = {}  # how many pods of each node have these affinity terms
        self._labelled: dict[tuple[str, str], dict[NodeInfo, int]] = {}  # and how many have this label
        self._of_nodes = _Changes()
        self._of_anything = _Changes()
        self._columns: OrderedDict[Hashable, _Column] = OrderedDict()

    def node_set(self, node: NodeInfo) -> None:
        row = self.rows.setdefault(node.name, len(self.nodes))
        self.nodes[row : row + 1] = [node]
        self._of_nodes.note(row)
        self._of_anything.note(row)

    def node_removed(self, node: NodeInfo) -> None:
        """Remove the node's row, and move the last row into the gap."""
        for pod in node.pods.values():
            self.pod_counted(node, pod, -1)
        row = self.rows.pop(node.name)
        last = self.nodes.pop()
        if last is not node:
            self.rows[last.name] = row
            self.node_set(last)

    def pod_counted(self, node: NodeInfo, pod: k8s.Pod, sign: int) -> None:
        self._of_anything.note(self.rows[node.name])
        for label in meta.labels(pod).items():
            _index(self._labelled, label, node, sign)
        if has_pod_affinity(pod):
            _index(self.wishing, Wishes.of(pod), node, sign)

    def rows_of(self, nodes: Sequence[NodeInfo]) -> Array:
        rows = self.rows
        return np.fromiter([rows[node.name] for node in nodes], np.intp, len(nodes))

    def everywhere(self, value: bool | int) -> Array:
        return np.full(len(self.nodes), value)

    def numbers(self, question: Hashable, answer: Callable[[NodeInfo], int], *, reads_pods: bool = False) -> Array:
        """Return every node's `answer`. It may depend only on `question`, the node and, with `reads_pods`, its pods."""
        return self._fill(self._column(question), answer, reads_pods)

    def coded(
        self, question: Hashable, answer: Callable[[NodeInfo], Key], *, reads_pods: bool = False
    ) -> tuple[Array, dict[Key, int]]:
        """Do the same for answers that are not numbers. Return each node's code, and the code of each answer."""
        column = self._column(question)
        if len(column.codes) > 2 * len(self.nodes):  # Most codes belong to deleted nodes.
            column.codes = {}
            column.computed_at = 0
        codes = column.codes
        return self._fill(column, lambda node: codes.setdefault(answer(node), len(codes)), reads_pods), codes

    def _column(self, question: Hashable) -> _Column:
        known = self._columns.pop(question, None)
        column = self._columns[question] = known or _Column(np.zeros(len(self.nodes), np.int64))
        if len(self._columns) > COLUMNS_MAX:
            self._columns.popitem(last=False)
        return column

    def _fill(self, column: _Column, answer: Callable[[NodeInfo], int], reads_pods: bool) -> Array:
        nodes = self.nodes
        changes = self._of_anything if reads_pods else self._of_nodes
        if len(column.values) != len(nodes):
            column.values = np.resize(column.values, len(nodes))
        if column.computed_at != changes.now:
            (stale,) = (changes.at[: len(nodes)] > column.computed_at).nonzero()
            column.values[stale] = [answer(nodes[row]) for row in stale.tolist()]
            column.computed_at = changes.now
        return column.values

    def allocatable(self, resource: str) -> Array:
        return self.numbers(("allocatable", resource), lambda node: node.allocatable.get(resource, 0))

    def requested(self, resource: str) -> Array:
        return self.numbers(
            ("requested", resource), lambda node: min(node.requested.get(resource, 0), AMOUNT_MAX), reads_pods=True
        )

    def ranked(self, resource: str) -> Array:
        return self.numbers(
            ("ranked", resource), lambda node: min(node.ranked.get(resource, 0), AMOUNT_MAX), reads_pods=True
        )

    def has_label(self, key: str) -> Array:
        return self.numbers(("has label", key), lambda node: key in node.labels) > 0

    def has_label_value(self, key: str, value: str) -> Array:
        domains, codes = self._label(key)
        return np.asarray((domains == codes.get(value, -1)) & self.has_label(key))

    def domains(self, key: str) -> Array:
        """Return each node's domain as a number. Nodes with the same value of this label get the same number."""
        return self._label(key)[0]

    def _label(self, key: str) -> tuple[Array, dict[str, int]]:
        return self.coded(("label", key), lambda node: node.labels.get(key, ""))

    def sum_in_domain(self, key: str, counts: Array) -> Array:
        """Return for each node the sum of `counts` over all nodes of its topology domain."""
        domains = self.domains(key)
        return np.bincount(domains, counts).astype(np.int64).take(domains)

    def pod_counts(self, question: Hashable, selector: selectors.Selector, count: Callable[[NodeInfo], int]) -> Array:
        """Return every node's `count` of pods that match `selector`. Nodes without its rarest label are skipped."""
        needed = [
            (one.key, one.values[0])
            for one in selector.requirements
            if one.operator in (selectors.EQUALS, selectors.IN) and len(one.values) == 1
        ]
        holders = min([self._labelled.get(label, {}) for label in needed], key=len) if needed else None
        return self.numbers(
            question, lambda node: count(node) if holders is None or node in holders else 0, reads_pods=True
        )


def _index(index: dict[Key, dict[NodeInfo, int]], key: Key, node: NodeInfo, sign: int) -> None:
    holders = index.setdefault(key, {})
    tally(holders, node, sign)
    if not holders:
        del index[key]
