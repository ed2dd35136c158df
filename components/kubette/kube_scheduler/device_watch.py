"""Follows device classes, slices and claims from the moment that the first pod could need them."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from kubette.api import device_claims, releases
from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.informer import Handler, Informer, wait_synced
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_scheduler.node_info import requests
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope, shielded

if TYPE_CHECKING:
    from kubette.kube_scheduler.devices.binder import ClaimBinder
    from kubette.kube_scheduler.devices.inventory import Inventory

SYNC_TIMEOUT_S = 10.0  # Other pods wait this long at most, once, if the API server does not serve devices.


class DeviceWatch:
    """Keeps the inventory of devices current.

    `inventory` and `binder` are set once the first lists have arrived. `listeners` hear of every change.
    """

    def __init__(self, client: Client, features: FeatureGates, scope: Scope, registry: Registry | None = None) -> None:
        self._registry = registry
        self._client = client
        self._features = features
        self._scope = scope
        self._following: asyncio.Task[None] | None = None
        self.inventory: Inventory | None = None
        self.binder: ClaimBinder | None = None
        self.listeners: list[Callable[[], None]] = []

    async def start_for(self, pod: k8s.Pod) -> None:
        if self._following is not None or not self._is_needed(pod):
            return
        self._following = self._scope.start(self._follow(), "devices")
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(shielded(self._following), SYNC_TIMEOUT_S)

    def _is_needed(self, pod: k8s.Pod) -> bool:
        if device_claims.entries(pod):
            return self._features["DynamicResourceAllocation"]
        return self._features["DRAExtendedResource"] and any("/" in name for name in requests(pod))

    async def _follow(self) -> None:
        from kubette.kube_scheduler.devices.binder import ClaimBinder
        from kubette.kube_scheduler.devices.inventory import Inventory

        release = releases.parse(version.git_version())
        inventory = Inventory(
            self._features["DRAExtendedResource"], release, self._features["DRAFractionalCapacityRange"]
        )
        informers: list[Informer[Any]] = [
            self._start_informer(resources.DEVICECLASSES, inventory.update_class),
            self._start_informer(resources.RESOURCESLICES, inventory.update_slice),
            self._start_informer(resources.RESOURCECLAIMS, inventory.update_claim),
        ]
        if self._features["DRADeviceTaintRules"]:
            informers.append(self._start_informer(resources.DEVICETAINTRULES, inventory.update_taint_rule))
        await wait_synced(informers)
        self.inventory = inventory
        self.binder = ClaimBinder(
            self._client, inventory, SYSTEM_CLOCK.wall, self._features["DRADeviceBindingConditions"], self._registry
        )
        self.listeners.append(self.binder.changed)
        self._notify()

    def _start_informer(
        self, resource: resources.Resource[Kind], update: Callable[[Kind, bool], None]
    ) -> Informer[Kind]:
        informer = Informer(self._client, resource)
        informer.add_handler(
            Handler(lambda new: update(new, False), lambda _, new: update(new, False), lambda old: update(old, True))
        )
        informer.on_change(lambda _: self._notify())
        self._scope.start(informer.run(), f"informer {resource.group_resource}")
        return informer

    def _notify(self) -> None:
        for listener in self.listeners:
            listener()
