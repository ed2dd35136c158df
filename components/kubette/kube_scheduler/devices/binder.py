"""The scheduler's writes to ResourceClaims: allocate and reserve before a pod is bound, and take both back."""

import asyncio
import contextlib
import uuid
import weakref
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from kubette.api import device_claims
from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.client import resources
from kubette.client.rest import FAILURES, Client, PatchType
from kubette.component_base import logs
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_scheduler.devices import allocation
from kubette.kube_scheduler.devices.demand import Demand, Offer
from kubette.kube_scheduler.devices.inventory import Inventory
from kubette.kube_scheduler.devices.measures import Measures
from kubette.kube_scheduler.framework import SchedulingError

log = logs.logger(__name__)

CONFLICTS_MAX = 5
CACHE_TIMEOUT_S = 120.0
_CLAIMS = resources.RESOURCECLAIMS


class _TimedOut(SchedulingError):
    """The cache did not show the expected change in time."""


@dataclass(slots=True)
class Reservation:
    """The claims of a pod that is being bound, each with its allocation.

    `assumed` are those whose allocation is new. `generated` is the claim for extended resources.
    """

    pod: k8s.Pod
    claims: list[k8s.ResourceClaim] = field(default_factory=list)
    assumed: list[k8s.ResourceClaim] = field(default_factory=list)
    generated: k8s.ResourceClaim | None = None
    mappings: list[k8s.ContainerExtendedResourceRequest] = field(default_factory=list)

    def has_binding_conditions(self) -> bool:
        claims = [*self.claims, *self.assumed]
        return any("bindingConditions" in one for claim in claims for one in device_claims.results(claim))


