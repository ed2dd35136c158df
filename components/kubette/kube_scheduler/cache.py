"""Pure: nodes with their pods, bound ones and assumed ones (upstream: pkg/scheduler/backend/cache).

A pod is *assumed* on its node from the decision until the watch confirms the binding, so that the next decision counts
it.
"""

from dataclasses import dataclass, field

from kubette.apimachinery import k8s
from kubette.apimachinery.meta import key as key_of
from kubette.kube_scheduler.node_info import NodeInfo, Observer, is_terminal


@dataclass(slots=True)
class Cache:
    """Holds the nodes and their pods. Nodes are ordered by name, so that equal clusters give equal decisions."""

    _nodes: dict[str, NodeInfo] = field(default_factory=dict)
    _homeless: dict[str, dict[str, k8s.Pod]] = field(default_factory=dict)  # pods of nodes not (or no longer) known
    _places: dict[str, str] = field(default_factory=dict)  # pod key -> node
    _assumed: set[str] = field(default_factory=set)
    _ordered: list[NodeInfo] | None = None
    _observer: Observer | None = None

    def nodes(self) -> list[NodeInfo]:
        if self._ordered is None:
            self._ordered = [self._nodes[name] for name in sorted(self._nodes)]
        return self._ordered

    def node(self, name: str) -> NodeInfo | None:
        return self._nodes.get(name)

    def observe(self, observer: Observer) -> None:
        """Report the current contents to an observer, and then every change."""
        self._observer = observer
        for info in self._nodes.values():
            info.observer = observer
            observer.node_set(info)
            for pod in info.pods.values():
                observer.pod_counted(info, pod, 1)

    def set_node(self, node: k8s.Node) -> None:
        name = node["metadata"]["name"]
        info = self._nodes.get(name)
        if info is not None:
            info.set_node(node)
            return
        info = self._nodes[name] = NodeInfo(node, observer=self._observer)
        self._ordered = None
        for pod in self._homeless.pop(name, {}).values():
            info.add_pod(pod)

    def remove_node(self, name: str) -> None:
        info = self._nodes.pop(name, None)
        if info is None:
            return
        self._ordered = None
        if self._observer is not None:
            self._observer.node_removed(info)
        if info.pods:
            self._homeless[name] = dict(info.pods)

    def set_pod(self, pod: k8s.Pod) -> None:
        """Add or update a pod that the API server shows as bound."""
        key = key_of(pod)
        node = pod["spec"]["nodeName"]
        self._assumed.discard(key)
        if is_terminal(pod) or self._places.get(key) != node:
            self.remove_pod(key)
        if not is_terminal(pod):
            self._place(pod, key, node)

    def _place(self, pod: k8s.Pod, key: str, node: str) -> None:
        self._places[key] = node
        info = self._nodes.get(node)
        if info is not None:
            info.add_pod(pod)
        else:
            self._homeless.setdefault(node, {})[key] = pod

    def remove_pod(self, key: str) -> None:
        node = self._places.pop(key, None)
        self._assumed.discard(key)
        if node is None:
            return
        info = self._nodes.get(node)
        if info is not None and key in info.pods:
            info.remove_pod(info.pods[key])
        if self._homeless.get(node, {}).pop(key, None) and not self._homeless[node]:
            del self._homeless[node]

    def assume_pod(self, pod: k8s.Pod, node: str) -> None:
        key = key_of(pod)
        self._place({**pod, "spec": {**pod["spec"], "nodeName": node}}, key, node)
        self._assumed.add(key)

    def forget_pod(self, key: str) -> None:
        """Remove an assumed pod after its binding has failed. A confirmed pod stays."""
        if key in self._assumed:
            self.remove_pod(key)

    def is_assumed(self, key: str) -> bool:
        return key in self._assumed
