"""Allocates addresses and ports before a Service is validated and stored, and releases unused ones afterwards.

`bootstrap/service_repair.py` repairs what a crash of a server or of etcd leaves half done.
"""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from kubette.apimachinery import k8s, meta, status
from kubette.component_base import logs
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.allocators import families, needs
from kubette.kube_apiserver.allocators.addresses import Addresses
from kubette.kube_apiserver.allocators.needs import Holdings
from kubette.kube_apiserver.allocators.node_ports import NodePorts
from kubette.stdx.tasks import Scope, shielded

log = logs.logger(__name__)

T = TypeVar("T")


class Reservation:
    """The allocations of one write, which starts again if another write has changed the Service meanwhile."""

    def __init__(self, addresses: Addresses, ports: NodePorts) -> None:
        self._addresses = addresses
        self._ports = ports
        self._taken = Holdings()
        self._given_up = Holdings()

    async def fill_in(self, obj: k8s.Service, old: k8s.Service | None) -> None:
        """Take what `obj` names and `old` does not hold, and choose what it lacks. Raises Invalid."""
        if old is not None:
            needs.keep_allocated(obj, old)
        if obj["spec"].get("type") == "ExternalName":
            return  # Its strategy drops the fields of an earlier type, and refuses new ones.
        needs.drop_unneeded(obj)
        errors = families.settle(obj, old, self._addresses.ranges.families)
        if not errors and old is None and needs.node_ports(obj):
            errors = needs.node_ports_named_twice(obj)
        if errors:
            raise status.invalid("Service", meta.name(obj), errors)
        await self._fill_in_addresses(obj, needs.addresses(old))
        await self._fill_in_ports(obj, needs.node_ports(old))

    async def _fill_in_addresses(self, obj: k8s.Service, held: list[str]) -> None:
        for address in needs.addresses(obj):
            if address not in held and await self._addresses.take(obj, address):
                self._taken.addresses.add(address)
        for family in needs.families_without_address(obj):
            self._taken.addresses.add(address := await self._addresses.choose(obj, family))
            addresses = [*(obj["spec"].get("clusterIPs") or ()), address]
            obj["spec"] |= {"clusterIP": addresses[0], "clusterIPs": addresses}

    async def _fill_in_ports(self, obj: k8s.Service, held: list[int]) -> None:
        asked = [port for port in needs.node_ports(obj) if port not in held]
        needs.share_node_ports(obj)
        wanting = needs.missing_node_ports(obj)
        wants_health_check = needs.wants_health_check(obj)
        if asked or wanting or wants_health_check:
            chosen = await self._ports.take(obj, asked, len(wanting) + wants_health_check)
            self._taken.ports.update(asked, chosen)
            if wants_health_check:
                obj["spec"]["healthCheckNodePort"] = chosen.pop()
            for port, number in zip(wanting, chosen, strict=True):
                port["nodePort"] = number
            needs.share_node_ports(obj)

    def replaces(self, held: Holdings, by: k8s.Service | None) -> None:
        """Note what the write gives up. `by` is the Service that will be stored, or None for a deletion."""
        self._given_up = (held | self._taken) - needs.holdings(by)

    async def undo(self) -> None:
        taken = self._taken
        self._taken = Holdings()
        await self._release(taken)

    async def commit(self) -> None:
        await self._release(self._given_up)

    async def _release(self, holdings: Holdings) -> None:
        """Release addresses and ports. A failure is only logged, since the client gets the result of the write."""
        try:
            for address in holdings.addresses:
                await self._addresses.release(address)
            if holdings.ports:
                await self._ports.release(holdings.ports)
        except (EtcdError, status.ApiError) as error:
            log.error(
                "Failed to release what a service held",
                err=error,
                addresses=sorted(holdings.addresses),
                ports=sorted(holdings.ports),
            )


class ServiceAllocators:
    def __init__(self, addresses: Addresses, ports: NodePorts) -> None:
        self.addresses = addresses
        self.ports = ports
        self._writes = Scope(report=lambda _: None)  # A failure goes only to the client, if it is still waiting.

    async def write(self, work: Callable[[Reservation], Awaitable[T]], dry_run: bool) -> T:
        """Run the write even if its client disconnects, because a cancelled etcd call has an unknown outcome."""
        done: T = await shielded(self._writes.start(self._write(work, dry_run), "service-write"))
        return done

    async def _write(self, work: Callable[[Reservation], Awaitable[T]], dry_run: bool) -> T:
        reservation = Reservation(self.addresses, self.ports)
        try:
            done = await work(reservation)
        except Exception:
            await reservation.undo()
            raise
        await (reservation.undo() if dry_run else reservation.commit())
        return done

    async def close(self) -> None:
        await self._writes.cancel()
