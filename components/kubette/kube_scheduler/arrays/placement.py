"""Pure: the plugins that look at a node's own properties: cordon, taints, labels, ports, images."""

from collections.abc import Callable, Hashable

import numpy as np

from kubette.api import node_selectors
from kubette.apimachinery import k8s
from kubette.kube_scheduler.arrays.cycle import Cycle, Refusals
from kubette.kube_scheduler.arrays.table import Array, Table
from kubette.kube_scheduler.framework import MAX_SCORE, SKIP, Plugin, Rejection
from kubette.kube_scheduler.node_info import AMOUNT_MAX, NodeInfo
from kubette.kube_scheduler.plugins.image_locality import BYTES_MIN, ImageLocality
from kubette.kube_scheduler.plugins.node_placement import NOT_SELECTED, NodeAffinity
from kubette.stdx.mappings import get_in


def tolerations(pod: k8s.Pod) -> str:
    return repr(pod["spec"].get("tolerations"))


def _remembered(
    table: Table, question: Hashable, answer: Callable[[NodeInfo], Rejection | None], reads_pods: bool = False
) -> Refusals:
    answers, codes = table.coded(question, answer, reads_pods=reads_pods)
    return ((answers == code, rejection) for rejection, code in codes.items() if rejection is not None)


def filter_by_state(plugin: Plugin, cycle: Cycle) -> Refusals:
    """Filter with a plugin whose state holds all that it reads of the pod."""
    if (state := plugin.pre_filter(cycle.pod, cycle.snapshot)) is not SKIP:
        yield from _remembered(
            cycle.table, (plugin, state), lambda node: plugin.filter(state, cycle.pod, node), reads_pods=True
        )


def filter_taints(plugin: Plugin, cycle: Cycle) -> Refusals:
    return _remembered(cycle.table, (plugin, tolerations(cycle.pod)), lambda node: plugin.filter(None, cycle.pod, node))


def score_taints(plugin: Plugin, cycle: Cycle, rows: Array) -> Array:
    return MAX_SCORE - _scaled(
        cycle.table.numbers(("soft taints", tolerations(cycle.pod)), lambda node: plugin.score(None, cycle.pod, node))[
            rows
        ]
    )


def filter_affinity(plugin: NodeAffinity, cycle: Cycle) -> Refusals:
    yield from _remembered(cycle.table, plugin, plugin.enforce)
    yield ~selected(cycle.pod, cycle.table), NOT_SELECTED


def score_affinity(plugin: NodeAffinity, cycle: Cycle, rows: Array) -> Array | None:
    weighted = [term["weight"] * _matching(term["preference"], cycle.table) for term in plugin.preferences(cycle.pod)]
    return _scaled(np.sum(weighted, axis=0)[rows]) if weighted else None


def selected(pod: k8s.Pod, table: Table) -> Array:
    """Return the nodes that satisfy the pod's nodeSelector and required node affinity."""
    mask = table.everywhere(True)
    for key, value in (pod["spec"].get("nodeSelector") or {}).items():
        mask &= table.has_label_value(key, value)
    required = get_in(pod["spec"], "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    if required is not None:
        mask &= np.any([_matching(term, table) for term in required.get("nodeSelectorTerms") or ()], axis=0)
    return mask


def _matching(term: k8s.NodeSelectorTerm, table: Table) -> Array:
    expressions = term.get("matchExpressions")
    fields = term.get("matchFields") or ()
    mask = table.everywhere(bool(expressions or fields))
    if expressions:
        mask &= (
            table.numbers(
                ("term", repr(expressions)),
                lambda node: node_selectors.term_matches({"matchExpressions": expressions}, node.labels, ""),
            )
            > 0
        )
    # Each pod of a DaemonSet names a different node, so a cached column would not be reused.
    for field in fields:
        named = table.everywhere(False)
        named[[table.rows[name] for name in field.get("values") or () if name in table.rows]] = True
        mask &= named if field["operator"] == "In" else ~named
    return mask


def score_images(plugin: ImageLocality, cycle: Cycle, rows: Array) -> Array:
    images = plugin.images_of(cycle.pod)
    total = sum((_spread_size(image, cycle.table) for image in images), cycle.table.everywhere(0))
    most = plugin.bytes_max(cycle.pod)
    return np.asarray(MAX_SCORE * (total[rows].clip(BYTES_MIN, most) - BYTES_MIN) // (most - BYTES_MIN))


def _spread_size(image: str, table: Table) -> Array:
    sizes = table.numbers(("image", image), lambda node: min(node.images.get(image, -1), AMOUNT_MAX))
    held = sizes >= 0
    return np.asarray(sizes * held * (np.count_nonzero(held) / len(held)), np.int64)


def _scaled(scores: Array) -> Array:
    return np.asarray(scores * MAX_SCORE // max(1, scores.max()))
