"""Allocates addresses and node ports, which are unique in the cluster, when a Service is written.

Other kinds pass through.
"""

from collections.abc import Awaitable, Callable
from typing import cast

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.allocators import needs
from kubette.kube_apiserver.allocators.services import Reservation
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.storage.store import Remove, Update


def around(call: Call, write: Callable[[], Awaitable[Record]], dry_run: bool) -> Awaitable[Record]:
    """Run `write`, which prepares and stores an object, with a reservation if the object is a Service."""
    stored = call.resource.stored
    allocators = call.core.allocators
    if allocators is None or (stored.group, stored.resource) != ("", "services"):
        return write()

    def reserved(reservation: Reservation) -> Awaitable[Record]:
        call.reservation = reservation
        return write()

    return allocators.write(reserved, dry_run)


def _service(obj: Object) -> k8s.Service:
    return cast(k8s.Service, obj)  # Only the write of a Service has a reservation.


async def fill_in(call: Call, obj: Object, old: Object | None) -> None:
    """Allocate the addresses and ports of `obj` in place, before it is validated."""
    if call.reservation is not None:
        await call.reservation.fill_in(_service(obj), None if old is None else _service(old))


def accounted(reservation: Reservation, change: Update) -> Update:
    """Wrap an update function so that only the allocations of its last attempt are kept."""

    async def changed(old: Object) -> Object | Remove:
        await reservation.undo()
        held = needs.holdings(_service(old) or None)
        new = await change(old)
        reservation.replaces(held, None if isinstance(new, Remove) else _service(new))
        return new

    return changed
