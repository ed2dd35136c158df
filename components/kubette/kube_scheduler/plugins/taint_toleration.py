"""Pure: TaintToleration."""

from collections.abc import Sequence
from typing import Any

from kubette.api.releases import Release
from kubette.api.taints import tolerates
from kubette.kube_scheduler.framework import Rejection, Snapshot, scaled, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo, Object


class TaintToleration:
    name = "TaintToleration"

    def __init__(self, release: Release) -> None:
        # Later releases keep a node's taints from those who may read only the pod.
        self._names_the_taint = release < Release(1, 34, 2)

    def pre_filter(self, pod: Object, snapshot: Snapshot) -> None:
        return None

    def filter(self, state: None, pod: Object, node: NodeInfo) -> Rejection | None:
        for taint in node.taints:
            if taint["effect"] in ("NoSchedule", "NoExecute") and not tolerates(pod, taint):
                which = f" {{{taint['key']}: {taint.get('value') or ''}}}" if self._names_the_taint else "(s)"
                return unresolvable(f"node(s) had untolerated taint{which}")
        return None

    def pre_score(self, pod: Object, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> bool:
        return True

    def score(self, state: Any, pod: Object, node: NodeInfo) -> int:
        """How many soft taints the pod does not tolerate: the fewer the better."""
        return sum(taint["effect"] == "PreferNoSchedule" and not tolerates(pod, taint) for taint in node.taints)

    def normalize(self, state: Any, scores: dict[str, int]) -> dict[str, int]:
        return scaled(scores, reverse=True)
