"""Pure: PodTopologySpread: replicas spread over hostnames and zones (KEP-895; default constraints KEP-1258)."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.api import changes, node_selectors
from kubette.api.releases import NEWEST_MINOR
from kubette.api.taints import tolerates
from kubette.apimachinery import k8s, meta, selectors
from kubette.apimachinery.objects import Object
from kubette.apimachinery.selectors import Requirement, Selector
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

HOSTNAME = "kubernetes.io/hostname"
HARD = "DoNotSchedule"
SOFT = "ScheduleAnyway"
SKEWED = unschedulable("node(s) didn't match pod topology spread constraints")
UNLABELLED = unresolvable("node(s) didn't match pod topology spread constraints (missing required label)")
_SYSTEM_DEFAULTS: list[k8s.TopologySpreadConstraint] = [
    {"topologyKey": HOSTNAME, "maxSkew": 3, "whenUnsatisfiable": SOFT},
    {"topologyKey": "topology.kubernetes.io/zone", "maxSkew": 5, "whenUnsatisfiable": SOFT},
]
_NOT_SCORED = -1


@dataclass(frozen=True, slots=True)
class Constraint:
    topology_key: str
    max_skew: int
    selector: Selector
    min_domains: int
    honors_affinity: bool
    honors_taints: bool
    counts_by_empty_selector: bool


def matching_pods(constraint: Constraint, namespace: str, node: NodeInfo) -> int:
    selector = constraint.selector
    if selector.empty and not constraint.counts_by_empty_selector:
        return 0
    return sum(
        meta.namespace(one) == namespace and not meta.is_being_deleted(one) and selector.matches(meta.labels(one))
        for one in node.pods.values()
    )


def tolerates_node(pod: k8s.Pod, node: NodeInfo) -> bool:
    return all(taint["effect"] == "PreferNoSchedule" or tolerates(pod, taint) for taint in node.taints)


def _pods_by_domain(constraint: Constraint, needed_keys: set[str], pod: k8s.Pod, snapshot: Snapshot) -> dict[str, int]:
    found: dict[str, int] = {}
    for node in snapshot.nodes:
        if (
            needed_keys <= node.labels.keys()
            and (not constraint.honors_affinity or node_selectors.required_matches(pod, node.labels, node.name))
            and (not constraint.honors_taints or tolerates_node(pod, node))
        ):
            domain = node.labels.get(constraint.topology_key, "")
            found[domain] = found.get(domain, 0) + matching_pods(constraint, meta.namespace(pod), node)
    return found


class PodTopologySpread(Plugin):
    def __init__(self, args: Object | None, has_match_label_keys: bool, minor: int = NEWEST_MINOR) -> None:
        super().__init__(args)
        self._minor = minor
        self._has_match_label_keys = has_match_label_keys
        self._defaults = (
            self.args.get("defaultConstraints", []) if self.args.get("defaultingType") == "List" else _SYSTEM_DEFAULTS
        )

    def constraints(self, pod: k8s.Pod, snapshot: Snapshot, action: str) -> list[Constraint]:
        """Return the pod's own constraints, or else the profile's for the pods of its Services and its controller."""
        own = pod["spec"].get("topologySpreadConstraints")
        given: list[k8s.TopologySpreadConstraint] = [
            each for each in own or self._defaults if (each.get("whenUnsatisfiable") or HARD) == action
        ]
        siblings = snapshot.default_selector(pod) if given and not own else None
        if siblings is not None and siblings.empty:
            return []
        return [
            Constraint(
                each["topologyKey"],
                each["maxSkew"],
                siblings or self._selector(each, meta.labels(pod)),
                each.get("minDomains") or 1,
                each.get("nodeAffinityPolicy") != "Ignore",
                each.get("nodeTaintsPolicy") == "Honor",
                changes.SPREADS_BY_EMPTY_SELECTOR.is_in(self._minor),
            )
            for each in given
        ]

    def _selector(self, constraint: k8s.TopologySpreadConstraint, labels: dict[str, str]) -> Selector:
        selector = selectors.from_label_selector(constraint.get("labelSelector"))
        keys = constraint.get("matchLabelKeys") or () if self._has_match_label_keys else ()
        alike = tuple(Requirement(key, selectors.EQUALS, (labels[key],)) for key in keys if key in labels)
        return Selector(selector.requirements + alike, selector.matches_nothing)

    def needed_keys(self, pod: k8s.Pod, constraints: list[Constraint]) -> set[str]:
        """Return the labels that a node needs to take part. The system's defaults need none, as zones are optional."""
        is_system = self._defaults is _SYSTEM_DEFAULTS and not pod["spec"].get("topologySpreadConstraints")
        return set() if is_system else {each.topology_key for each in constraints}

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> list[tuple[Constraint, dict[str, int], int]] | Skip:
        constraints = self.constraints(pod, snapshot, HARD)
        state = []
        for constraint in constraints:
            pods = _pods_by_domain(constraint, self.needed_keys(pod, constraints), pod, snapshot)
            state.append((constraint, pods, 0 if len(pods) < constraint.min_domains else min(pods.values())))
        return state or SKIP

    def filter(
        self, state: list[tuple[Constraint, dict[str, int], int]], pod: k8s.Pod, node: NodeInfo
    ) -> Rejection | None:
        for constraint, pods, fewest in state:
            domain = node.labels.get(constraint.topology_key)
            if domain is None:
                return UNLABELLED
            if pods.get(domain, 0) + constraint.selector.matches(meta.labels(pod)) - fewest > constraint.max_skew:
                return SKEWED
        return None

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> dict[NodeInfo, float] | Skip:
        """Count the matching pods in each node's domains, weighted by the number of domains. Fewer is better."""
        constraints = self.constraints(pod, snapshot, SOFT)
        needed = self.needed_keys(pod, constraints)
        crowding = {node: 0.0 for node in nodes if needed <= node.labels.keys()}
        for constraint in constraints:
            key = constraint.topology_key
            if key == HOSTNAME:
                domains = len(crowding)
                pods = {node: matching_pods(constraint, meta.namespace(pod), node) for node in crowding}
            else:
                counted = _pods_by_domain(constraint, needed, pod, snapshot)
                domains = len({node.labels.get(key, "") for node in crowding})
                pods = {node: counted.get(node.labels.get(key, ""), 0) for node in crowding}
            for node in crowding:
                if key in node.labels:
                    crowding[node] += pods[node] * math.log(domains + 2) + (constraint.max_skew - 1)
        return crowding if constraints else SKIP

    def score(self, state: dict[NodeInfo, float], pod: k8s.Pod, node: NodeInfo) -> int:
        return int(state[node] + 0.5) if node in state else _NOT_SCORED

    def normalize(self, state: object, scores: dict[str, int]) -> dict[str, int]:
        scored = {name: score for name, score in scores.items() if score != _NOT_SCORED}
        lowest = min(scored.values(), default=0)
        highest = max(scored.values(), default=0)
        return dict.fromkeys(scores, 0) | {
            name: MAX_SCORE * (highest + lowest - score) // highest if highest else MAX_SCORE
            for name, score in scored.items()
        }
