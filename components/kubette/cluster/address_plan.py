"""Checks that a cluster's networks and host ports do not collide."""

import ipaddress
import itertools

from kubette.apimachinery import names
from kubette.cluster.errors import ConfigError
from kubette.machines import spec

ANY_ADDRESS = "0.0.0.0"


def parse_network(text: str) -> str:
    """Return an IPv4 network in its canonical form. Raises ValueError."""
    if ":" in text:
        raise ValueError("kubette's clusters have IPv4 only")
    try:
        network = ipaddress.IPv4Network(text, strict=False)
    except ValueError:
        raise ValueError("must be a network such as 10.32.0.0/16") from None
    if not 8 <= network.prefixlen <= 28 or network.is_loopback or network.is_multicast:
        raise ValueError("must be a unicast network between /8 and /28")
    return str(network)


def parse_domain(text: str) -> str:
    """Return the text if it is a DNS domain. Raises ValueError."""
    if problems := names.dns1123_subdomain(text.removesuffix(".")):
        raise ValueError(problems[0])
    return text


def check(cluster: spec.Cluster) -> None:
    """Raise ConfigError if two networks overlap, or if a host port is mapped twice."""
    networks = {
        "the pod network": ipaddress.ip_network(cluster.pod_network),
        "the service network": ipaddress.ip_network(cluster.service_network),
        "the machines' network": cluster.network,
    }
    for (one, first), (other, second) in itertools.combinations(networks.items(), 2):
        if first.overlaps(second):
            raise ConfigError(f"{one} {first} overlaps {other} {second}")
    ports = [*cluster.ports, *itertools.chain.from_iterable(machine.ports for machine in cluster.machines)]
    addresses_of_port: dict[str, set[str]] = {}
    for port in ports:
        name = f"{port.host_port}/{port.protocol}"
        taken = addresses_of_port.setdefault(name, set())
        if taken and (port.address in taken or ANY_ADDRESS in (port.address, *taken)):
            raise ConfigError(f"host port {name} is mapped twice")
        taken.add(port.address)
