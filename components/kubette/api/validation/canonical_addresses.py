"""Pure: the IP addresses and CIDRs of newer fields, which allow only one spelling.

The counterparts upstream are `IsValidIP`, `IsValidCIDR` and `IsValidInterfaceAddress`.
"""

from ipaddress import IPv6Address

from kubette.api.validation.field_checks import NOT_A_CIDR, NOT_AN_IP
from kubette.stdx import go_addresses


def ip(text: str) -> list[str]:
    address = go_addresses.sloppy_ip_or_none(text)
    if address is None:
        return [NOT_AN_IP]
    problem = ip_ambiguity(text)
    return [problem] if problem else _spelled(text, str(address))


def resembles_ip(text: str) -> bool:
    """Return whether the text is an IP address in any spelling, even one with leading zeros."""
    return go_addresses.sloppy_ip_or_none(text) is not None


def cidr(text: str) -> list[str]:
    try:
        _, network = go_addresses.parse_sloppy_cidr(text)
    except ValueError:
        return [NOT_A_CIDR]
    problem = cidr_ambiguity(text)
    return [problem] if problem else _spelled(text, str(network))


def interface(text: str) -> list[str]:
    try:
        address, _ = go_addresses.parse_sloppy_cidr(text)
    except ValueError:
        return ["must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"]
    bits = int(text.partition("/")[2][-3:])  # Only zeros can stand before these digits.
    if bits > address.max_prefixlen:  # The address was IPv4-mapped.
        bits -= 96
    return _spelled(text, f"{address}/{bits}")


def ip_ambiguity(text: str) -> str:
    """Return why programs may read an address in different ways. It is empty for a text that is no address."""
    try:
        address = go_addresses.parse_addr(text)
    except ValueError:
        return "must not have leading 0s" if resembles_ip(text) else ""
    return "must not be an IPv4-mapped IPv6 address" if _is_mapped(address) and "%" not in text else ""


def cidr_ambiguity(text: str) -> str:
    """Return why programs may read a CIDR in different ways. It is empty for a text that is no CIDR."""
    try:
        _, network = go_addresses.parse_sloppy_cidr(text)
    except ValueError:
        return ""
    try:
        address, _ = go_addresses.parse_prefix(text)
    except ValueError:
        return "must not have leading 0s in IP or prefix length"
    if _is_mapped(address):
        return "must not have an IPv4-mapped IPv6 address"
    return "" if address == network.network_address else "must not have bits set beyond the prefix length"


def _is_mapped(address: go_addresses.Address) -> bool:
    return isinstance(address, IPv6Address) and address.ipv4_mapped is not None


def _spelled(text: str, canonical: str) -> list[str]:
    return [] if text == canonical else [f'must be in canonical form ("{canonical}")']
