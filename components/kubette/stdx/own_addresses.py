"""Says which address families this network namespace has, and on which of them a server listens."""

import socket
from pathlib import Path

from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, IPV6, Family

_GLOBAL_SCOPE = "00"
# These addresses are reserved for documentation, so only a default route leads to them.
_FAR_AWAY = {IPV4: "192.0.2.1", IPV6: "2001:db8::1"}


def has_ipv6() -> bool:
    """Return whether an interface has an IPv6 address that is neither loopback nor link-local."""
    try:
        lines = Path("/proc/thread-self/net/if_inet6").read_text().splitlines()
    except OSError:
        return False
    return any(line.split()[3] == _GLOBAL_SCOPE for line in lines)


def families() -> tuple[Family, ...]:
    return ip_family.BOTH if has_ipv6() else (IPV4,)


def of_default_route(family: Family) -> str:
    """Return the source address of a family's default route. No packet is sent. Raises OSError."""
    with socket.socket(family.number, socket.SOCK_DGRAM) as probe:
        probe.connect((_FAR_AWAY[family], 9))
        return str(probe.getsockname()[0])


def listen_hosts(host: str) -> list[str]:
    """Return the addresses that a server for `host` binds. As in Go, either wildcard stands for both families.

    Each family gets a socket of its own, so that an IPv4 client never appears as ::ffff:10.0.0.1.
    """
    if host not in ("", IPV4.any_address, IPV6.any_address):
        return [host]
    if host == IPV6.any_address or has_ipv6():
        return [IPV4.any_address, IPV6.any_address]
    return [IPV4.any_address]


def datagram_socket(address: str, port: int, is_shared: bool = False) -> socket.socket:
    """Return a bound UDP socket that leaves the other family's port free. Raises OSError."""
    made = socket.socket(ip_family.of(address).number, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        if made.family == IPV6.number:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, is_shared)
        made.bind((address, port))
    except OSError:
        made.close()
        raise
    return made
