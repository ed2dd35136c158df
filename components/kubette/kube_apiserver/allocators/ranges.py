"""The ranges that Service addresses are taken from, as in upstream's MetaAllocator (KEP-1880).

The ServiceCIDR objects decide. --service-cluster-ip-range only says what the default ServiceCIDR is created with, so
its range counts only while that object is missing: in a server's first moments, and in releases without the kind.
"""

import ipaddress

from kubette.apimachinery import k8s, meta
from kubette.kube_apiserver.allocators.needs import Network
from kubette.kube_apiserver.lister import Lister
from kubette.stdx import ip_family

GROUP = "networking.k8s.io"
RESOURCE = "servicecidrs"
DEFAULT_NAME = "kubernetes"


class ServiceRanges:
    def __init__(self, first: Network | str, lister: Lister | None, second: Network | None = None) -> None:
        self.first: Network = ipaddress.ip_network(first)  # The flag's range.
        self._of_flag = [self.first, second] if second else [self.first]
        self.families = [family_of(network) for network in self._of_flag]
        self._lister = lister

    async def usable(self) -> list[Network]:
        """Return the ranges that give addresses, in the order of their use: the default one, and then by age."""
        stored = await self._stored()
        ready = sorted(filter(_is_usable, stored), key=_rank)
        networks = self._stand_in(stored) + _networks(ready)
        return list(dict.fromkeys(network for network in networks if family_of(network) in self.families))

    async def known(self) -> list[Network]:
        """Return all ranges, including those that give no more addresses."""
        stored = await self._stored()
        return self._stand_in(stored) + _networks(stored)

    async def describe_mismatch(self, address: str) -> str:
        """Say that no usable range holds the address. Upstream's words changed when it got ServiceCIDRs."""
        if await self._stored():
            return "the provided network does not match the current range"
        valid = ip_family.of(address).first(map(str, self._of_flag))
        return f"the provided IP ({address}) is not in the valid range. The range of valid IPs is {valid}"

    async def _stored(self) -> list[k8s.ServiceCIDR]:
        return await self._lister.list(GROUP, RESOURCE) if self._lister is not None else []

    def _stand_in(self, stored: list[k8s.ServiceCIDR]) -> list[Network]:
        return [] if any(meta.name(one) == DEFAULT_NAME for one in stored) else self._of_flag


def family_of(network: Network) -> str:
    return f"IPv{network.version}"


def _is_usable(service_cidr: k8s.ServiceCIDR) -> bool:
    """Return whether a range is usable. It needs no Ready condition, as the controller manager may not be running."""
    ready = meta.condition(service_cidr, "Ready")
    return not meta.is_being_deleted(service_cidr) and (ready is None or ready.get("status") == "True")


def _rank(service_cidr: k8s.ServiceCIDR) -> tuple[bool, str, str]:
    name = meta.name(service_cidr)
    return name != DEFAULT_NAME, meta.creation_timestamp(service_cidr), name


def _networks(service_cidrs: list[k8s.ServiceCIDR]) -> list[Network]:
    return [ipaddress.ip_network(cidr) for one in service_cidrs for cidr in one["spec"]["cidrs"]]
