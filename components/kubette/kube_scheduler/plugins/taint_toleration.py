"""Pure: TaintToleration."""

from kubette.api.releases import Release
from kubette.api.taints import tolerates
from kubette.apimachinery import k8s
from kubette.kube_scheduler.framework import Plugin, Rejection, scaled, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo


class TaintToleration(Plugin):
    def __init__(self, release: Release) -> None:
        super().__init__()
        # Later releases hide a node's taints from users who may read only the pod.
        self._names_the_taint = release < Release(1, 34, 2)

    def filter(self, state: None, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        for taint in node.taints:
            if taint["effect"] in ("NoSchedule", "NoExecute") and not tolerates(pod, taint):
                which = f" {{{taint['key']}: {taint.get('value') or ''}}}" if self._names_the_taint else "(s)"
                return unresolvable(f"node(s) had untolerated taint{which}")
        return None

    def score(self, state: object, pod: k8s.Pod, node: NodeInfo) -> int:
        """Return how many soft taints the pod does not tolerate: the fewer the better."""
        return sum(taint["effect"] == "PreferNoSchedule" and not tolerates(pod, taint) for taint in node.taints)

    def normalize(self, state: object, scores: dict[str, int]) -> dict[str, int]:
        return scaled(scores, reverse=True)
