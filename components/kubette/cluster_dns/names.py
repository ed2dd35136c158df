"""Pure: domain names as this server compares them: in lower case and without the final dot. The root is ""."""

import ipaddress
from collections.abc import Iterable

from kubette.stdx import go_addresses

REVERSE_ZONES = ("in-addr.arpa", "ip6.arpa")


def normalize(name: str) -> str:
    return name.lower().rstrip(".")


def is_within(name: str, zone: str) -> bool:
    return not zone or name == zone or name.endswith(f".{zone}")


def closest_zone(name: str, zones: Iterable[str]) -> str | None:
    """Return the longest of the zones that contains the name."""
    return max((zone for zone in zones if is_within(name, zone)), key=len, default=None)


def is_reverse(name: str) -> bool:
    return closest_zone(name, REVERSE_ZONES) is not None


def zones_of(words: Iterable[str]) -> tuple[str, ...]:
    """Return the zones that the words of a Corefile name. A CIDR stands for its reverse zones. Raises ValueError."""
    zones = []
    for word in words:
        if "/" not in word:
            zones.append(normalize(word))
            continue
        _, network = go_addresses.parse_cidr(word)
        bits_per_label = 8 if network.version == 4 else 4
        for subnet in network.subnets(prefixlen_diff=-network.prefixlen % bits_per_label):
            host_labels = (subnet.max_prefixlen - subnet.prefixlen) // bits_per_label
            zones.append(subnet.network_address.reverse_pointer.split(".", host_labels)[-1])
    return tuple(zones)


def canonical_address(text: str) -> str | None:
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        return None


def address_of(name: str) -> str | None:
    """Return the address that a name in a reverse zone stands for, or None if it is not a complete address."""
    labels = name.split(".")[-3::-1]
    if name.endswith(".in-addr.arpa"):
        return canonical_address(".".join(labels))
    if name.endswith(".ip6.arpa") and len(labels) == 32:
        groups = ["".join(labels[start : start + 4]) for start in range(0, 32, 4)]
        return canonical_address(":".join(groups))
    return None
