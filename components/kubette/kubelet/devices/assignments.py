"""Which container has which devices of device plugins, and what the plugins said that it needs to use them."""

import asyncio
import contextlib
import dataclasses
import functools
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from dataclasses import dataclass

from google.protobuf import json_format

from kubette.api import changes
from kubette.apimachinery import k8s, meta, quantity
from kubette.apimachinery.objects import Object
from kubette.component_base import logs, version
from kubette.component_base.monitoring.metrics import Table
from kubette.cri import api_pb2
from kubette.kubelet.decisions import exclusive
from kubette.kubelet.devices import checkpoint
from kubette.kubelet.devices import device_plugin_pb2 as pb
from kubette.kubelet.devices.device_plugins import DevicePlugins
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.node.node_state import DeviceCount
from kubette.kubelet.placement import hints
from kubette.kubelet.placement.topology import Nodes
from kubette.kubelet.plugins.handler import PluginError
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)


@dataclass(frozen=True, slots=True)
class Assignment:
    """The devices of one resource that one container has. `allocation` is the plugin's response for the container."""

    pod_uid: str
    container: str
    resource: str
    device_ids: list[str]
    allocation: Object


class Assignments:
    def __init__(self, services: NodeServices) -> None:
        self._services = services
        self.plugins = DevicePlugins(services, self._devices_changed)
        self._assignments: list[Assignment] = []
        self._admitted: set[str] = set()
        # Pods take turns at each plugin, so one that hangs delays only the pods that want its resource.
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._durations = services.metrics.histogram(
            "kubelet_device_plugin_alloc_duration_seconds",
            "[ALPHA] Seconds that a device plugin took to respond to Allocate.",
            ("resource_name",),
        )
        if changes.COUNTS_PLUGIN_DEVICES.is_in(version.minor()):
            text = "[ALPHA] The devices that plugins have reported, by their health."
            labels = ("resource_name", "health_state")
            services.metrics.add(Table("kubelet_device_plugin_devices", text, labels, "gauge", self._count_by_health))
        checkpoint.read(services.assignments_checkpoint, self._restore)
        self._publish()

    def _count_by_health(self) -> dict[tuple[str, ...], float]:
        counts: dict[tuple[str, ...], float] = {}
        for name, resource in self.plugins.resources.items():
            counts[name, "healthy"] = len(resource.healthy())
            counts[name, "unhealthy"] = len(resource.devices) - len(resource.healthy())
        return counts

    def _restore(self, entry: Object) -> None:
        self.plugins.remember(entry["resource"], entry["devices"])
        self._assignments += [Assignment(**one) for one in entry["assignments"]]

    def _save(self) -> None:
        entries = []
        for name, resource in self.plugins.resources.items():
            assignments = [dataclasses.asdict(one) for one in self._assignments if one.resource == name]
            if assignments or resource.devices:
                entries.append({"resource": name, "devices": list(resource.devices), "assignments": assignments})
        checkpoint.write(self._services.assignments_checkpoint, entries)

    def _publish(self) -> None:
        counts = {
            name: DeviceCount(len(resource.devices), len(resource.healthy()), len(self._in_use(name)))
            for name, resource in self.plugins.resources.items()
        }
        if counts != self._services.node.devices:
            self._services.node.devices = counts
            self._services.node.changed.set()

    def _devices_changed(self) -> None:
        self._publish()
        for uid in self.pod_uids():
            self._services.wake(uid)
        try:
            self._save()
        except PluginError as error:
            log.error("Failed to store devices", err=error)

    def _in_use(self, resource: str) -> set[str]:
        return {device for one in self._assignments if one.resource == resource for device in one.device_ids}

    def pod_uids(self) -> set[str]:
        return {one.pod_uid for one in self._assignments}

    def of_container(self, pod: k8s.Pod, container: str) -> list[Assignment]:
        return [one for one in self._assignments if (one.pod_uid, one.container) == (meta.uid(pod), container)]

    def release(self, pod_uid: str) -> None:
        self._admitted.discard(pod_uid)
        if pod_uid in self.pod_uids():
            self._assignments = [one for one in self._assignments if one.pod_uid != pod_uid]
            self._devices_changed()

    async def admit(self, pod: k8s.Pod, is_running: bool) -> None:
        """Give the pod's containers their devices. Raises PluginError, which rejects the pod."""
        if meta.uid(pod) in self._admitted:
            return
        # A pod that runs keeps what it has, even if its plugin has not come back after a restart of the kubelet.
        if not is_running:
            async with self.turn(pod):
                for container in [*pod_spec.init_containers(pod), *pod_spec.containers(pod)]:
                    await self.assign_near(pod, container, frozenset())
        self._admitted.add(meta.uid(pod))

    def _wanted(self, pod: k8s.Pod) -> list[str]:
        limits: set[str] = set()
        for container in pod_spec.all_containers(pod):
            limits.update(get_in(container, "resources", "limits") or ())
        claimed = get_in(pod, "status", "extendedResourceClaimStatus", "requestMappings") or ()
        limits -= {mapping["resourceName"] for mapping in claimed}
        return sorted(limits & self.plugins.resources.keys())

    @contextlib.asynccontextmanager
    async def turn(self, pod: k8s.Pod) -> AsyncIterator[None]:
        """Keep other pods from taking the resources that this one wants."""
        async with contextlib.AsyncExitStack() as stack:
            for resource in self._wanted(pod):  # They are sorted, so two pods cannot wait for each other.
                await stack.enter_async_context(self._locks[resource])
                for uid in self._services.inactive(self.pod_uids()):
                    self.release(uid)
            yield

    def _free(self, resource: str) -> list[str]:
        in_use = self._in_use(resource)
        return [one for one in self.plugins.resources[resource].healthy() if one not in in_use]

    def _held(self, pod: k8s.Pod, resource: str) -> dict[str, list[str]]:
        own = (one for one in self._assignments if (one.pod_uid, one.resource) == (meta.uid(pod), resource))
        return {one.container: one.device_ids for one in own}

    def _reusable(self, pod: k8s.Pod, resource: str) -> set[str]:
        return exclusive.reusable(pod, self._held(pod, resource))

    def _missing(self, pod: k8s.Pod, resource: str, container: k8s.Container) -> int:
        return 0 if container["name"] in self._held(pod, resource) else _count(container, resource)

    def _on(self, resource: str, nodes: Nodes) -> set[str]:
        devices = self.plugins.resources[resource].devices
        return {name for name, device in devices.items() if nodes.intersection(device.numa_nodes)}

    def offers(self, pod: k8s.Pod, demand: hints.Demand, nodes: Nodes) -> dict[str, list[hints.Hint]]:
        """Return the hints of each resource whose plugin names NUMA nodes."""
        found = {}
        for resource in self._wanted(pod):
            count = demand(functools.partial(self._missing, pod, resource))
            if count and any(device.numa_nodes for device in self.plugins.resources[resource].devices.values()):
                found[resource] = self._offer(pod, resource, count, nodes)
        return found

    def _offer(self, pod: k8s.Pod, resource: str, count: int, nodes: Nodes) -> list[hints.Hint]:
        reusable = self._reusable(pod, resource) & self._on(resource, nodes)
        available = reusable.union(self._free(resource))

        def has_room(chosen: Nodes) -> bool:
            devices = self._on(resource, chosen)
            return reusable <= devices and len(devices & available) >= count

        return hints.offer(nodes, lambda chosen: len(self._on(resource, chosen)) >= count, has_room)

    async def assign_near(self, pod: k8s.Pod, container: k8s.Container, nodes: Nodes) -> None:
        """Give a container its devices, from these NUMA nodes if possible. It must be the pod's `turn`."""
        for resource in self._wanted(pod):
            if count := _count(container, resource):
                await self._assign(pod, container["name"], resource, count, nodes)

    async def _assign(self, pod: k8s.Pod, name: str, resource: str, count: int, nodes: Nodes) -> None:
        healthy = self.plugins.resources[resource].healthy()
        if not healthy:
            raise PluginError(f"no healthy devices present; cannot allocate unhealthy devices {resource}")
        for known in self.of_container(pod, name):
            if known.resource != resource:
                continue
            if not set(known.device_ids) <= set(healthy):
                raise PluginError(
                    f"previously allocated devices are no longer healthy; cannot allocate unhealthy devices {resource}"
                )
            return
        device_ids = await self._choose(resource, count, sorted(self._reusable(pod, resource))[:count], nodes)
        request = pb.AllocateRequest(containers=[pb.DeviceIds(ids=device_ids)])
        began = time.monotonic()
        try:
            response = await self.plugins.call(resource, "Allocate", request, pb.AllocateResponse)
        finally:
            self._durations.observe(time.monotonic() - began, resource)
        if not response.containers:
            raise PluginError(f"no containers return in allocation response of device plugin {resource}")
        allocation = json_format.MessageToDict(response.containers[0])
        self._assignments.append(Assignment(meta.uid(pod), name, resource, device_ids, allocation))
        self._save()
        self._publish()

    async def _choose(self, resource: str, count: int, reused: list[str], nodes: Nodes) -> list[str]:
        free = self._free(resource)
        missing = count - len(reused)
        if missing > len(free):
            raise PluginError(
                f"requested number of devices unavailable for {resource}. Requested: {missing}, Available: {len(free)}"
            )
        on_nodes = self._on(resource, nodes)
        near = [one for one in free if one in on_nodes]
        if len(near) > missing:
            free = near
        else:
            reused = reused + near
            free = [one for one in free if one not in on_nodes]
        preferred = []
        if len(reused) < count and self.plugins.resources[resource].options.get_preferred_allocation_available:
            choice = pb.Choice(available=reused + free, must_include=reused, size=count)
            request = pb.PreferredAllocationRequest(containers=[choice])
            response = await self.plugins.call(
                resource, "GetPreferredAllocation", request, pb.PreferredAllocationResponse
            )
            if response.containers:
                preferred = [one for one in response.containers[0].ids if one in free]
        return list(dict.fromkeys(reused + preferred + free))[:count]

    async def configure(self, pod: k8s.Pod, config: api_pb2.ContainerConfig) -> None:
        """Add what the plugins asked for. The container's own variables win. Raises PluginError."""
        for assignment in self.of_container(pod, config.metadata.name):
            if self.plugins.resources[assignment.resource].options.pre_start_required:
                request = pb.DeviceIds(ids=assignment.device_ids)
                await self.plugins.call(assignment.resource, "PreStartContainer", request, pb.Empty)
            _apply(json_format.ParseDict(assignment.allocation, pb.ContainerAllocation()), config)

    def health_of(self, pod: k8s.Pod, container: k8s.Container) -> list[k8s.ResourceStatus]:
        """Return the container's `allocatedResourcesStatus`."""
        statuses: list[k8s.ResourceStatus] = []
        for assignment in self.of_container(pod, container["name"]):
            healthy = self.plugins.resources[assignment.resource].healthy()
            devices: list[k8s.ResourceHealth] = [
                {"resourceID": one, "health": "Healthy" if one in healthy else "Unhealthy"}
                for one in assignment.device_ids
            ]
            statuses.append({"name": assignment.resource, "resources": devices})
        return statuses


def _count(container: k8s.Container, resource: str) -> int:
    return quantity.parse(get_in(container, "resources", "limits", resource) or "0").value


def _apply(allocation: pb.ContainerAllocation, config: api_pb2.ContainerConfig) -> None:
    variables = {pair.key for pair in config.envs}
    for key, value in sorted(allocation.envs.items()):
        if key not in variables:
            config.envs.add(key=key, value=value.encode())
    targets = {one.container_path for one in config.mounts} | {one.container_path for one in config.devices}
    for mount in allocation.mounts:
        if mount.container_path not in targets:
            targets.add(mount.container_path)
            config.mounts.add(container_path=mount.container_path, host_path=mount.host_path, readonly=mount.read_only)
    for device in allocation.devices:
        if device.container_path not in targets:
            targets.add(device.container_path)
            config.devices.add(
                container_path=device.container_path, host_path=device.host_path, permissions=device.permissions
            )
    for key, value in allocation.annotations.items():
        if key not in config.annotations:
            config.annotations[key] = value
    for cdi_device in allocation.cdi_devices:
        config.CDI_devices.add(name=cdi_device.name)
