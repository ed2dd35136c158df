"""A cgroup for each pod, in which the runtime makes those of its containers (upstream's pod container manager).

It has the pod's total requests and limits, and `podPidsLimit`. The cgroups of the classes Burstable and BestEffort
weigh as much as their pods request together (upstream's QoS container manager).
"""

import contextlib
import dataclasses
import fnmatch
import posixpath
from collections.abc import Collection

from kubette.api import qos
from kubette.apimachinery import k8s, quantity
from kubette.kubelet.containers import container_config
from kubette.kubelet.decisions import admission, quality_of_service, resize
from kubette.kubelet.measures import Measures
from kubette.kubelet.pods import pod_spec
from kubette.stdx import control_groups
from kubette.stdx.mappings import get_in

# Upstream's least weight is 2. A machine has only a share of the host's processors, and with that
# weight kube-proxy, which requests nothing, would stand still whenever the host is busy.
CLASS_SHARES_MIN = 102


class PodGroups:
    """Manages the pods' cgroups. It does nothing without cgroup controllers, or without cgroupsPerQOS."""

    def __init__(
        self, tree: control_groups.Tree, node: container_config.NodeFacts, pids_max: int, measures: Measures
    ) -> None:
        self._tree = tree
        self._node = node
        self._pids_max = max(pids_max, 0)
        self._measures = measures
        self._is_used = bool(tree.controllers and node.cgroup_driver)
        self._made: dict[str, control_groups.Limits] = {}
        # Requested millicores, by the class's cgroup and then by pod.
        self._class_members: dict[str, dict[str, int]] = {}

    @property
    def top(self) -> str:
        """Return the cgroup that holds all pods, or an empty string if they have none."""
        return posixpath.dirname(self._path_of("", qos.GUARANTEED)) if self._is_used else ""

    def lift_top_limits(self) -> None:
        """Undo what a kubelet with reservations has set."""
        if self.top and any(directory.is_dir() for directory in self._tree.folders(self.top)):
            with contextlib.suppress(OSError):
                self._tree.make(self.top, control_groups.Limits())

    def _path(self, pod: k8s.Pod) -> str:
        return self._path_of(pod_spec.uid(pod), qos.qos_class(pod))

    def _path_of(self, uid: str, qos_class: str) -> str:
        name = container_config.pod_cgroup(uid, qos_class, self._node.cgroup_driver, self._node.cgroup_root)
        return control_groups.path_of(name)

    def _limits(self, pod: k8s.Pod) -> control_groups.Limits:
        period_us = int(self._node.cpu_quota_period_s * 1_000_000)
        limits = control_groups.Limits(cpu_period_us=period_us or control_groups.CPU_PERIOD_US, tasks=self._pids_max)
        given = resize.pod_limits(pod)
        milli_cpu = given["cpu"].milli_value if "cpu" in given and period_us else 0
        if any(self._node.lifts_quota(pod, container) for container in pod_spec.all_containers(pod)):
            milli_cpu = 0
        return dataclasses.replace(
            limits,
            cpu_shares=quality_of_service.cpu_shares(admission.requests_of(pod).get("cpu", 0)),
            cpu_quota_us=quality_of_service.cpu_quota_us(milli_cpu, period_us),
            memory_bytes=given["memory"].value if "memory" in given and not _may_outgrow_limits(pod) else 0,
        )

    def ensure(self, pod: k8s.Pod) -> None:
        """Make the pod's cgroup, or give it the pod's limits. Raises OSError."""
        self._write(pod, self._limits(pod))

    def widen(self, before: k8s.Pod, after: k8s.Pod) -> None:
        """Let the cgroup hold the pod both before and after a resize.

        Lower limits follow when its containers have theirs. Raises OSError.
        """
        old = self._limits(before)
        new = self._limits(after)
        cpu_quota_us = _wider(old.cpu_quota_us, new.cpu_quota_us)
        self._write(
            after,
            dataclasses.replace(
                new, cpu_quota_us=cpu_quota_us, memory_bytes=_wider(old.memory_bytes, new.memory_bytes)
            ),
        )

    def _write(self, pod: k8s.Pod, limits: control_groups.Limits) -> None:
        uid = pod_spec.uid(pod)
        if self._is_used and self._made.get(uid) != limits:
            with self._measures.managing_groups("update" if uid in self._made else "create"):
                self._tree.make(self._path(pod), limits)
            self._made[uid] = limits
            self._weigh_class(pod)

    def _weigh_class(self, pod: k8s.Pod) -> None:
        """Give the cgroup of the pod's class its weight, now that the pod has come, changed or gone."""
        if qos.qos_class(pod) == qos.GUARANTEED:
            return
        uid = pod_spec.uid(pod)
        group = posixpath.dirname(self._path(pod))
        members = self._class_members.setdefault(group, {})
        if uid in self._made:
            members[uid] = admission.requests_of(pod).get("cpu", 0)
        else:
            members.pop(uid, None)
        shares = max(quality_of_service.cpu_shares(sum(members.values())), CLASS_SHARES_MIN)
        self._tree.make(group, control_groups.Limits(cpu_shares=shares))

    def remove(self, pod: k8s.Pod) -> None:
        self._made.pop(pod_spec.uid(pod), None)
        if self._is_used:
            with self._measures.managing_groups("destroy"):
                self._tree.remove(self._path(pod))
            self._weigh_class(pod)

    def remove_orphans(self, known_uids: Collection[str]) -> None:
        """Remove the cgroups of all other pods. Those were deleted while no kubelet ran, or were still busy then."""
        if not self._is_used:
            return
        for qos_class in (qos.GUARANTEED, qos.BURSTABLE, qos.BEST_EFFORT):
            parent, pattern = posixpath.split(self._path_of("*", qos_class))
            kept = {posixpath.basename(self._path_of(uid, qos_class)) for uid in known_uids}
            for name in fnmatch.filter(self._tree.children(parent) - kept, pattern):
                self._tree.remove(f"{parent}/{name}")


def _may_outgrow_limits(pod: k8s.Pod) -> bool:
    """Return whether the runtime may raise a container's memory limit for a stand-in, making the sum too low."""
    if "memory" in (get_in(pod["spec"], "resources", "limits") or {}):
        return False
    for container in [*pod_spec.init_containers(pod), *pod_spec.containers(pod)]:
        limit = resize.effective(pod, container["name"])["limits"].get("memory", "0")
        if quantity.parse(limit).value < control_groups.STAND_IN_BYTES_MIN:
            return True
    return False


def _wider(one: int, other: int) -> int:
    """Return the higher of two limits, where 0 means no limit."""
    return max(one, other) if one and other else 0
