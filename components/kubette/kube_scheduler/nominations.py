"""Pure: room that was made for a pod is kept for it until it is bound (upstream: backend/queue/nominator.go).

A preemptor has no node while its victims end. Pods of the same or a lower priority treat it as already there. Otherwise
the victim's replacement would take the place, again and again.
"""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from kubette.apimachinery import k8s
from kubette.apimachinery.meta import key as key_of
from kubette.kube_scheduler.node_info import NodeInfo, priority
from kubette.stdx.mappings import get_in


@dataclass(slots=True)
class Nominations:
    """Pods by the node that was promised to them."""

    _pods: dict[str, k8s.Pod] = field(default_factory=dict)
    _nodes: dict[str, str] = field(default_factory=dict)

    def add(self, pod: k8s.Pod, node: str) -> None:
        key = key_of(pod)
        self._pods[key] = pod
        self._nodes[key] = node

    def remove(self, key: str) -> None:
        self._pods.pop(key, None)
        self._nodes.pop(key, None)

    def follow(self, old: k8s.Pod | None, pod: k8s.Pod) -> None:
        """Follow nominatedNodeName. Only its removal ends a nomination, as our own write may still be on its way."""
        previous_node = _nominated_node(old or {})
        current_node = _nominated_node(pod)
        if current_node:
            self.add(pod, current_node)
        elif previous_node:
            self.remove(key_of(pod))

    def node_of(self, key: str) -> str:
        return self._nodes.get(key, "")

    def less_important(self, pod: k8s.Pod, node: str) -> list[k8s.Pod]:
        """Return the pods that lose their nomination for this node to `pod`."""
        return [
            other for key, other in self._pods.items() if self._nodes[key] == node and priority(other) < priority(pod)
        ]

    @contextlib.contextmanager
    def seen_by(self, pod: k8s.Pod, node_named: Callable[[str], NodeInfo | None]) -> Iterator[bool]:
        """Put the nominated pods of at least this priority on their nodes, and yield whether there are any.

        The block must not await, or other code would see them there.
        """
        guests = [
            (node, other)
            for key, other in self._pods.items()
            if key != key_of(pod)
            and priority(other) >= priority(pod)
            and (node := node_named(self._nodes[key]))
            and key not in node.pods
        ]
        for node, other in guests:
            node.add_pod(other)
        try:
            yield bool(guests)
        finally:
            for node, other in guests:
                node.remove_pod(other)


def _nominated_node(pod: k8s.Pod) -> str:
    return get_in(pod, "status", "nominatedNodeName") or ""
