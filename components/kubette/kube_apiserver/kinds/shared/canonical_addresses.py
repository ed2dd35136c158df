"""Pure: the IP addresses and CIDRs of newer fields, which allow only one spelling.

The counterparts upstream are `IsValidIP`, `IsValidCIDR` and `IsValidInterfaceAddress`.
"""

import ipaddress
import re
from ipaddress import IPv4Interface, IPv6Interface

from kubette.kube_apiserver.kinds.shared.field_checks import NOT_A_CIDR, NOT_AN_IP

# The leading zeros of a decimal number, and those that give a hexadecimal group more than four digits.
_EXTRA_ZEROS = re.compile(r"(?<=[./])0+(?=[0-9])|\b0+(?=[0-9]{1,3}\.|[0-9a-fA-F]{4}\b)")


def ip(text: str) -> list[str]:
    parsed = None if "/" in text else _parse(text)
    if parsed is None:
        return [NOT_AN_IP]
    if _EXTRA_ZEROS.search(text):
        return ["must not have leading 0s"]
    if parsed.version == 6 and parsed.ipv4_mapped:
        return ["must not be an IPv4-mapped IPv6 address"]
    return _spelled(text, str(parsed.ip))


def resembles_ip(text: str) -> bool:
    """Return whether the text is an IP address in any spelling, even one with leading zeros."""
    return "/" not in text and _parse(text) is not None


def cidr(text: str) -> list[str]:
    parsed = _parse(text) if "/" in text else None
    if parsed is None:
        return [NOT_A_CIDR]
    if _EXTRA_ZEROS.search(text):
        return ["must not have leading 0s in IP or prefix length"]
    if parsed.version == 6 and parsed.ipv4_mapped:
        return ["must not have an IPv4-mapped IPv6 address"]
    if parsed.ip != parsed.network.network_address:
        return ["must not have bits set beyond the prefix length"]
    return _spelled(text, str(parsed))


def interface(text: str) -> list[str]:
    parsed = _parse(text) if "/" in text else None
    if parsed is None:
        return ["must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"]
    if parsed.version == 6 and parsed.ipv4_mapped:
        length = parsed.network.prefixlen
        return _spelled(text, f"{parsed.ipv4_mapped}/{length - 96 if length > 32 else length}")
    return _spelled(text, str(parsed))


def _parse(text: str) -> IPv4Interface | IPv6Interface | None:
    if not re.fullmatch("[0-9a-fA-F:.]+(/[0-9]+)?", text):
        return None  # Python would also accept a zone or a netmask.
    try:
        return ipaddress.ip_interface(_EXTRA_ZEROS.sub("", text))
    except ValueError:
        return None


def _spelled(text: str, canonical: str) -> list[str]:
    return [] if text == canonical else [f'must be in canonical form ("{canonical}")']
