"""Has DRA drivers prepare the claims of pods, and unprepare them after their last pod (kubelet/cm/dra).

A claim is in the checkpoint before its driver hears of it, and until its driver has unprepared it. So whenever the
kubelet dies, its successor knows what there may be to unprepare.
"""

import asyncio
import contextlib
import dataclasses
import time
import weakref
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TypeVar

from kubette.api import device_claims
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.rest import FAILURES
from kubette.component_base.monitoring.metrics import Table
from kubette.kubelet.devices import checkpoint, dra_pb2
from kubette.kubelet.devices.drivers import DURATION_BUCKETS, Drivers
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.plugins.handler import PluginError
from kubette.stdx.mappings import get_in

_PREPARE = "NodePrepareResources"
_UNPREPARE = "NodeUnprepareResources"
_Response = TypeVar("_Response", dra_pb2.PrepareResponse, dra_pb2.UnprepareResponse)


@dataclass(frozen=True, slots=True)
class Device:
    """A prepared device. It serves all requests of its claim if `requests` is empty."""

    driver: str
    pool: str
    name: str
    requests: list[str]
    cdi_ids: list[str]
    share_id: str


@dataclass(slots=True)
class Claim:
    namespace: str
    name: str
    uid: str
    drivers: list[str]
    pod_uids: list[str] = field(default_factory=list)
    devices: list[Device] = field(default_factory=list)
    skipped: dict[str, list[str]] = field(default_factory=dict)  # The methods that a driver does without, by driver.

    def drivers_for(self, method: str) -> list[str]:
        return [driver for driver in self.drivers if method not in self.skipped.get(driver, ())]

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}"


@dataclass(frozen=True, slots=True)
class Use:
    """The devices that a container gets from one claim. `label` is its name in `allocatedResourcesStatus`."""

    claim: Claim
    devices: list[Device]
    label: str = ""


def _stored(entry: Object) -> Claim:
    return Claim(**{**entry, "devices": [Device(**device) for device in entry["devices"]]})


