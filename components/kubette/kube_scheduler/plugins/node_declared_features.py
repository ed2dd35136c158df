"""Pure: NodeDeclaredFeatures: a pod that needs a newer kubelet feature goes to a node that declares it (upstream:
plugins/nodedeclaredfeatures).
"""

from typing import Any

from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import SKIP, Plugin, Rejection, Snapshot, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo


def needed_features(spec: Object) -> set[str]:
    needed = set()
    for container in [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]:
        if any(rule.get("action") == "RestartAllContainers" for rule in container.get("restartPolicyRules") or ()):
            needed.add("RestartAllContainersOnContainerExits")
    if spec.get("hostNetwork") and spec.get("hostUsers") is False:
        needed.add("UserNamespacesHostNetworkSupport")
    return needed


class NodeDeclaredFeatures(Plugin):
    def pre_filter(self, pod: Object, snapshot: Snapshot) -> Any:
        return needed_features(pod["spec"]) or SKIP

    def filter(self, state: set[str], pod: Object, node: NodeInfo) -> Rejection | None:
        status = node.node.get("status") or {}
        declared = status.get("declaredFeatures") or ()
        return None if state.issubset(declared) else unresolvable("node(s) didn't match Pod's required features")
