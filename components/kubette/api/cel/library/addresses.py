"""Pure: `ip(…)` and `cidr(…)`."""

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network
from typing import ClassVar

from kubette.api.cel.library.overload import SCAN, Price, by_size, overload, scan, succeeds
from kubette.api.cel.values import NO_SUCH_OVERLOAD, EvaluationError
from kubette.stdx import go_addresses
from kubette.stdx.go_quoting import quoted

_NO_NETWORK = "network address parse error during conversion from string: "


@dataclass(frozen=True, slots=True)
class Ip:
    cel_type: ClassVar[str] = "net.IP"
    address: IPv4Address | IPv6Address


@dataclass(frozen=True, slots=True)
class Cidr:
    cel_type: ClassVar[str] = "net.CIDR"
    address: IPv4Address | IPv6Address
    bits: int

    @property
    def network(self) -> IPv4Network | IPv6Network:
        return ip_network((self.address, self.bits), strict=False)


def parse_address(text: str, complaint: str) -> IPv4Address | IPv6Address:
    try:
        return go_addresses.parse_addr(text)
    except ValueError as error:
        raise EvaluationError(f"{complaint}{error}") from None


def _ip(text: str) -> Ip:
    address = parse_address(text, f"IP Address {quoted(text)} parse error during conversion from string: ")
    if "%" in text:
        raise EvaluationError(f"IP address {quoted(text)} with zone value is not allowed")
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise EvaluationError(f"IPv4-mapped IPv6 address {quoted(text)} is not allowed")
    return Ip(address)


def _cidr(text: str) -> Cidr:
    try:
        address, bits = go_addresses.parse_prefix(text)
    except ValueError as error:
        raise EvaluationError(f"{_NO_NETWORK}{_NO_NETWORK}{error}") from None  # Upstream says it twice.
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise EvaluationError(f"{_NO_NETWORK}IPv4-mapped IPv6 address {quoted(text)} is not allowed")
    return Cidr(address, bits)


def _is_link_local_multicast(ip: Ip) -> bool:
    packed = ip.address.packed
    return packed[:3] == b"\xe0\0\0" if len(packed) == 4 else packed[0] == 0xFF and packed[1] & 0x0F == 2


def _is_global_unicast(ip: Ip) -> bool:
    address = ip.address
    return not (
        address.is_unspecified
        or address.is_loopback
        or address.is_multicast
        or address.is_link_local
        or address.packed == b"\xff" * 4
    )


def _contains_written_ip(cidr: Cidr, text: str) -> bool:
    try:
        return _ip(text).address in cidr.network
    except EvaluationError:
        raise EvaluationError(NO_SUCH_OVERLOAD) from None


def _contains_cidr(outer: Cidr, inner: Cidr) -> bool:
    return outer.bits <= inner.bits and inner.address in outer.network


def _containment(of_v4: int, of_v6: int) -> Price:
    return Price(
        lambda cidr, other: (
            (of_v4 if cidr.address.version == 4 else of_v6) + (scan(len(other)) if isinstance(other, str) else 0)
        ),
        lambda _, other: of_v6 + (0 if other.type.name.startswith("net.") else scan(other.size)),
    )


OVERLOADS = [
    overload("ip(string) net.IP", _ip, SCAN),
    overload("isIP(string) bool", succeeds(_ip), SCAN),
    overload(
        "ip.isCanonical(string) bool", lambda text: str(_ip(text).address) == text, by_size(lambda size: scan(size, 2))
    ),
    overload("string(net.IP) string", lambda ip: str(ip.address)),
    overload(".family(net.IP) int", lambda ip: ip.address.version),
    overload(".isUnspecified(net.IP) bool", lambda ip: ip.address.is_unspecified),
    overload(".isLoopback(net.IP) bool", lambda ip: ip.address.is_loopback),
    overload(".isLinkLocalUnicast(net.IP) bool", lambda ip: ip.address.is_link_local),
    overload(".isLinkLocalMulticast(net.IP) bool", _is_link_local_multicast),
    overload(".isGlobalUnicast(net.IP) bool", _is_global_unicast),
    overload("cidr(string) net.CIDR", _cidr, SCAN),
    overload("isCIDR(string) bool", succeeds(_cidr), SCAN),
    overload("string(net.CIDR) string", lambda cidr: f"{cidr.address}/{cidr.bits}"),
    overload(".ip(net.CIDR) net.IP", lambda cidr: Ip(cidr.address)),
    overload(".prefixLength(net.CIDR) int", lambda cidr: cidr.bits),
    overload(".masked(net.CIDR) net.CIDR", lambda cidr: Cidr(cidr.network.network_address, cidr.bits)),
    overload(".containsIP(net.CIDR, net.IP) bool", lambda cidr, ip: ip.address in cidr.network, _containment(1, 4)),
    overload(".containsIP(net.CIDR, string) bool", _contains_written_ip, _containment(1, 4)),
    overload(".containsCIDR(net.CIDR, net.CIDR) bool", _contains_cidr, _containment(3, 7)),
    overload(
        ".containsCIDR(net.CIDR, string) bool", lambda cidr, text: _contains_cidr(cidr, _cidr(text)), _containment(3, 7)
    ),
]
MASKS = [overload(".isMask(net.CIDR) bool", lambda cidr: cidr.address == cidr.network.network_address)]
