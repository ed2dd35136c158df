"""Chooses a cluster's networks, and checks that they and its host ports do not collide."""

import ipaddress
import itertools
from collections.abc import Mapping, Sequence

from kubette.apimachinery import names
from kubette.cluster.errors import ConfigError
from kubette.machines import spec
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, IPV6, Family

FAMILIES = {"ipv4": [IPV4], "ipv6": [IPV6], "dual": [IPV4, IPV6]}
# The IPv6 defaults are kind's.
POD_NETWORKS = {IPV4: spec.POD_NETWORK, IPV6: "fd00:10:244::/56"}
SERVICE_NETWORKS = {IPV4: spec.SERVICE_NETWORK, IPV6: "fd00:10:96::/112"}
# Kubernetes refuses larger ranges.
_IPV6_PREFIX_MIN = {"the pod network": 48, "the service network": 108}
_PREFIXES = {4: (8, 28), 6: (16, 124)}


def parse_network(text: str) -> str:
    """Return a network, or one of each family, in the canonical form. Raises ValueError."""
    try:
        networks = [ipaddress.ip_network(part.strip(), strict=False) for part in text.split(",")]
    except ValueError:
        raise ValueError("must be a network such as 10.32.0.0/16") from None
    if len({network.version for network in networks}) < len(networks):
        raise ValueError("must have at most one network of each address family")
    for network in networks:
        least, most = _PREFIXES[network.version]
        is_special = network.is_loopback or network.is_multicast or (network.version == 6 and network.is_link_local)
        if is_special or not least <= network.prefixlen <= most:
            raise ValueError(f"must be a unicast network between /{least} and /{most}")
    return ",".join(map(str, networks))


def completed(text: str, family: str, defaults: Mapping[Family, str]) -> str:
    """Return a setting with one network for each of the cluster's families. Raises ValueError."""
    wanted = FAMILIES[family]
    given = [] if text == defaults[IPV4] else ip_family.listed(parse_network(text))
    for network in given:
        if ip_family.of(network) not in wanted:
            raise ValueError(f"{network} is {ip_family.of(network).name}, but the cluster's IP family is {family}")
    if len(given) == len(wanted):
        return ",".join(given)
    return ",".join(each.first(given) or defaults[each] for each in wanted)


def family_name(cluster: spec.Cluster) -> str:
    return "dual" if len(cluster.families) > 1 else cluster.families[0].name.lower()


def machine_network(cluster: spec.Cluster, given: str = "", taken: Sequence[ip_family.Network] = ()) -> str:
    """Return the machines' networks. One that is not given avoids the cluster's other networks and those `taken`."""
    texts = ip_family.listed(given)
    if IPV6.among(texts) and IPV6 not in cluster.families:
        raise ConfigError(f"the machines' network {IPV6.first(texts)} is IPv6, but the cluster's IP family is ipv4")
    own = [ipaddress.ip_network(text) for text in ip_family.listed(f"{cluster.pod_network},{cluster.service_network}")]
    families = dict.fromkeys([*cluster.families, IPV4])
    # A VPN may route all private addresses, and then some of them have to be hidden.
    return ",".join(family.first(texts) or _free(family, [*own, *taken]) or _free(family, own) for family in families)


def _free(family: Family, taken: Sequence[ip_family.Network]) -> str:
    if family == IPV4:
        patterns = ("192.168.{}.0/24", "172.29.{}.0/24", "10.56.{}.0/24")
    else:
        patterns = ("fd00:{}::/64", "fd56:{}::/64", "fc00:{}::/64")
    # Every fourth /24 can be widened for a large cluster.
    for pattern, number in itertools.product(patterns, range(56, 256, 4)):
        candidate = ipaddress.ip_network(pattern.format(number))
        if not any(candidate.overlaps(other) for other in taken):
            return str(candidate)
    return ""


def parse_domain(text: str) -> str:
    """Return the text if it is a DNS domain. Raises ValueError."""
    if problems := names.dns1123_subdomain(text.removesuffix(".")):
        raise ValueError(problems[0])
    return text


def check(cluster: spec.Cluster) -> None:
    """Raise ConfigError if two networks overlap, or if a host port is mapped twice."""
    networks = []
    for name, setting in (("the pod network", cluster.pod_network), ("the service network", cluster.service_network)):
        networks += [(name, ipaddress.ip_network(text)) for text in ip_family.listed(setting)]
    for name, network in networks:
        if network.version == 6 and network.prefixlen < _IPV6_PREFIX_MIN[name]:
            raise ConfigError(f"{name} {network} is too large: the most is a /{_IPV6_PREFIX_MIN[name]}")
    if cluster.network.is_link_local or cluster.network.network_address.packed[0] == 0:
        raise ConfigError(f"the machines' network {cluster.network} cannot be routed")
    last = max(cluster.machines, key=lambda machine: machine.index)
    for network, address in zip(cluster.networks, last.addresses, strict=True):
        networks.append(("the machines' network", network))
        if ipaddress.ip_address(address) + 1 not in network:
            raise ConfigError(f"the machines' network {network} has no address for {last.name}")
    for (one, first), (other, second) in itertools.combinations(networks, 2):
        if first.overlaps(second):
            raise ConfigError(f"{one} {first} overlaps {other} {second}")
    addresses_of_port: dict[tuple[str, Family], set[str]] = {}
    for port in cluster.all_ports:
        name = f"{port.host_port}/{port.protocol}"
        family = ip_family.of(port.address)
        taken = addresses_of_port.setdefault((name, family), set())
        if taken and (port.address in taken or family.any_address in (port.address, *taken)):
            raise ConfigError(f"host port {name} is mapped twice")
        taken.add(port.address)
