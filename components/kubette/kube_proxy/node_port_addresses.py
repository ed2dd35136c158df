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


def problem(wanted: Sequence[str]) -> str:
    """Return what is wrong with the setting, or ""."""
    for index, each in enumerate(wanted):
        invalid = f'KubeProxyConfiguration.NodePortAddresses[{index}]: Invalid value: "{each}"'
        if each == PRIMARY and len(wanted) > 1:
            return f"{invalid}: can't use both 'primary' and CIDRs"
        if each != PRIMARY and not addresses.cidr(each):
            return f"{invalid}: must be a valid CIDR"
    return ""


def choose(wanted: Sequence[str], node: k8s.Node, of_machine: Iterable[str], family: Family = IPV4) -> tuple[str, ...]:
    """Return `EVERY`, or the addresses that the setting selects, which may be none."""
    if PRIMARY in wanted:
        known = get_in(node, "status", "addresses") or ()
        return tuple(
            a["address"]
            for kind in ("InternalIP", "ExternalIP")
            for a in known
            if a["type"] == kind and ip_family.of(a["address"]) == family
        )[:1]
    networks = [ipaddress.ip_network(addresses.cidr(each)) for each in family.among(wanted)]
    if not networks or any(network.prefixlen == 0 for network in networks):
        return EVERY
    chosen = set()
    for address in of_machine:
        if any(ipaddress.ip_address(address) in network for network in networks):
            chosen.add(address)
    return tuple(sorted(chosen))
