"""Pure: the addresses of LoadBalancer Services.

They are loopback addresses, because those are the only ones on which an ordinary user can listen without changing the
host. In machines and pods a route takes this range out of the loopback, so that kube-proxy sees its traffic.
"""

import ipaddress

NETWORK = ipaddress.IPv4Network("127.56.0.0/16")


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
