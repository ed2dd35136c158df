"""Pure: NodeName, NodeUnschedulable, NodePorts and NodeAffinity: what a pod says about the node itself."""

from collections.abc import Sequence
from typing import Final

from kubette.api import node_selectors
from kubette.api.taints import tolerates
from kubette.apimachinery import k8s
from kubette.kube_scheduler.framework import (
    SKIP,
    Plugin,
    Rejection,
    Skip,
    Snapshot,
    scaled,
    unresolvable,
    unschedulable,
)
from kubette.kube_scheduler.node_info import NodeInfo, host_ports
from kubette.stdx.mappings import get_in

NOT_SELECTED = unresolvable("node(s) didn't match Pod's node affinity/selector")
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_UNSCHEDULABLE_TAINT: k8s.Taint = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


class NodeName(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> str | Skip:
        return pod["spec"].get("nodeName") or SKIP

    def filter(self, state: str, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        return unresolvable("node(s) didn't match the requested node name") if state != node.name else None


class NodeUnschedulable(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> bool:
        return tolerates(pod, _UNSCHEDULABLE_TAINT)

    def filter(self, state: bool, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        node_spec = node.node.get("spec") or {}
        if not node_spec.get("unschedulable") or state:
            return None
        return unresolvable("node(s) were unschedulable")


class NodePorts(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> Sequence[tuple[str, str, int]] | Skip:
        return tuple(host_ports(pod)) or SKIP

    def filter(self, state: Sequence[tuple[str, str, int]], pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        for address, protocol, port in state:
            for taken_address, taken_protocol, taken_port in node.ports:
                same_address = "0.0.0.0" in (address, taken_address) or address == taken_address
                if (protocol, port) == (taken_protocol, taken_port) and same_address:
                    return unschedulable("node(s) didn't have free ports for the requested pod ports")
        return None


class NodeAffinity(Plugin):
    def enforce(self, node: NodeInfo) -> Rejection | None:
        """Check the affinity that the profile adds to all its pods."""
        if node_selectors.required_matches(
            {"spec": {"affinity": {"nodeAffinity": self.args.get("addedAffinity", {})}}}, node.labels, node.name
        ):
            return None
        return unresolvable("node(s) didn't match scheduler-enforced node affinity")

    def filter(self, state: None, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        return self.enforce(node) or (
            None if node_selectors.required_matches(pod, node.labels, node.name) else NOT_SELECTED
        )

    def preferences(self, pod: k8s.Pod) -> list[k8s.PreferredSchedulingTerm]:
        affinities = get_in(pod["spec"], "affinity", "nodeAffinity"), self.args.get("addedAffinity")
        return [term for affinity in affinities for term in (affinity or {}).get(_PREFERRED) or ()]

    def pre_score(
        self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]
    ) -> list[k8s.PreferredSchedulingTerm] | Skip:
        return self.preferences(pod) or SKIP

    def score(self, state: list[k8s.PreferredSchedulingTerm], pod: k8s.Pod, node: NodeInfo) -> int:
        return sum(
            term["weight"] for term in state if node_selectors.term_matches(term["preference"], node.labels, node.name)
        )

    def normalize(self, state: object, scores: dict[str, int]) -> dict[str, int]:
        return scaled(scores)