class Claims:
    def __init__(self, services: NodeServices) -> None:
        self._services = services
        self.drivers = Drivers(services, self._wake_pods)
        self._claims = {claim.key: claim for claim in checkpoint.read(services.claims_checkpoint, _stored)}
        # It is not stored: after a restart of the machine, the drivers must prepare everything again.
        self._prepared: set[str] = set()
        self._locks: weakref.WeakValueDictionary[str, asyncio.Lock] = weakref.WeakValueDictionary()
        self._durations = services.metrics.histogram(
            "dra_operations_duration_seconds",
            "[ALPHA] Duration in seconds of preparing or unpreparing all ResourceClaims of a pod.",
            ("is_error", "operation_name"),
            DURATION_BUCKETS,
        )
        text = "[ALPHA] ResourceClaims that this node's pods are using, by driver and for all drivers (<any>)."
        services.metrics.add(Table("dra_resource_claims_in_use", text, ("driver_name",), "gauge", self._count_in_use))

    def _count_in_use(self) -> Mapping[tuple[str, ...], float]:
        prepared = [claim for claim in self._claims.values() if claim.uid in self._prepared]
        counts: Counter[tuple[str, ...]] = Counter({("<any>",): len(prepared)})
        for claim in prepared:
            counts.update((driver,) for driver in claim.drivers)
        return counts

    @contextlib.contextmanager
    def measured(self, operation: str) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        except PluginError:
            self._durations.observe(time.monotonic() - began, "true", operation)
            raise
        self._durations.observe(time.monotonic() - began, "false", operation)

    def _wake_pods(self) -> None:
        for pod in self._services.active():
            if device_claims.known_names(pod):
                self._services.wake(meta.uid(pod))

    def pod_uids(self) -> set[str]:
        return {uid for claim in self._claims.values() for uid in claim.pod_uids}

    def _save(self) -> None:
        entries = [dataclasses.asdict(claim) for claim in self._claims.values()]
        checkpoint.write(self._services.claims_checkpoint, entries)

    @contextlib.asynccontextmanager
    async def _locked(self, keys: Iterable[str]) -> AsyncIterator[None]:
        """Lock these claims, so that pods wait for each other only if they share one."""
        async with contextlib.AsyncExitStack() as stack:
            for key in sorted(set(keys)):
                await stack.enter_async_context(self._locks.setdefault(key, asyncio.Lock()))
            yield

    async def prepare(self, pod: k8s.Pod) -> None:
        """Have the drivers prepare a pod's claims. Raises PluginError."""
        try:
            fetched = await self._fetch_all(pod)
        except device_claims.ClaimError as error:
            raise PluginError(str(error)) from error
        async with self._locked(claim.key for claim in fetched):
            claims = [self._known(claim) for claim in fetched]
            for claim in claims:
                self._claims[claim.key] = claim
                claim.pod_uids = sorted({*claim.pod_uids, meta.uid(pod)})
            self._save()
            missing = [claim for claim in claims if claim.uid not in self._prepared]
            for driver, batch in _by_driver(missing, _PREPARE).items():
                response = await self._ask(driver, _PREPARE, batch, dra_pb2.PrepareResponse)
                for claim in batch:
                    others = [device for device in claim.devices if device.driver != driver]
                    claim.devices = others + [_device(driver, one) for one in response.claims[claim.uid].devices]
            self._save()
            self._prepared.update(claim.uid for claim in missing)

    async def _fetch_all(self, pod: k8s.Pod) -> list[Claim]:
        entries = list(device_claims.entries(pod))
        if extended := device_claims.extended_status(pod):
            entries.append({"resourceClaimName": extended["resourceClaimName"]})
        claims = {}
        for entry in entries:
            if name := device_claims.name_of(pod, entry):
                claims[name] = await self._fetch(pod, entry, name)
        return list(claims.values())

    async def _fetch(self, pod: k8s.Pod, entry: k8s.PodResourceClaim, name: str) -> Claim:
        if self._services.client is None:
            raise PluginError(f"fetch ResourceClaim {name}: this kubelet has no API server")
        try:
            claim = await self._services.client.get(resources.RESOURCECLAIMS, meta.namespace(pod), name)
        except FAILURES as error:
            raise PluginError(f"fetch ResourceClaim {name}: {error}") from error
        device_claims.check_owner(pod, entry, claim)
        if not device_claims.is_reserved_for(claim, pod):
            raise PluginError(
                f"pod {meta.name(pod)} ({meta.uid(pod)}) is not allowed to use ResourceClaim {name} ({meta.uid(claim)})"
            )
        results = device_claims.results(claim)
        drivers = sorted({result["driver"] for result in results})
        skipped = {driver: _skipped_methods(driver, results) for driver in drivers}
        fetched = Claim(meta.namespace(pod), name, meta.uid(claim), drivers, skipped=skipped)
        # If a driver was never registered, the pod's deletion must not have to wait for it.
        for driver in fetched.drivers_for(_PREPARE):
            self.drivers.check_registered(driver)
        return fetched

    def _known(self, fetched: Claim) -> Claim:
        known = self._claims.get(fetched.key, fetched)
        if known.uid != fetched.uid:
            raise PluginError(
                f"old ResourceClaim with same name {known.name} and different UID {known.uid} still exists "
                "(previous pod force-deleted?!)"
            )
        return known

    async def unprepare(self, pod_uid: str) -> None:
        """Release a pod's claims, and unprepare those that no other pod uses. Raises PluginError."""
        async with self._locked(claim.key for claim in self._of_pod(pod_uid)):
            claims = self._of_pod(pod_uid)
            unused = [claim for claim in claims if claim.pod_uids == [pod_uid]]
            self._prepared.difference_update(claim.uid for claim in unused)
            for driver, batch in _by_driver(unused, _UNPREPARE).items():
                await self._ask(driver, _UNPREPARE, batch, dra_pb2.UnprepareResponse)
            for claim in claims:
                claim.pod_uids.remove(pod_uid)
            for claim in unused:
                del self._claims[claim.key]
            self._save()

    def _of_pod(self, pod_uid: str) -> list[Claim]:
        return [claim for claim in self._claims.values() if pod_uid in claim.pod_uids]

    async def _ask(self, driver: str, method: str, batch: list[Claim], response_type: type[_Response]) -> _Response:
        """Return a response that has a good result for each claim. Raises PluginError."""
        request = dra_pb2.ClaimsRequest()
        for claim in batch:
            request.claims.add(namespace=claim.namespace, uid=claim.uid, name=claim.name)
        self.drivers.check_registered(driver)
        try:
            response = await self.drivers.call(driver, method, request, response_type)
        except PluginError as error:
            raise PluginError(f"{method}: {error} (DRA driver {driver})") from error
        if problem := _problem(response.claims, batch):
            raise PluginError(f"{method} {problem} (DRA driver {driver})")
        return response

    def uses(self, pod: k8s.Pod, container: k8s.Container) -> list[Use]:
        """Return the devices that the container gets from prepared claims."""
        uses = []
        entries = {entry["name"]: entry for entry in device_claims.entries(pod)}
        for wanted in get_in(container, "resources", "claims") or ():
            request = wanted.get("request", "")
            label = f"claim:{wanted['name']}/{request}" if request else f"claim:{wanted['name']}"
            with contextlib.suppress(device_claims.NotCreated):
                uses += self._use(pod, device_claims.name_of(pod, entries[wanted["name"]]), request, label)
        extended = device_claims.extended_status(pod)
        for mapping in extended.get("requestMappings") or ():
            if mapping["containerName"] == container["name"]:
                uses += self._use(pod, extended["resourceClaimName"], mapping["requestName"], "")
        return uses

    def _use(self, pod: k8s.Pod, name: str | None, request: str, label: str) -> list[Use]:
        claim = self._claims.get(f"{meta.namespace(pod)}/{name}")
        if claim is None or meta.uid(pod) not in claim.pod_uids:
            return []
        request = request.partition("/")[0]
        devices = [one for one in claim.devices if not request or not one.requests or request in one.requests]
        return [Use(claim, devices, label)]

    def health_of(self, pod: k8s.Pod, container: k8s.Container) -> list[k8s.ResourceStatus]:
        """Return the container's `allocatedResourcesStatus`."""
        statuses: list[k8s.ResourceStatus] = []
        for use in self.uses(pod, container):
            by_id: dict[str, k8s.ResourceHealth] = {}
            for device in use.devices:
                identity = device.cdi_ids[0] if device.cdi_ids else f"{device.driver}/{device.pool}/{device.name}"
                health = self.drivers.health(device.driver, device.pool, device.name)
                by_id[identity] = {"resourceID": identity, "health": health.status}
                if health.message and self._services.features["ResourceHealthStatusMessage"]:
                    by_id[identity]["message"] = health.message
            if use.label and by_id:
                statuses.append({"name": use.label, "resources": list(by_id.values())})
        return statuses


