"""Pure: reads IP addresses, networks and `host:port` as Go's `net` and `net/netip` do, and fails in their words.

Python's `ipaddress` differs both ways. It takes a zone, a netmask, and a bare address for a network. It keeps
`::ffff:10.0.0.1` apart from `10.0.0.1`, and its releases print that address differently.

The *sloppy* readers are those of Go 1.16, which k8s.io/utils/net has kept. They also take leading zeros, which do not
make a number octal.
"""

import re
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_network

from kubette.stdx import go_integers
from kubette.stdx.go_quoting import quoted

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

PORT_MAX = 65535
_NAME_LENGTH_MAX = 254
_GROUPS = 8  # of an IPv6 address
_OCTET = "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_IPV4 = re.compile(r"\.".join([_OCTET] * 4))
_HEX_DIGITS = re.compile("[0-9a-fA-F]*")
_NAME = re.compile(r"([\w-]{1,63}(\.|\Z))*", re.ASCII)
_ZONE = re.compile(r"%[\w.-]{1,15}\Z", re.ASCII)
_LEADING_ZEROS = re.compile("(?<![0-9a-fA-F])0+(?=[0-9a-fA-F])")


def parse_addr(text: str) -> Address:
    """Read an address as netip.ParseAddr does. Its zone is checked, but left out. Raises ValueError."""
    try:
        return _address(text)
    except ValueError as error:
        raise ValueError(f"ParseAddr({quoted(text)}): {error}") from None


def parse_prefix(text: str) -> tuple[Address, int]:
    """Read an address and the length of its prefix, as netip.ParsePrefix does. Raises ValueError."""
    try:
        return _prefix(text)
    except ValueError as error:
        raise ValueError(f"netip.ParsePrefix({quoted(text)}): {error}") from None


def ip_or_none(text: str) -> Address | None:
    """Read an address as net.ParseIP does. An IPv4-mapped address becomes an IPv4 address."""
    try:
        return None if "%" in text else _unmapped(_address(text))
    except ValueError:
        return None


def sloppy_ip_or_none(text: str) -> Address | None:
    """Read an address as ParseIPSloppy does."""
    return ip_or_none(_LEADING_ZEROS.sub("", text))


def parse_cidr(text: str) -> tuple[Address, Network]:
    """Read an address and its network, as net.ParseCIDR does. Raises ValueError."""
    return _cidr(text, text)


def parse_sloppy_cidr(text: str) -> tuple[Address, Network]:
    """Read an address and its network, as ParseCIDRSloppy does. Raises ValueError."""
    return _cidr(_LEADING_ZEROS.sub("", text), text)


def split_host_port(text: str) -> tuple[str, str]:
    """Split `host:port` or `[host]:port`, as net.SplitHostPort does. Neither part is checked. Raises ValueError."""
    host, _, port = text.rpartition(":")
    if flaw := _host_port_flaw(text, host):
        raise ValueError(f"address {text}: {flaw} in address" if text else f"{flaw} in address")
    return host[1:-1] if host.startswith("[") else host, port


def parse_port(text: str) -> int:
    """Read the number of a port to dial or to listen on. An empty text is 0. Raises ValueError."""
    number = go_integers.int_or_none(text or "0")
    if number is None or not 0 <= number <= PORT_MAX:
        raise ValueError(f"address {text}: invalid port")
    return number


def parse_host_port(text: str) -> tuple[str, int]:
    """Read an address to dial or to listen on. Raises ValueError."""
    host, port = split_host_port(text)
    number = parse_port(port)
    check_host(host)
    return host, number


def check_host(host: str) -> None:
    """Raise ValueError for a host that Go's resolver would not look up. Python's fails on it with a UnicodeError."""
    is_name = len(host) <= _NAME_LENGTH_MAX and _NAME.fullmatch(host)
    if not is_name and ip_or_none(_ZONE.sub("", host)) is None:
        raise ValueError(f"lookup {host}: no such host")


def _host_port_flaw(text: str, host: str) -> str:
    """Return what is wrong with a text. `host` is its part before the last colon."""
    if ":" not in text:
        return "missing port"
    opening = closing = -1
    if text.startswith("["):
        opening = 0
        closing = text.find("]")
        if closing < 0:
            return "missing ']'"
        if closing != len(host) - 1:
            return "too many colons" if text.startswith(":", closing + 1) else "missing port"
    elif ":" in host:
        return "too many colons"
    if "[" in text[opening + 1 :]:
        return "unexpected '['"
    return "unexpected ']'" if "]" in text[closing + 1 :] else ""


def _unmapped(address: Address) -> Address:
    return address if isinstance(address, IPv4Address) else address.ipv4_mapped or address


