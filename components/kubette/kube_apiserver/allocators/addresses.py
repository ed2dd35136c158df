"""Service addresses, shared by all API servers through etcd.

An address is taken by creating its IPAddress object (KEP-1880): two servers cannot both succeed.
"""

import contextlib
import ipaddress
import random
from collections.abc import Callable
from typing import cast

import orjson

from kubette.apimachinery import field_errors, k8s, meta, status
from kubette.etcd_api.key_ranges import prefix_end
from kubette.etcd_client.client import Client
from kubette.kube_apiserver.allocators.needs import MANAGED_BY, MANAGER, Network, offers
from kubette.kube_apiserver.allocators.ranges import ServiceRanges, family_of
from kubette.kube_apiserver.storage import record
from kubette.stdx import go_addresses


def static_band(size: int) -> int:
    """KEP-3070: how many addresses at the start of the range are chosen last, so that people may pick them."""
    return min(max(16, size // 16), 256)


def _refused(service: k8s.Service, address: str, why: str) -> status.ApiError:
    error = field_errors.invalid("spec.clusterIPs", [address], f"failed to allocate IP {address}: {why}")
    return status.invalid("Service", meta.name(service), [error])


class Addresses:
    def __init__(
        self,
        etcd: Client,
        prefix: str,
        ranges: ServiceRanges,
        now: Callable[[], str],
        new_uid: Callable[[], str],
        rng: random.Random,
    ) -> None:
        self._etcd = etcd
        self._now = now
        self._new_uid = new_uid
        self._rng = rng
        self._prefix = f"{prefix}/ipaddresses/".encode()
        self.ranges = ranges

    async def take(self, service: k8s.Service, address: str) -> bool:
        """Allocate the address or raise Invalid. Return False for a malformed one, which validation reports."""
        if go_addresses.ip_or_none(address) is None:
            return False
        wanted = ipaddress.ip_address(address)
        if not any(offers(network, wanted) for network in await self.ranges.usable()):
            raise _refused(service, address, await self.ranges.describe_mismatch(address))
        if not await self.claim(service, address):
            raise _refused(service, address, "provided IP is already allocated")
        return True

    async def choose(self, service: k8s.Service, family: str = "") -> str:
        used: set[str] = set()  # Most ranges are nearly empty, so this is read only after a collision.
        for network in await self.ranges.usable():
            if family_of(network) != (family or self.ranges.families[0]):
                continue
            if (address := await self._choose_from(network, used, service)) is not None:
                return address
        raise status.internal("failed to allocate a serviceIP: range is full")

    async def _choose_from(self, network: Network, used: set[str], service: k8s.Service) -> str | None:
        usable = network.num_addresses - 2  # neither the network's own address nor the last
        band = static_band(network.num_addresses)
        for first, last in ((band + 1, usable), (1, min(band, usable))):
            if first > last:
                continue
            start = self._rng.randint(first, last)
            for step in range(last - first + 1):
                address = str(network[first + (start - first + step) % (last - first + 1)])
                if address in used:
                    continue
                if await self.claim(service, address):
                    return address
                used |= await self._used()
        return None

    async def _used(self) -> set[str]:
        found = await self._etcd.range(self._prefix, prefix_end(self._prefix), keys_only=True)
        return {kv.key.removeprefix(self._prefix).decode() for kv in found.kvs}

    async def claim(self, service: k8s.KubeObject, address: str, in_place_of: int = 0) -> bool:
        """Create the IPAddress, or replace the one at the given revision. Return whether that succeeded."""
        parent = {"name": meta.name(service), "namespace": meta.namespace(service), "resource": "services"}
        labels = {
            "ipaddress.kubernetes.io/ip-family": f"IPv{ipaddress.ip_address(address).version}",
            MANAGED_BY: MANAGER,
        }
        body = {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "IPAddress",
            "metadata": {"name": address, "uid": self._new_uid(), "creationTimestamp": self._now(), "labels": labels},
            "spec": {"parentRef": parent},
        }
        answer = await self._etcd.put_if(self._prefix + address.encode(), orjson.dumps(body), in_place_of)
        return bool(answer.succeeded)

    async def release(self, address: str) -> None:
        await self._etcd.delete(self._prefix + address.encode())

    async def release_if(self, address: str, revision: int) -> bool:
        return bool((await self._etcd.delete_if(self._prefix + address.encode(), revision)).succeeded)

    async def stored(self) -> dict[str, k8s.IPAddress | None]:
        """Return every IPAddress with its resourceVersion, or None for an encrypted one.

        They are read directly from etcd, because not every release serves the kind.
        """
        found: dict[str, k8s.IPAddress | None] = {}
        for kv in (await self._etcd.range(self._prefix, prefix_end(self._prefix))).kvs:
            address = kv.key.removeprefix(self._prefix).decode()
            found[address] = None
            with contextlib.suppress(record.Unreadable):
                found[address] = one = cast(k8s.IPAddress, record.decode(kv.value))
                meta.metadata(one).update(name=address, resourceVersion=str(kv.mod_revision))
        return found
