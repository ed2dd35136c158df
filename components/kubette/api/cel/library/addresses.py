"""Pure: `ip(…)` and `cidr(…)`."""

import re
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import ClassVar

from kubette.api.cel.library.overload import SCAN, Price, by_size, overload, scan, succeeds
from kubette.api.cel.values import NO_SUCH_OVERLOAD, EvaluationError
from kubette.stdx._go_quoting import quoted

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


def _v4_problem(text: str) -> str:
    at = 0
    for count, part in enumerate(text.split(".")):
        digits = part[: len(part) - len(part.lstrip("0123456789"))]
        if not part:
            return f"IPv4 field must have at least one digit (at {quoted(text[at:] or '.')})"
        if count == 4:
            return "IPv4 address too long"
        if len(digits) > 1 and digits[0] == "0":
            return "IPv4 field has octet with leading zero"
        if int(digits[:4] or 0) > 255:
            return "IPv4 field has value >255"
        if digits != part:
            return f"unexpected character (at {quoted(text[at + len(digits) :])})"
        at += len(part) + 1
    return "IPv4 address too short"


def _v6_problem(text: str) -> str:
    for pattern, problem in (
        (r"([0-9a-f]{5}.*)", "each group must have 4 or less digits"),
        (
            r"(?:^(?=:[^:])|^(?=[^0-9a-f:])|::(?=:)|:(?=[^0-9a-f:]))(.+)",
            "each colon-separated field must have at least one digit",
        ),
        (r"([^0-9a-f:].*)", "unexpected character, want colon"),
        (r"::.*?:(:.*)", "multiple :: in address"),
        (r"[^:](:)$", "colon must be followed by more characters"),
        (r"^(?:[0-9a-f]+:){8}(.+)", "trailing garbage after address"),
    ):
        if found := re.search(pattern, text, re.IGNORECASE):
            return f"{problem} (at {quoted(found[1])})"
    return "the :: must expand to at least one field of zeros" if "::" in text else "address string too short"


def parse_address(text: str, complaint: str) -> IPv4Address | IPv6Address:
    try:
        return ip_address(text)
    except ValueError:
        separator = re.search("[.:]", text)
        problem = (
            "unable to parse IP" if not separator else _v4_problem(text) if separator[0] == "." else _v6_problem(text)
        )
        raise EvaluationError(f"{complaint}ParseAddr({quoted(text)}): {problem}") from None


def _ip(text: str) -> Ip:
    address = parse_address(text, f"IP Address {quoted(text)} parse error during conversion from string: ")
    if "%" in text:
        raise EvaluationError(f"IP address {quoted(text)} with zone value is not allowed")
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise EvaluationError(f"IPv4-mapped IPv6 address {quoted(text)} is not allowed")
    return Ip(address)


def _cidr(text: str) -> Cidr:
    complaint = f"{_NO_NETWORK}{_NO_NETWORK}netip.ParsePrefix({quoted(text)}): "  # upstream says it twice
    host, slash, bits = text.rpartition("/")
    if not slash:
        raise EvaluationError(f"{complaint}no '/'")
    address = parse_address(host, complaint)
    if "%" in host:
        raise EvaluationError(f"{complaint}IPv6 zones cannot be present in a prefix")
    if not re.fullmatch(r"0|[1-9][0-9]{0,17}", bits):
        raise EvaluationError(f"{complaint}bad bits after slash: {quoted(bits)}")
    if int(bits) > address.max_prefixlen:
        raise EvaluationError(f"{complaint}prefix length out of range")
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        raise EvaluationError(f"{_NO_NETWORK}IPv4-mapped IPv6 address {quoted(text)} is not allowed")
    return Cidr(address, int(bits))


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
