"""The DRA drivers that are registered on this node, and the health that they report (kubelet/cm/dra/plugin)."""

import asyncio
import contextlib
import time
from collections.abc import Callable
from dataclasses import dataclass

from google.protobuf.message import Message

from kubette.apimachinery import names
from kubette.component_base import logs
from kubette.kubelet.devices import dra_pb2
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.plugins import rpc
from kubette.kubelet.plugins.handler import Plugin, PluginError
from kubette.kubelet.plugins.rpc import Response
from kubette.kubelet.pods.recorder import WARNING
from kubette.stdx import polling

log = logs.logger(__name__)

CALL_TIMEOUT_S = 45.0
WIPING_DELAY_S = 30.0  # A driver that is being updated keeps its ResourceSlices for this long.
CHECK_S = 5.0
HEALTH_TIMEOUT_S = 30.0
DURATION_BUCKETS = tuple(0.1 * 400 ** (step / 14) for step in range(15))  # From 0.1 s to 40 s.
_MESSAGE_LENGTH_MAX = 1024
_SERVICES = {
    "v1.DRAPlugin": "/k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin",
    "v1beta1.DRAPlugin": "/k8s.io.kubelet.pkg.apis.dra.v1beta1.DRAPlugin",
}
_WATCH_HEALTH = "/v1alpha1.DRAResourceHealth/NodeWatchResources"
_HEALTH_NAMES = {1: "Healthy", 2: "Unhealthy"}


@dataclass(frozen=True, slots=True)
class Health:
    status: str = "Unknown"
    message: str = ""


@dataclass(slots=True)
class _Instance:
    """One instance of a driver. There are two while the driver is being updated."""

    plugin: Plugin
    service: str
    is_reachable: bool = True


