"""Pure: NodeDeclaredFeatures: a pod that needs a newer kubelet feature goes to a node that declares it."""

from kubette.apimachinery import k8s
from kubette.kube_scheduler.framework import SKIP, Plugin, Rejection, Skip, Snapshot, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo


def needed_features(spec: k8s.PodSpec) -> set[str]:
    needed = set()
    for container in [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]:
        if any(rule.get("action") == "RestartAllContainers" for rule in container.get("restartPolicyRules") or ()):
            needed.add("RestartAllContainersOnContainerExits")
    if spec.get("hostNetwork") and spec.get("hostUsers") is False:
        needed.add("UserNamespacesHostNetworkSupport")
    return needed


class NodeDeclaredFeatures(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> set[str] | Skip:
        return needed_features(pod["spec"]) or SKIP

    def filter(self, state: set[str], pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        status = node.node.get("status") or {}
        declared = status.get("declaredFeatures") or ()
        return None if state.issubset(declared) else unresolvable("node(s) didn't match Pod's required features")
