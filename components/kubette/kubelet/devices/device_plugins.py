"""The device plugins that are registered on this node, and the devices that they list (kubelet/cm/devicemanager)."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterable
from dataclasses import dataclass, field

import grpc
from google.protobuf.message import Message

from kubette.apimachinery import names
from kubette.kubelet.decisions import admission
from kubette.kubelet.devices import device_plugin_pb2 as pb
from kubette.kubelet.devices import lazy_server
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.plugins import rpc
from kubette.kubelet.plugins.handler import Plugin, PluginError
from kubette.kubelet.plugins.rpc import Response
from kubette.kubelet.pods.recorder import WARNING
from kubette.stdx import cluster_time, polling

VERSION = "v1beta1"
CONNECT_TIMEOUT_S = 10.0
CALL_TIMEOUT_S = 30.0
GRACE_S = 300.0  # The devices of a plugin that is gone stay in the node's capacity for this long.
_SERVICE = "/v1beta1.DevicePlugin"


@dataclass(slots=True)
class Device:
    is_healthy: bool
    numa_nodes: list[int] = field(default_factory=list)


@dataclass(slots=True)
class Resource:
    """An extended resource. `endpoint` is empty while it has no plugin."""

    devices: dict[str, Device] = field(default_factory=dict)
    endpoint: str = ""
    options: pb.Options = field(default_factory=pb.Options)

    def healthy(self) -> list[str]:
        return [name for name, device in self.devices.items() if device.is_healthy]


class DevicePlugins:
    """The handler of the plugin type `DevicePlugin`, and of kubelet.sock. `changed` is called when devices change."""

    def __init__(self, services: NodeServices, changed: Callable[[], None]) -> None:
        self._services = services
        self._changed = changed
        self.resources: dict[str, Resource] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._registrations = services.metrics.counter(
            "kubelet_device_plugin_registration_total",
            "[ALPHA] How often a device plugin has announced each resource to the kubelet.",
            ("resource_name",),
        )

    def remember(self, name: str, device_ids: Iterable[str]) -> None:
        """Restore the devices of an earlier kubelet. They are unhealthy until their plugin registers again."""
        self.resources[name] = Resource({one: Device(is_healthy=False) for one in device_ids})
        self._run(name, self._expire(name))

    def grpc_handler(self) -> grpc.GenericRpcHandler:
        methods = {"Register": lazy_server.method(self._register_call, pb.RegisterRequest)}
        return grpc.method_handlers_generic_handler("v1beta1.Registration", methods)

    async def _register_call(self, request: pb.RegisterRequest, context: grpc.aio.ServicerContext) -> pb.Empty:
        self._registrations.inc(request.resource_name)
        endpoint = f"{self._services.plugin_directory}/{request.endpoint}"
        try:
            await self.register(Plugin("DevicePlugin", request.resource_name, endpoint, (request.version,)))
        except PluginError as error:
            text = f"Cannot register plugin {request.resource_name} at {endpoint}: {error}"
            self._services.recorder.node(WARNING, "FailedPluginRegistration", text)
            await context.abort(grpc.StatusCode.UNKNOWN, str(error))
        return pb.Empty()

    async def register(self, plugin: Plugin) -> None:
        if VERSION not in plugin.versions:
            raise PluginError(
                f'requested API version "{", ".join(plugin.versions)}" is not supported by kubelet. '
                f'Supported version is ["{VERSION}"]'
            )
        if not admission.is_extended(plugin.name) or names.qualified_name(f"requests.{plugin.name}"):
            raise PluginError(f'the ResourceName "{plugin.name}" is invalid')
        options = await _options(plugin.endpoint)
        resource = self.resources.setdefault(plugin.name, Resource())
        resource.endpoint = plugin.endpoint
        resource.options = options
        self._run(plugin.name, self._follow(plugin.name, resource))

    async def deregister(self, plugin: Plugin) -> None:
        resource = self.resources.get(plugin.name)
        if resource is not None and resource.endpoint == plugin.endpoint:
            self._run(plugin.name, self._expire(plugin.name))

    def _run(self, name: str, work: Coroutine[object, object, None]) -> None:
        """Replace the resource's only task, so that a newly registered plugin takes over from its predecessor."""
        if old := self._tasks.get(name):
            old.cancel()
        self._tasks[name] = self._services.scope.start(work, f"device plugin {name}")

    async def _follow(self, name: str, resource: Resource) -> None:
        def receive(response: pb.ListAndWatchResponse) -> None:
            resource.devices = {device.id: _device(device) for device in response.devices}
            self._changed()

        cause = "it ended the stream"
        try:
            method = f"{_SERVICE}/ListAndWatch"
            await rpc.follow(resource.endpoint, method, pb.Empty(), pb.ListAndWatchResponse, receive)
        except PluginError as error:
            cause = str(error)
        text = f"Device plugin {name} no longer lists its devices: {cause}"
        self._services.recorder.node(WARNING, "DevicePluginDisconnected", text)
        await self._expire(name)

    async def _expire(self, name: str) -> None:
        resource = self.resources[name]
        resource.endpoint = ""
        for device in resource.devices.values():
            device.is_healthy = False
        self._changed()
        await cluster_time.sleep(GRACE_S)
        resource.devices = {}
        self._changed()

    async def call(self, name: str, method: str, request: Message, response_type: type[Response]) -> Response:
        """Call the plugin of a resource. Raises PluginError."""
        resource = self.resources.get(name)
        if resource is None or not resource.endpoint:
            raise PluginError(f"unknown Device Plugin {name}")
        try:
            return await rpc.call(resource.endpoint, f"{_SERVICE}/{method}", request, response_type, CALL_TIMEOUT_S)
        except PluginError as error:
            raise PluginError(f"device plugin {name}: {method}: {error}", error.code) from error


def _device(device: pb.Device) -> Device:
    return Device(device.health == "Healthy", [node.id for node in device.topology.nodes])


async def _options(endpoint: str) -> pb.Options:
    """Fetch a plugin's options with retries, since it may register just before it listens. Raises PluginError."""
    cause = "it did not answer"
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            async for _ in polling.Attempts(pause=0.2):
                try:
                    method = f"{_SERVICE}/GetDevicePluginOptions"
                    return await rpc.call(endpoint, method, pb.Empty(), pb.Options, CONNECT_TIMEOUT_S)
                except PluginError as error:
                    cause = str(error)
                    if error.code != "Unavailable":
                        break
    raise PluginError(f"failed to get device plugin options: {cause}")