class Drivers:
    """The handler of the plugin type `DRAPlugin`. `changed` is called when a driver appears or reports other health."""

    def __init__(self, services: NodeServices, changed: Callable[[], None]) -> None:
        self._services = services
        self._changed = changed
        self._instances: dict[str, list[_Instance]] = {}
        self._health: dict[tuple[str, str, str], Health] = {}
        self._health_expiry: dict[tuple[str, str, str], float] = {}
        self._health_watches: dict[Plugin, asyncio.Task[None]] = {}
        self._durations = services.metrics.histogram(
            "dra_grpc_operations_duration_seconds",
            "[ALPHA] Seconds that a DRA driver took to respond to a call.",
            ("driver_name", "grpc_status_code", "method_name"),
            DURATION_BUCKETS,
        )

    async def register(self, plugin: Plugin) -> None:
        # The name goes into the selector that deletes the driver's slices, and must not select those of others.
        if problems := names.dns1123_subdomain(plugin.name.lower()):
            raise PluginError(f'the driver name "{plugin.name}" is invalid: {problems[0]}')
        service = next((_SERVICES[name] for name in _SERVICES if name in plugin.versions), None)
        if service is None:
            raise PluginError(
                f"none of services supported by the plugin ({list(plugin.versions)}) are supported by the kubelet "
                f"({list(_SERVICES)})"
            )
        if any(one.plugin.endpoint == plugin.endpoint for one in self._instances.get(plugin.name, ())):
            raise PluginError(f"endpoint {plugin.endpoint} already registered for DRA driver plugin {plugin.name}")
        if plugin.name not in self._instances:
            self._instances[plugin.name] = []
            self._services.scope.start(self._supervise(plugin.name), f"DRA driver {plugin.name}")
        self._instances[plugin.name].append(_Instance(plugin, service))
        if self._services.features["ResourceHealthStatus"]:
            self._health_watches[plugin] = self._services.scope.start(self._watch_health(plugin), "device health")
        self._changed()

    async def deregister(self, plugin: Plugin) -> None:
        if instances := self._instances.get(plugin.name):
            instances[:] = [one for one in instances if one.plugin != plugin]
        if watch := self._health_watches.pop(plugin, None):
            watch.cancel()

    def check_registered(self, driver: str) -> None:
        """Raise PluginError unless the driver is registered."""
        if not self._instances.get(driver):
            raise PluginError(f"DRA driver {driver} is not registered")

    async def call(self, driver: str, method: str, request: Message, response_type: type[Response]) -> Response:
        """Ask the newest instance that can be reached. Raises PluginError."""
        self.check_registered(driver)
        *others, oldest = reversed(self._instances[driver])
        chosen = oldest
        for instance in others:
            if await _is_listening(instance.plugin.endpoint):
                chosen = instance
                break
        path = f"{chosen.service}/{method}"
        began = time.monotonic()
        try:
            response = await rpc.call(chosen.plugin.endpoint, path, request, response_type, CALL_TIMEOUT_S)
        except PluginError as error:
            self._durations.observe(time.monotonic() - began, driver, error.code, path)
            raise
        self._durations.observe(time.monotonic() - began, driver, "OK", path)
        return response

    async def _supervise(self, driver: str) -> None:
        """Delete the ResourceSlices of a driver that is gone or dead, so that no more pods are sent to its devices."""
        alive_at = time.monotonic()
        is_wiped = False
        while self._instances[driver] or not is_wiped:
            await asyncio.sleep(CHECK_S)
            self._expire_health()
            if await self._is_alive(driver):
                alive_at = time.monotonic()
                is_wiped = False
            elif not is_wiped and time.monotonic() - alive_at >= WIPING_DELAY_S:
                is_wiped = await self._services.wipe_slices(driver)
        del self._instances[driver]

    async def _is_alive(self, driver: str) -> bool:
        for instance in list(self._instances[driver]):
            was_reachable = instance.is_reachable
            instance.is_reachable = await _is_listening(instance.plugin.endpoint)
            if was_reachable and not instance.is_reachable:
                text = f"DRA driver {driver} does not listen at {instance.plugin.endpoint}"
                self._services.recorder.node(WARNING, "DRADriverUnreachable", text)
        return any(instance.is_reachable for instance in self._instances[driver])

    def health(self, driver: str, pool: str, device: str) -> Health:
        return self._health.get((driver, pool, device), Health())

    async def _watch_health(self, plugin: Plugin) -> None:
        def receive(response: dra_pb2.WatchResponse) -> None:
            self._note_health(plugin.name, response)

        async for _ in polling.Attempts(pause=CHECK_S):
            try:
                await rpc.follow(plugin.endpoint, _WATCH_HEALTH, dra_pb2.WatchRequest(), dra_pb2.WatchResponse, receive)
            except PluginError as error:
                # The service is optional.
                if error.code == "Unimplemented":
                    return
                log.v(2, "Device health stream ended", driver=plugin.name, err=error)
            finally:
                self._expire_health(plugin.name)

    def _note_health(self, driver: str, response: dra_pb2.WatchResponse) -> None:
        before = dict(self._health)
        for report in response.devices:
            key = (driver, report.device.pool_name, report.device.device_name)
            message = report.message
            if len(message) > _MESSAGE_LENGTH_MAX:
                message = message[: _MESSAGE_LENGTH_MAX - 3] + "..."
            self._health[key] = Health(_HEALTH_NAMES.get(report.health, "Unknown"), message)
            timeout_s = report.health_check_timeout_seconds
            self._health_expiry[key] = time.monotonic() + (timeout_s if timeout_s > 0 else HEALTH_TIMEOUT_S)
        if self._health != before:
            self._changed()

    def _expire_health(self, driver: str = "") -> None:
        """Forget the reports that are too old, and all reports of `driver`."""
        now = time.monotonic()
        expired = [key for key, expiry in self._health_expiry.items() if expiry < now or key[0] == driver]
        for key in expired:
            del self._health[key]
            del self._health_expiry[key]
        if expired:
            self._changed()


async def _is_listening(socket: str) -> bool:
    with contextlib.suppress(OSError, ValueError):
        _, writer = await asyncio.wait_for(asyncio.open_unix_connection(socket), CHECK_S)
        writer.close()
        return True
    return False
