"""Pure: the addresses of LoadBalancer Services.

They are loopback addresses, because those are the only ones on which an ordinary user can listen without changing the
host. In machines and pods a route takes this range out of the loopback, so that kube-proxy sees its traffic.
IPv6 has only one loopback address. So 127.56.1.2 has the twin fd00:127:56::1:2, which works only inside the cluster.
"""

import ipaddress

from kubette.stdx.ip_family import IPV4, Family

NETWORK = ipaddress.IPv4Network("127.56.0.0/16")
_IPV6_PREFIX = "fd00:127:56::"


def in_family(address: str, family: Family) -> str:
    """Return an address of the host's range, or its IPv6 twin."""
    *_, block, number = address.split(".")
    return address if family == IPV4 else str(ipaddress.ip_address(f"{_IPV6_PREFIX}{block}:{number}"))


def on_host(text: str) -> str:
    """Return the host's address for an IPv6 twin. Any other text stays as it is."""
    if not text.startswith(_IPV6_PREFIX):
        return text
    block, _, number = text.removeprefix(_IPV6_PREFIX).rpartition(":")
    return f"127.56.{block or 0}.{number}"


def block_of(api_port: int) -> ipaddress.IPv4Network:
    """Return a cluster's part of the range. Clusters that run at the same time have different API ports."""
    first = NETWORK.network_address + 256 * (api_port % 256)
    return ipaddress.IPv4Network((first, 24))


def contains(network: ipaddress.IPv4Network, text: str) -> bool:
    """Return whether `text` is an address that a Service can have in that network."""
    try:
        address = ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return address in network and address.packed[-1] not in (0, 255)