class ClaimBinder:
    def __init__(
        self,
        client: Client,
        inventory: Inventory,
        wall: Callable[[], float],
        stamps: bool,
        registry: Registry | None = None,
    ) -> None:
        """Set the binder up.

        `stamps` says whether allocations carry their time, which they do with binding conditions.
        """
        self._client = client
        self._inventory = inventory
        self._wall = wall
        self._stamps = stamps
        self._measures = Measures(registry or Registry())
        self._change = asyncio.Event()
        # Pods that share a claim take turns, or most of their updates would conflict.
        self._locks: weakref.WeakValueDictionary[str, asyncio.Lock] = weakref.WeakValueDictionary()

    def changed(self) -> None:
        self._change.set()
        self._change = asyncio.Event()

    def reserve(self, pod: k8s.Pod, demand: Demand, offer: Offer, node: str) -> Reservation:
        """Take the devices in the inventory, so that the next pod cannot get them."""
        reservation = Reservation(pod)
        for claim in demand.claims:
            if device_claims.allocation(claim) is None:
                claim = self._allocated(claim, offer, node)
                reservation.assumed.append(claim)
            reservation.claims.append(claim)
        if offer.extended is not None:
            claim = self._allocated(offer.extended.claim, offer, node)
            reservation.generated = {**claim, "metadata": {**claim["metadata"], "uid": _new_id()}}
            reservation.mappings = offer.extended.mappings
            reservation.assumed.append(reservation.generated)
        for claim in reservation.assumed:
            self._inventory.assume(claim)
        return reservation

    def _allocated(self, claim: k8s.ResourceClaim, offer: Offer, node: str) -> k8s.ResourceClaim:
        picks = [pick for pick in offer.picks if pick.option.claim is claim]
        result = allocation.compute(claim, picks, node, _new_id, self._inventory.release.minor)
        if self._stamps:
            result["allocationTimestamp"] = timestamps.format_time(self._wall())
        return device_claims.with_status(claim, allocation=result)

    async def bind(self, reservation: Reservation, timeout_s: float) -> None:
        """Write the claims, and wait until their devices are ready. Raises SchedulingError."""
        try:
            if reservation.generated is not None:
                await self._create(reservation, reservation.generated)
            for claim in reservation.claims:
                async with self._locks.setdefault(meta.uid(claim), asyncio.Lock()):
                    written = await self._write(reservation, claim)
                    await self._wait_seen(written)
            self._forget(reservation)
            await self._wait_ready(reservation, timeout_s)
        except (*FAILURES, SchedulingError) as error:
            raise SchedulingError(f'running PreBind plugin "DynamicResources": {error}') from error

    async def _create(self, reservation: Reservation, planned: k8s.ResourceClaim) -> None:
        pod = reservation.pod
        metadata = planned["metadata"].copy()
        del metadata["uid"]
        body: k8s.ResourceClaim = {"metadata": metadata, "spec": planned["spec"]}
        try:
            created = await self._client.create(_CLAIMS, meta.namespace(pod), body)
        except FAILURES as error:
            self._measures.created("failure")
            raise SchedulingError(f"create claim for extended resources {meta.key(pod)}: {error}") from error
        self._measures.created("success")
        claim = reservation.generated = created | {"status": planned["status"]}
        self._inventory.assume(claim)
        self._inventory.forget(planned)
        reservation.assumed.append(claim)
        reservation.claims.append(claim)
        extended = {"resourceClaimName": meta.name(claim), "requestMappings": reservation.mappings}
        patch = {"metadata": {"uid": meta.uid(pod)}, "status": {"extendedResourceClaimStatus": extended}}
        await self._client.patch(resources.PODS, meta.namespace(pod), meta.name(pod), patch, PatchType.MERGE, "status")
        await self._wait(
            lambda: meta.key(claim) in self._inventory.claims, CACHE_TIMEOUT_S, "claim is not in the cache"
        )

    async def _write(self, reservation: Reservation, wanted: k8s.ResourceClaim) -> k8s.ResourceClaim:
        claim = self._inventory.claims.get(meta.key(wanted))
        for _ in range(CONFLICTS_MAX):
            if claim is None or meta.uid(claim) != meta.uid(wanted) or meta.is_being_deleted(claim):
                raise SchedulingError(f"claim {meta.key(wanted)} got deleted in the meantime")
            try:
                return await self._write_once(reservation, wanted, claim)
            except status.ApiError as error:
                if not status.is_conflict(error):
                    raise SchedulingError(f"add reservation to claim {meta.key(claim)}: {error}") from error
            claim = await self._client.get(_CLAIMS, meta.namespace(wanted), meta.name(wanted))
        raise SchedulingError(f"add reservation to claim {meta.key(wanted)}: others keep changing it")

    async def _write_once(
        self, reservation: Reservation, wanted: k8s.ResourceClaim, claim: k8s.ResourceClaim
    ) -> k8s.ResourceClaim:
        allocated = device_claims.allocation(wanted)
        if wanted in reservation.assumed:
            if device_claims.allocation(claim) is not None:
                raise SchedulingError(f"claim {meta.key(claim)} got allocated elsewhere in the meantime")
            if device_claims.FINALIZER not in meta.finalizers(claim):
                claim = await self._client.update(_CLAIMS, device_claims.with_finalizer(claim, True))
            claim = device_claims.with_status(claim, allocation=allocated)
        elif device_claims.allocation(claim) != allocated:
            raise SchedulingError(f"claim {meta.key(claim)} got deallocated elsewhere in the meantime")
        elif device_claims.is_reserved_for(claim, reservation.pod):
            return claim
        return await self._client.update(_CLAIMS, device_claims.reserved_for(claim, reservation.pod), "status")

    async def _wait_seen(self, written: k8s.ResourceClaim) -> None:
        """Wait until the cache shows the written claim. Its devices stay assumed until then."""

        def is_seen() -> bool:
            cached = self._inventory.claims.get(meta.key(written))
            return cached is None or int(meta.resource_version(cached)) >= int(meta.resource_version(written))

        await self._wait(is_seen, CACHE_TIMEOUT_S, f"the cache does not show claim {meta.key(written)}")

    async def _wait_ready(self, reservation: Reservation, timeout_s: float) -> None:
        def is_ready(claim: k8s.ResourceClaim) -> bool:
            cached = self._inventory.claims.get(meta.key(claim))
            if cached is None or not device_claims.is_reserved_for(cached, reservation.pod):
                raise SchedulingError(f"claim {meta.key(claim)} got deallocated elsewhere in the meantime")
            return allocation.is_ready_for_binding(cached)

        began = self._wall()
        outcome = "error"
        try:
            await self._wait(lambda: all(map(is_ready, reservation.claims)), timeout_s, "device binding timeout")
            outcome = "success"
        except allocation.BindingFailed:
            outcome = "failure"
            raise
        except _TimedOut:
            outcome = "timeout"
            raise
        finally:
            if reservation.has_binding_conditions():
                self._measures.waited(reservation.pod, reservation.claims, outcome, self._wall() - began)

    async def _wait(self, is_done: Callable[[], bool], timeout_s: float, failure: str) -> None:
        try:
            async with asyncio.timeout(timeout_s):
                while not is_done():
                    await self._change.wait()
        except TimeoutError:
            raise _TimedOut(failure) from None

    def _forget(self, reservation: Reservation) -> None:
        while reservation.assumed:
            self._inventory.forget(reservation.assumed.pop())

    async def unreserve(self, reservation: Reservation) -> None:
        """Unreserve the claims of a pod that was not bound. They keep their allocation until they are in the way."""
        removal = {"$patch": "delete", "uid": meta.uid(reservation.pod)}
        for claim in reservation.claims:
            patch = {"metadata": {"uid": meta.uid(claim)}, "status": {"reservedFor": [removal]}}
            with _logged("unreserve", claim):
                written = await self._client.patch(
                    _CLAIMS, meta.namespace(claim), meta.name(claim), patch, PatchType.STRATEGIC, "status"
                )
                # A write that seemed to fail may have allocated the claim after all.
                await self._wait_seen(written)
                if claim is reservation.generated:
                    await self.delete(written)
        self._forget(reservation)

    async def deallocate(self, claim: k8s.ResourceClaim) -> None:
        with _logged("Status after running PostFilter plugins for pod", claim):
            await self._client.update(_CLAIMS, device_claims.deallocated(claim), "status")

    async def delete(self, claim: k8s.ResourceClaim) -> None:
        with _logged("delete", claim):
            await self._client.update(_CLAIMS, device_claims.with_finalizer(claim, False))
            await self._client.delete(_CLAIMS, meta.namespace(claim), meta.name(claim), uid=meta.uid(claim))


@contextlib.contextmanager
def _logged(message: str, claim: k8s.ResourceClaim) -> Iterator[None]:
    """Log a failure with upstream's message. The pod's next attempt, or the claim controller, repeats the work."""
    try:
        yield
    except (*FAILURES, SchedulingError) as error:
        log.error(message, err=error, resourceclaim=meta.key(claim))


def _new_id() -> str:
    return str(uuid.uuid4())
