"""Pure: PodTopologySpread and InterPodAffinity: pods are counted by node, and the counts summed by domain."""

import math
from collections.abc import Iterable

import numpy as np

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.selectors import Selector
from kubette.kube_scheduler.arrays import placement
from kubette.kube_scheduler.arrays.cycle import Cycle, Refusals
from kubette.kube_scheduler.arrays.table import Array, Table
from kubette.kube_scheduler.framework import MAX_SCORE
from kubette.kube_scheduler.plugins import pod_topology_spread as spread
from kubette.kube_scheduler.plugins.inter_pod_affinity import (
    NOT_FAR,
    NOT_NEAR,
    NOT_WELCOME,
    InterPodAffinity,
    Term,
    Wishes,
)


def filter_spread(plugin: spread.PodTopologySpread, cycle: Cycle) -> Refusals:
    pod, snapshot, table = cycle
    constraints = plugin.constraints(pod, snapshot, spread.HARD)
    for constraint in constraints:
        key = constraint.topology_key
        counted = _having(plugin.needed_keys(pod, constraints), table) & _honored(constraint, cycle)
        pods = table.sum_in_domain(key, _siblings(constraint, cycle) * counted)
        fewest = 0 if _distinct(table.domains(key)[counted]) < constraint.min_domains else pods[counted].min()
        yield ~table.has_label(key), spread.UNLABELLED
        yield pods + constraint.selector.matches(meta.labels(pod)) - fewest > constraint.max_skew, spread.SKEWED


def score_spread(plugin: spread.PodTopologySpread, cycle: Cycle, rows: Array) -> Array | None:
    pod, snapshot, table = cycle
    if not (constraints := plugin.constraints(pod, snapshot, spread.SOFT)):
        return None
    labelled = _having(plugin.needed_keys(pod, constraints), table)
    scored = rows[labelled[rows]]
    crowding = np.zeros(len(table.nodes))
    for constraint in constraints:
        key = constraint.topology_key
        pods = _siblings(constraint, cycle)
        domains = len(scored)
        if key != spread.HOSTNAME:
            pods = table.sum_in_domain(key, pods * (labelled & _honored(constraint, cycle)))
            domains = _distinct(table.domains(key)[scored])
        crowding += (pods * math.log(domains + 2) + (constraint.max_skew - 1)) * table.has_label(key)
    raw = (crowding[scored] + 0.5).astype(np.int64)
    scores = table.everywhere(0)
    highest = raw.max(initial=0)
    scores[scored] = MAX_SCORE * (highest + raw.min() - raw) // highest if highest else MAX_SCORE
    return scores.take(rows)


def _distinct(domains: Array) -> int:
    return int(np.count_nonzero(np.bincount(domains)))


def _having(keys: Iterable[str], table: Table) -> Array:
    mask = table.everywhere(True)
    for key in keys:
        mask &= table.has_label(key)
    return mask


def _honored(constraint: spread.Constraint, cycle: Cycle) -> Array:
    pod, _, table = cycle
    mask = placement.selected(pod, table) if constraint.honors_affinity else table.everywhere(True)
    if constraint.honors_taints:
        mask &= (
            table.numbers(("tolerated", placement.tolerations(pod)), lambda node: spread.tolerates_node(pod, node)) > 0
        )
    return mask


def _siblings(constraint: spread.Constraint, cycle: Cycle) -> Array:
    selector = constraint.selector
    namespace = meta.namespace(cycle.pod)
    return cycle.table.pod_counts(
        ("siblings", selector, namespace), selector, lambda node: spread.matching_pods(constraint, namespace, node)
    )


def filter_affinity(plugin: InterPodAffinity, cycle: Cycle) -> Refusals:
    pod, snapshot, table = cycle
    own = Wishes.of(pod)
    near = [_around(term, _matched(own.near, cycle), table) for term in own.near]
    is_first_of_group = not any(pods.any() for pods in near) and all(term.matches(pod, snapshot) for term in own.near)
    for term, pods in zip(own.near, near, strict=True):
        yield ~table.has_label(term.topology_key) if is_first_of_group else pods == 0, NOT_NEAR
    for term in own.far:
        yield _around(term, _matched((term,), cycle), table) > 0, NOT_FAR
    for theirs in table.wishing:
        for term in theirs.far:
            if term.matches(pod, snapshot):
                yield _around(term, _wishing(theirs, table), table) > 0, NOT_WELCOME


def score_affinity(plugin: InterPodAffinity, cycle: Cycle, rows: Array) -> Array | None:
    pod, snapshot, table = cycle
    own = Wishes.of(pod)
    if not plugin.is_scored(own):
        return None
    pulls = [weight * _around(term, _matched((term,), cycle), table) for term, weight in own.preferred]
    for theirs in table.wishing:
        pulls += [
            weight * _around(term, _wishing(theirs, table), table)
            for term, weight in plugin.attractions(theirs)
            if term.matches(pod, snapshot)
        ]
    if not any(pull.any() for pull in pulls):
        return None
    scores = np.sum(pulls, axis=0)[rows]
    scores -= scores.min()
    return np.asarray(MAX_SCORE * (scores / max(1, scores.max())), np.int64)


def _around(term: Term, pods: Array, table: Table) -> Array:
    """Return how many of `pods` are in each node's domain. A node without the label is in none."""
    labelled = table.has_label(term.topology_key)
    return np.where(labelled, table.sum_in_domain(term.topology_key, pods * labelled), 0)


def _matched(terms: tuple[Term, ...], cycle: Cycle) -> Array:
    """Return how many pods of each node match all of the terms."""
    _, snapshot, table = cycle

    # A namespace that gets other labels changes no row, so it has to change the question.
    def scope_of(selector: Selector) -> frozenset[tuple[str, bool]]:
        return frozenset((name, selector.matches(labels)) for name, labels in snapshot.namespace_labels.items())

    def is_matched(other: k8s.Pod) -> bool:
        return all(term.matches(other, snapshot) for term in terms)

    scopes = tuple(scope_of(term.namespace_selector) for term in terms if term.namespace_selector is not None)
    return table.pod_counts((terms, scopes), terms[0].selector, lambda node: sum(map(is_matched, node.pods.values())))


def _wishing(wishes: Wishes, table: Table) -> Array:
    holders = table.wishing[wishes]
    return table.numbers(wishes, lambda node: holders.get(node, 0), reads_pods=True)
