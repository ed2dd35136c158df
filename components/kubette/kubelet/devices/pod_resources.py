"""The pod resources API, from which monitoring agents learn which container has which devices, CPUs and memory."""

from collections.abc import Iterable

import grpc

from kubette.apimachinery import k8s, meta
from kubette.kubelet.devices import lazy_server
from kubette.kubelet.devices import pod_resources_pb2 as pb
from kubette.kubelet.devices.assignments import Assignments
from kubette.kubelet.devices.claims import Claims, Use
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.placement.placer import Placer
from kubette.kubelet.pods import pod_spec

_COUNTERS = {
    "requests_total": "Number of requests to the pod resources endpoint.",
    "requests_list": "Number of List requests to the pod resources endpoint.",
    "requests_get_allocatable": "Number of GetAllocatableResources requests to the pod resources endpoint.",
    "requests_get": "Number of Get requests to the pod resources endpoint.",
    "errors_get": "Number of Get requests to the pod resources endpoint that returned an error.",
}


class PodResources:
    def __init__(
        self, services: NodeServices, assignments: Assignments, claims: Claims, placer: Placer | None = None
    ) -> None:
        self._cpus = placer.cpus if placer else None
        self._memory = placer.memory if placer else None
        self._services = services
        self._assignments = assignments
        self._claims = claims
        self._counters = {
            name: services.metrics.counter(
                f"kubelet_pod_resources_endpoint_{name}", f"[ALPHA] {text}", ("server_api_version",)
            )
            for name, text in _COUNTERS.items()
        }

    def _count(self, *names: str) -> None:
        for name in names:
            self._counters[name].inc("v1")

    def grpc_handler(self) -> grpc.GenericRpcHandler:
        methods = {
            "List": lazy_server.method(self._list, pb.Empty),
            "GetAllocatableResources": lazy_server.method(self._allocatable, pb.Empty),
            "Get": lazy_server.method(self._get, pb.GetRequest),
        }
        return grpc.method_handlers_generic_handler("v1.PodResourcesLister", methods)

    async def _list(self, request: pb.Empty, context: grpc.aio.ServicerContext) -> pb.ListResponse:
        self._count("requests_total", "requests_list")
        return pb.ListResponse(pod_resources=map(self._of_pod, self._services.active()))

    async def _allocatable(self, request: pb.Empty, context: grpc.aio.ServicerContext) -> pb.AllocatableResponse:
        self._count("requests_total", "requests_get_allocatable")
        response = pb.AllocatableResponse()
        for name, resource in self._assignments.plugins.resources.items():
            response.devices.extend(self._device(name, device_id) for device_id in resource.healthy())
        if self._cpus is not None:
            response.cpu_ids.extend(sorted(self._cpus.allocatable))
        if self._memory is not None:
            response.memory.extend(_memory(size, [node]) for node, size in self._memory.allocatable.items() if size)
        return response

    async def _get(self, request: pb.GetRequest, context: grpc.aio.ServicerContext) -> pb.GetResponse:
        self._count("requests_total", "requests_get")
        if not self._services.features["KubeletPodResourcesGet"]:
            self._count("errors_get")
            await context.abort(grpc.StatusCode.UNKNOWN, "PodResources API Get method disabled")
        key = f"{request.pod_namespace}/{request.pod_name}"
        found = [pod for pod in self._services.active() if meta.key(pod) == key]
        if not found:
            self._count("errors_get")
            text = f"pod {request.pod_name} in namespace {request.pod_namespace} not found"
            await context.abort(grpc.StatusCode.UNKNOWN, text)
        return pb.GetResponse(pod_resources=self._of_pod(found[0]))

    def _of_pod(self, pod: k8s.Pod) -> pb.PodResources:
        containers = [self._of_container(pod, one) for one in pod_spec.long_running_containers(pod)]
        return pb.PodResources(name=meta.name(pod), namespace=meta.namespace(pod), containers=containers)

    def _of_container(self, pod: k8s.Pod, container: k8s.Container) -> pb.ContainerResources:
        found = pb.ContainerResources(name=container["name"])
        for assignment in self._assignments.of_container(pod, container["name"]):
            found.devices.extend(self._device(assignment.resource, one) for one in assignment.device_ids)
        if self._cpus is not None:
            found.cpu_ids.extend(sorted(self._cpus.of_container(meta.uid(pod), container["name"])))
        if self._memory is not None and (block := self._memory.of_container(meta.uid(pod), container["name"])):
            found.memory.append(_memory(block.size, block.nodes))
        if self._services.features["KubeletPodResourcesDynamicResources"]:
            found.dynamic_resources.extend(map(_dynamic_resource, self._claims.uses(pod, container)))
        return found

    def _device(self, resource: str, device_id: str) -> pb.ContainerDevices:
        found = pb.ContainerDevices(resource_name=resource, device_ids=[device_id])
        device = self._assignments.plugins.resources[resource].devices.get(device_id)
        for node in device.numa_nodes if device else ():
            found.topology.nodes.add(id=node)
        return found


def _memory(size: int, nodes: Iterable[int]) -> pb.ContainerMemory:
    topology = pb.Topology(nodes=[pb.NumaNode(id=node) for node in sorted(nodes)])
    return pb.ContainerMemory(memory_type="memory", size=size, topology=topology)


def _dynamic_resource(use: Use) -> pb.DynamicResource:
    found = pb.DynamicResource(claim_name=use.claim.name, claim_namespace=use.claim.namespace)
    for device in use.devices:
        found.claim_resources.add(
            driver_name=device.driver,
            pool_name=device.pool,
            device_name=device.name,
            share_id=device.share_id or None,
            cdi_devices=[pb.CdiDevice(name=name) for name in device.cdi_ids],
        )
    return found