def _skipped_methods(driver: str, results: Iterable[k8s.DeviceRequestAllocationResult]) -> list[str]:
    """Return the methods that all of the driver's devices do without."""
    wishes = [result.get("skipNodeOperations") or () for result in results if result["driver"] == driver]
    methods = [_PREPARE, _UNPREPARE]
    for wish in wishes:
        if "*" not in wish:
            methods = [method for method in methods if method in wish]
    return methods


def _by_driver(claims: list[Claim], method: str) -> dict[str, list[Claim]]:
    batches: dict[str, list[Claim]] = {}
    for claim in claims:
        for driver in claim.drivers_for(method):
            batches.setdefault(driver, []).append(claim)
    return batches


def _problem(results: Mapping[str, dra_pb2.PrepareResult | dra_pb2.UnprepareResult], batch: list[Claim]) -> str:
    names = {claim.uid: claim.name for claim in batch}
    for uid, result in results.items():
        if uid not in names:
            return f"returned result for unknown claim UID {uid}"
        if result.error:
            return f"failed for ResourceClaim {names[uid]}: {result.error}"
    skipped = len(names) - len(results)
    return f"skipped {skipped} ResourceClaims" if skipped else ""


def _device(driver: str, device: dra_pb2.Device) -> Device:
    requests = [name.partition("/")[0] for name in device.request_names]
    return Device(driver, device.pool_name, device.device_name, requests, list(device.cdi_device_ids), device.share_id)
