"""A control group for each pod, in which the runtime makes those of its containers (upstream's pod container manager).

It holds what is said of the pod as a whole: `spec.resources.limits` and `podPidsLimit`. Requests are no weights here: the processors are the host's,
shared by all machines, and a pod that asks for nothing would stand still whenever the host is busy.
"""

from kubette.apimachinery import quantity
from kubette.kubelet.containers import container_config
from kubette.kubelet.decisions import quality_of_service
from kubette.kubelet.measures import Measures
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_spec import Pod
from kubette.stdx import control_groups


class PodGroups:
    """Does nothing on a machine without controllers, or without cgroupsPerQOS."""

    def __init__(self, tree: control_groups.Tree, node: container_config.NodeFacts, pids_max: int, measures: Measures) -> None:
        self._tree, self._node, self._pids_max, self._measures = tree, node, max(pids_max, 0), measures
        self._is_used = bool(tree.controllers and node.cgroup_driver)
        self._made: dict[str, control_groups.Limits] = {}

    def _path(self, pod: Pod) -> str:
        return control_groups.path_of(container_config.cgroup_parent(pod, self._node.cgroup_driver, self._node.cgroup_root))

    def _limits(self, pod: Pod) -> control_groups.Limits:
        given = (pod["spec"].get("resources") or {}).get("limits") or {}
        period_us = int(self._node.cpu_quota_period_s * 1_000_000)
        return control_groups.Limits(
            cpu_quota_us=quality_of_service.cpu_quota_us(quantity.parse(given.get("cpu", "0")).milli_value, period_us) if period_us else 0,
            cpu_period_us=period_us or control_groups.CPU_PERIOD_US,
            memory_bytes=quantity.parse(given.get("memory", "0")).value,
            tasks=self._pids_max,
        )

    def ensure(self, pod: Pod) -> None:
        """Raises OSError."""
        uid, limits = pod_spec.uid(pod), self._limits(pod)
        if self._is_used and self._made.get(uid) != limits:
            with self._measures.managing_groups("update" if uid in self._made else "create"):
                self._tree.make(self._path(pod), limits)
            self._made[uid] = limits

    def remove(self, pod: Pod) -> None:
        self._made.pop(pod_spec.uid(pod), None)
        if self._is_used:
            with self._measures.managing_groups("destroy"):
                self._tree.remove(self._path(pod))
