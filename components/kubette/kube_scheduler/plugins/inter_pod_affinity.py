"""Pure: InterPodAffinity: near to or far from other pods, by label, within a topology domain."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from kubette.apimachinery import k8s, meta, selectors
from kubette.apimachinery.selectors import Selector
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
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.stdx.mappings import get_in

HARD_WEIGHT = 1  # the default of hardPodAffinityWeight

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"

NOT_NEAR = unresolvable("node(s) didn't match pod affinity rules")
NOT_FAR = unschedulable("node(s) didn't match pod anti-affinity rules")
NOT_WELCOME = unschedulable("node(s) didn't satisfy existing pods anti-affinity rules")

Domain = tuple[str, str]  # topology key and value


@dataclass(frozen=True, slots=True)
class Term:
    """One affinity term, ready to be matched. Those of equal pods are equal."""

    topology_key: str
    selector: Selector
    namespaces: frozenset[str]
    namespace_selector: Selector | None

    @classmethod
    def of(cls, owner: k8s.Pod, term: k8s.PodAffinityTerm) -> "Term":
        names = frozenset(term.get("namespaces") or ())
        namespace_selector = (
            selectors.from_label_selector(term["namespaceSelector"])
            if term.get("namespaceSelector") is not None
            else None
        )
        if not names and namespace_selector is None:
            names = frozenset((owner["metadata"].get("namespace", ""),))
        selector = (term.get("labelSelector") or {}).copy()
        labels = owner["metadata"].get("labels") or {}
        expressions = list(selector.get("matchExpressions") or ())
        expressions += [
            {"key": k, "operator": "In", "values": [labels[k]]} for k in term.get("matchLabelKeys") or () if k in labels
        ]
        expressions += [
            {"key": k, "operator": "NotIn", "values": [labels[k]]}
            for k in term.get("mismatchLabelKeys") or ()
            if k in labels
        ]
        if expressions:
            selector["matchExpressions"] = expressions
        matcher = (
            selectors.from_label_selector(selector) if term.get("labelSelector") is not None else selectors.NOTHING
        )
        return cls(term["topologyKey"], matcher, names, namespace_selector)

    def matches(self, pod: k8s.Pod, snapshot: Snapshot) -> bool:
        namespace = meta.namespace(pod)
        in_scope = namespace in self.namespaces or (
            self.namespace_selector is not None
            and self.namespace_selector.matches(snapshot.namespace_labels.get(namespace, {}))
        )
        return in_scope and self.selector.matches(meta.labels(pod))


@dataclass(frozen=True, slots=True)
class Wishes:
    """Holds all the affinity and anti-affinity terms of one pod."""

    near: tuple[Term, ...]
    far: tuple[Term, ...]
    preferred: tuple[tuple[Term, int], ...]  # A negative weight means anti-affinity.

    @classmethod
    def of(cls, pod: k8s.Pod) -> "Wishes":
        near = get_in(pod["spec"], "affinity", "podAffinity") or {}
        far = get_in(pod["spec"], "affinity", "podAntiAffinity") or {}
        return cls(
            tuple(Term.of(pod, term) for term in near.get(_REQUIRED) or ()),
            tuple(Term.of(pod, term) for term in far.get(_REQUIRED) or ()),
            tuple(
                (Term.of(pod, one["podAffinityTerm"]), sign * one["weight"])
                for kind, sign in ((near, 1), (far, -1))
                for one in kind.get(_PREFERRED) or ()
            ),
        )


@dataclass(slots=True)
class _Required:
    wishes: Wishes
    near: set[Domain] = field(default_factory=set)  # domains with a pod that matches all our affinity terms
    far: set[Domain] = field(default_factory=set)  # domains with a pod that ours keeps away from
    refused: set[Domain] = field(default_factory=set)  # domains whose pods keep away from ours
    first_of_group: bool = False


def _domains(terms: Iterable[Term], node: NodeInfo) -> list[Domain]:
    return [(term.topology_key, node.labels[term.topology_key]) for term in terms if term.topology_key in node.labels]


class InterPodAffinity(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> _Required:
        own = Wishes.of(pod)
        state = _Required(own)
        for node in snapshot.nodes:
            for other in node.pods.values() if own.near or own.far else ():
                if all(term.matches(other, snapshot) for term in own.near):
                    state.near.update(_domains(own.near, node))
                state.far.update(_domains((term for term in own.far if term.matches(other, snapshot)), node))
            for other in node.pods_with_affinity.values():
                state.refused.update(
                    _domains((term for term in Wishes.of(other).far if term.matches(pod, snapshot)), node)
                )
        # The first pod of a group that wants to be near itself may go anywhere.
        state.first_of_group = not state.near and all(term.matches(pod, snapshot) for term in own.near)
        return state

    def filter(self, state: _Required, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        wanted = _domains(state.wishes.near, node)
        if len(wanted) < len(state.wishes.near) or not (state.first_of_group or state.near.issuperset(wanted)):
            return NOT_NEAR
        if not state.far.isdisjoint(node.labels.items()):
            return NOT_FAR
        return None if state.refused.isdisjoint(node.labels.items()) else NOT_WELCOME

    def is_scored(self, own: Wishes) -> bool:
        return bool(own.preferred) or not self.args.get("ignorePreferredTermsOfExistingPods")

    def attractions(self, theirs: Wishes) -> list[tuple[Term, int]]:
        """Return the weighted terms with which a scheduled pod attracts or repels other pods."""
        hard_weight = self.args.get("hardPodAffinityWeight", HARD_WEIGHT)
        return [*theirs.preferred, *((term, hard_weight) for term in theirs.near if hard_weight)]

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[Domain, int] | Skip:
        """Weigh each topology domain by this pod's preferences about other pods, and by theirs about this pod."""
        own = Wishes.of(pod)
        if not self.is_scored(own):
            return SKIP
        weights: dict[Domain, int] = {}
        for node in snapshot.nodes:
            asked = [(term, weight, other) for term, weight in own.preferred for other in node.pods.values()]
            asked += [
                (term, weight, pod)
                for other in node.pods_with_affinity.values()
                for term, weight in self.attractions(Wishes.of(other))
            ]
            for term, weight, subject in asked:
                if term.matches(subject, snapshot):
                    for domain in _domains([term], node):
                        weights[domain] = weights.get(domain, 0) + weight
        return weights or SKIP

    def score(self, state: dict[Domain, int], pod: k8s.Pod, node: NodeInfo) -> int:
        return sum(state.get((key, value), 0) for key, value in node.labels.items())

    def normalize(self, state: object, scores: dict[str, int]) -> dict[str, int]:
        lowest = min(scores.values())
        highest = max(scores.values())
        if lowest == highest:
            return dict.fromkeys(scores, 0)
        return {name: int(MAX_SCORE * ((score - lowest) / (highest - lowest))) for name, score in scores.items()}
