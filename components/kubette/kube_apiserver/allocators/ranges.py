"""The ranges that Service addresses are taken from: the one of the flag, and those that administrators add as
ServiceCIDRs (KEP-1880).
"""

import ipaddress
from typing import Any

from kubette.apimachinery import meta
from kubette.kube_apiserver.allocators.needs import Network
from kubette.kube_apiserver.lister import Lister


class ServiceRanges:
    def __init__(self, first: str, lister: Lister | None = None) -> None:
        self.first: Network = ipaddress.ip_network(first)
        self._lister = lister

    async def all(self) -> list[Network]:
        """In the order in which they are used: that of the flag, then by age."""
        usable = [
            one
            for one in await self._added()
            if meta.is_condition_true(one, "Ready") and not meta.is_being_deleted(one)
        ]
        networks = [ipaddress.ip_network(cidr) for one in sorted(usable, key=_age) for cidr in one["spec"]["cidrs"]]
        return list(
            dict.fromkeys([self.first, *(network for network in networks if network.version == self.first.version)])
        )

    async def known(self) -> list[Network]:
        """Also those that give no more addresses."""
        return [
            self.first,
            *(ipaddress.ip_network(cidr) for one in await self._added() for cidr in one["spec"]["cidrs"]),
        ]

    async def _added(self) -> list[dict[str, Any]]:
        return await self._lister.list("networking.k8s.io", "servicecidrs") if self._lister is not None else []


def _age(one: dict[str, Any]) -> tuple[str, str]:
    return meta.creation_timestamp(one), meta.name(one)
