"""Reads what matters to a new cluster about this computer's own network."""

import contextlib
import ipaddress
import sys
from pathlib import Path

from kubette.stdx.ip_family import Network

_PREFIX_MIN = 8  # A wider route, such as a VPN's 0.0.0.0/1, is a default route and names no neighbours.
_IPV6_SETTINGS = Path("/proc/sys/net/ipv6")


def routed_networks(except_device: str = "") -> list[Network]:
    """Return the networks to which this computer has a route of their own."""
    found: list[Network] = []
    for row in _rows("route")[1:]:
        if row[0] != except_device:
            address = int(row[1], 16).to_bytes(4, sys.byteorder)
            found.append(ipaddress.IPv4Network((address, int(row[7], 16).bit_count()), strict=False))
    rows = [row for row in _rows("ipv6_route") if row[-1] != except_device]
    found += [ipaddress.IPv6Network((int(row[0], 16), int(row[1], 16)), strict=False) for row in rows]
    return [network for network in found if network.prefixlen >= _PREFIX_MIN]


def _rows(table: str) -> list[list[str]]:
    with contextlib.suppress(OSError):
        return [line.split() for line in Path("/proc/thread-self/net", table).read_text().splitlines()]
    return []


def ipv6_refusal() -> str:
    """Return why machines cannot have IPv6. The sysctl disable_ipv6 is no cause, because each namespace has its own."""
    if _IPV6_SETTINGS.exists():
        return ""
    return "this computer's kernel has IPv6 turned off; remove ipv6.disable=1 from its command line, or load ipv6"
