"""Gives a running pod the resources that were allocated to it (kuberuntime's doPodResizeAction)."""

from collections.abc import Callable

from kubette.apimachinery import k8s
from kubette.component_base import error_text
from kubette.kubelet.containers.pod_groups import PodGroups
from kubette.kubelet.containers.pod_runner import PodRunner
from kubette.kubelet.cri.cri_client import POD_UID_LABEL, CriClient, CriError
from kubette.kubelet.cri.runtime_state import PodRuntime
from kubette.kubelet.decisions import resize
from kubette.kubelet.node.allocations import Allocations
from kubette.kubelet.pods import pod_spec


class PodResizer:
    """Changes the resources of running pods.

    `pod` always has the allocated resources, and `runtime` is what the sync found before it acted.
    """

    def __init__(
        self,
        cri: CriClient,
        runner: PodRunner,
        groups: PodGroups,
        allocations: Allocations,
        resize_volume: Callable[[k8s.Pod, str], None],
    ) -> None:
        self._resize_volume = resize_volume
        self._cri = cri
        self._runner = runner
        self._groups = groups
        self._allocations = allocations

    def changes(self, pod: k8s.Pod, runtime: PodRuntime) -> list[resize.Change] | None:
        """Return the running containers that need other resources, or None if no resize is under way."""
        allocation = self._allocations.get(pod_spec.uid(pod))
        if allocation is None or allocation.progress is None:
            return None
        running = {container.name for container in runtime.running()}
        # A container that does not run gets its new resources when it starts.
        self._allocations.actuated(pod, {container["name"] for container in pod_spec.all_containers(pod)} - running)
        return [change for change in resize.changes(allocation.actuated, pod) if change.container in running]

    async def finish(self, pod: k8s.Pod, runtime: PodRuntime, changes: list[resize.Change], replaced: set[str]) -> bool:
        """Update the containers in place, then the pod's cgroup, and return whether that worked.

        The containers `replaced` were just killed.
        """
        self._allocations.actuated(pod, replaced)
        kept = {container.name for container in runtime.running()} - replaced
        try:
            error = await self._below_usage(pod, kept) or self._resize_volumes(pod)
            if not error:
                await self._update(pod, runtime, [change.container for change in changes if change.container in kept])
        except CriError as failure:
            error = str(failure)
        except OSError as failure:
            error = f"failed to set cgroup config for pod {pod_spec.described(pod)}: {failure.strerror}"
        if error:
            self._allocations.failed(pod, error)
        else:
            self._allocations.actuated(pod)
        return not error

    async def _update(self, pod: k8s.Pod, runtime: PodRuntime, names: list[str]) -> None:
        for name in names:
            container = runtime.latest(name)
            assert container is not None, "a change names a running container"
            await self._runner.resize(pod, name, container)
            self._allocations.actuated(pod, [name])
        self._groups.ensure(pod)

    def _resize_volumes(self, pod: k8s.Pod) -> str:
        """Resize the memory-backed volumes, and return why that has failed, or an empty string."""
        allocation = self._allocations.get(pod_spec.uid(pod))
        assert allocation is not None, "a resize is under way"
        for name in resize.resized_volumes(allocation.actuated, pod):
            try:
                self._resize_volume(pod, name)
            except OSError as failure:
                return f"failed to resize volume {name}: {error_text.describe(failure)}"
        return ""

    async def _below_usage(self, pod: k8s.Pod, names: set[str]) -> str:
        uid = pod_spec.uid(pod)
        allocation = self._allocations.get(uid)
        if allocation is None or not resize.lowers_memory(allocation.actuated, pod):
            return ""
        usage = {}
        for stats in await self._cri.container_stats():
            name = stats.attributes.metadata.name
            if stats.attributes.labels.get(POD_UID_LABEL) == uid and name in names:
                usage[name] = stats.memory.usage_bytes.value
        return resize.below_usage(allocation.actuated, pod, usage)
