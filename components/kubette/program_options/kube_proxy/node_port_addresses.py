"""Pure: on which of the machine's addresses node ports answer (`nodePortAddresses`)."""

import ipaddress
from collections.abc import Iterable, Sequence

from kubette.apimachinery import k8s
from kubette.component_base.cli import addresses
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.mappings import get_in

EVERY = ("0.0.0.0",)
PRIMARY = "primary"
_RANGES_OF_KEYWORDS = {"localhost": ("127.0.0.0/8", "::1/128"), "all": ("0.0.0.0/0", "::/0")}
KEYWORDS = (PRIMARY, *_RANGES_OF_KEYWORDS)


def of_node(node: k8s.Node) -> list[str]:
    """Return the node's first address of each family. Internal addresses come before external ones."""
    known = get_in(node, "status", "addresses") or ()
    firsts: dict[Family, str] = {}
    for kind in ("InternalIP", "ExternalIP"):
        for entry in known:
            if entry["type"] == kind and addresses.ip(entry["address"]):
                firsts.setdefault(ip_family.of(entry["address"]), entry["address"])
    return list(firsts.values())


def choose(wanted: Sequence[str], node: k8s.Node, of_machine: Iterable[str], family: Family = IPV4) -> tuple[str, ...]:
    """Return `EVERY`, or the addresses that the setting selects, which may be none."""
    networks = _networks(wanted, family)
    if any(network.prefixlen == 0 for network in networks) or not (networks or PRIMARY in wanted):
        return EVERY
    chosen = set(family.among(of_node(node))) if PRIMARY in wanted else set()
    for address in of_machine:
        if any(ipaddress.ip_address(address) in network for network in networks):
            chosen.add(address)
    return tuple(sorted(chosen))


def names_loopback(wanted: Sequence[str]) -> bool:
    """Return whether the setting asks for 127.0.0.1 other than by asking for every address."""
    loopback = ipaddress.ip_address(IPV4.loopback)
    return any(network.prefixlen > 0 and loopback in network for network in _networks(wanted, IPV4))


def _networks(wanted: Sequence[str], family: Family) -> list[ipaddress.IPv4Network | ipaddress.IPv6Network]:
    ranges: list[str] = []
    for each in wanted:
        if each != PRIMARY:
            ranges += _RANGES_OF_KEYWORDS.get(each, (each,))
    return [ipaddress.ip_network(addresses.cidr(each)) for each in family.among(ranges)]