def _cidr(text: str, as_given: str) -> tuple[Address, Network]:
    written, _, length = text.partition("/")
    bits = go_integers.uint_or_none(length)
    if bits is None or ip_or_none(written) is None or bits > (128 if ":" in written else 32):
        raise ValueError(f"invalid CIDR address: {as_given}")
    address = _address(written)
    network = ip_network((address, bits), strict=False)
    if isinstance(network, IPv6Network) and (mapped := network.network_address.ipv4_mapped):
        network = IPv4Network((mapped, bits - 96))
    return _unmapped(address), network


def _prefix(text: str) -> tuple[Address, int]:
    written, slash, length = text.rpartition("/")
    if not slash:
        raise ValueError("no '/'")
    address = parse_addr(written)
    if "%" in written:
        raise ValueError("IPv6 zones cannot be present in a prefix")
    bits = go_integers.int_or_none(length)
    if bits is None or length != str(abs(bits)):
        raise ValueError(f"bad bits after slash: {quoted(length)}")
    if bits > address.max_prefixlen:
        raise ValueError("prefix length out of range")
    return address, bits


def _address(text: str) -> Address:
    if found := _IPV4.fullmatch(text):  # This is the usual case.
        return IPv4Address(bytes(map(int, found.groups())))
    separator = re.search("[.:%]", text)
    if separator is None:
        raise ValueError("unable to parse IP")
    if separator[0] == "%":
        raise ValueError("missing IPv6 address")
    if separator[0] == ".":
        return IPv4Address(_octets(text))
    written, percent, zone = text.partition("%")
    if percent and not zone:
        raise ValueError("zone must be a non-empty string")
    return IPv6Address(_ipv6(written))


def _flaw_at(flaw: str, rest: str) -> ValueError:
    return ValueError(f"{flaw} (at {quoted(rest)})" if rest else flaw)


def _octets(text: str) -> bytes:
    """Read an IPv4 address from the left, because Go reports the first flaw that it meets."""
    octets: list[int] = []
    rest = text
    while True:
        behind = rest.lstrip("0123456789")
        digits = rest.removesuffix(behind)
        if len(digits) > 1 and digits[0] == "0":
            raise ValueError("IPv4 field has octet with leading zero")
        if int(digits[:4] or 0) > 255:
            raise ValueError("IPv4 field has value >255")
        if behind[:1] not in ("", "."):
            raise _flaw_at("unexpected character", behind)
        if not digits or behind == ".":
            raise _flaw_at("IPv4 field must have at least one digit", behind)
        octets.append(int(digits))
        if not behind:
            break
        if len(octets) == 4:
            raise ValueError("IPv4 address too long")
        rest = behind[1:]
    if len(octets) < 4:
        raise ValueError("IPv4 address too short")
    return bytes(octets)


def _ipv6(text: str) -> bytes:
    """Read an IPv6 address without a zone. `gap` counts the groups before its `::`."""
    groups: list[bytes] = []
    gap = 0 if text.startswith("::") else None
    rest = text.removeprefix("::")
    while rest and len(groups) < _GROUPS:
        digits = _hex_group(rest)
        if rest.startswith(".", len(digits)):
            groups += _embedded_ipv4(rest, len(groups), has_gap=gap is not None)
            rest = ""
            break
        groups.append(int(digits, 16).to_bytes(2))
        rest = _behind_colon(rest[len(digits) :])
        if rest.startswith(":"):
            if gap is not None:
                raise _flaw_at("multiple :: in address", rest)
            gap = len(groups)
            rest = rest[1:]
    if rest:
        raise _flaw_at("trailing garbage after address", rest)
    missing = _GROUPS - len(groups)
    if gap is None and missing:
        raise ValueError("address string too short")
    if gap is not None and not missing:
        raise ValueError("the :: must expand to at least one field of zeros")
    groups.insert(gap or 0, bytes(2 * missing))
    return b"".join(groups)


def _hex_group(rest: str) -> str:
    found = _HEX_DIGITS.match(rest)
    if found is None or not found[0]:
        raise _flaw_at("each colon-separated field must have at least one digit", rest)
    if len(found[0]) > 4:
        raise _flaw_at("each group must have 4 or less digits", rest)
    return found[0]


def _behind_colon(rest: str) -> str:
    if rest == ":":
        raise _flaw_at("colon must be followed by more characters", rest)
    if rest and rest[0] != ":":
        raise _flaw_at("unexpected character, want colon", rest)
    return rest[1:]


def _embedded_ipv4(rest: str, groups_before: int, has_gap: bool) -> list[bytes]:
    if not has_gap and groups_before != _GROUPS - 2:
        raise _flaw_at("embedded IPv4 address must replace the final 2 fields of the address", rest)
    if groups_before > _GROUPS - 2:
        raise _flaw_at("too many hex fields to fit an embedded IPv4 at the end of the address", rest)
    octets = _octets(rest)
    return [octets[:2], octets[2:]]
