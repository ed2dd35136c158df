"""The ranges that Service addresses are taken from: the one of the flag, and those that administrators add as ServiceCIDRs (KEP-1880)."""

import ipaddress
from typing import Any

from kubette.apimachinery import meta
from kubette.kube_apiserver.lister import Lister

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class ServiceRanges:
    def __init__(self, first: str, lister: Lister | None = None) -> None:
        self.first: Network = ipaddress.ip_network(first)
        self._lister = lister

    async def all(self) -> list[Network]:
        """In the order in which they are used: that of the flag, then by age."""
        added = await self._lister.list("networking.k8s.io", "servicecidrs") if self._lister is not None else []
        usable = [one for one in added if meta.is_condition_true(one, "Ready") and not meta.is_being_deleted(one)]
        networks = [ipaddress.ip_network(cidr) for one in sorted(usable, key=_age) for cidr in one["spec"]["cidrs"]]
        return list(dict.fromkeys([self.first, *(network for network in networks if network.version == self.first.version)]))


def _age(one: dict[str, Any]) -> tuple[str, str]:
    return meta.creation_timestamp(one), meta.name(one)
