"""Pure: IP addresses and CIDRs that programs may read in different ways.

They get a warning from 1.33 and are refused from 1.36.
"""

import ipaddress
import re
from collections.abc import Iterable
from ipaddress import IPv6Address

from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.shared.walk import Field

_WARNINGS_SINCE_MINOR = 33
STRICT_SINCE_MINOR = 36  # StrictIPCIDRValidation is on


def ip_errors(addresses: Iterable[Field], minor: int) -> list[FieldError]:
    errors: list[FieldError] = []
    if minor >= STRICT_SINCE_MINOR:
        for address in addresses:
            if _is_ipv4_mapped(address.value):
                errors += address.invalid("must not be an IPv4-mapped IPv6 address")
    return errors


def cidr_errors(cidrs: Iterable[Field], minor: int) -> list[FieldError]:
    errors: list[FieldError] = []
    if minor >= STRICT_SINCE_MINOR:
        for cidr in cidrs:
            if problem := _cidr_problem(cidr.value or ""):
                errors += cidr.invalid(problem)
    return errors


def _cidr_problem(cidr: str) -> str:
    network = field_checks.network(cidr)
    if network is None:
        return ""
    address, _, length = cidr.partition("/")
    if length != str(network.prefixlen):
        return "must not have leading 0s in IP or prefix length"
    if _is_ipv4_mapped(address):
        return "must not have an IPv4-mapped IPv6 address"
    if ipaddress.ip_address(address) != network.network_address:
        return "must not have bits set beyond the prefix length"
    return ""


def strict_detail(error: FieldError) -> str:
    """Return the error's detail, or a more exact one if it is about a malformed address that strict validation
    explains.
    """
    if error.detail == field_checks.NOT_AN_IP and field_checks.is_ip(_without_leading_zeros(error.value)):
        return "must not have leading 0s"
    if error.detail != field_checks.NOT_A_CIDR:
        return error.detail
    if field_checks.network(str(error.value)) is not None:
        return _cidr_problem(error.value) or error.detail
    if field_checks.network(_without_leading_zeros(error.value)) is not None:
        return "must not have leading 0s in IP or prefix length"
    return error.detail


def _without_leading_zeros(text: object) -> str:
    return re.sub(r"\b0+(?=[0-9])", "", str(text))


def ip_warnings(addresses: Iterable[Field], minor: int) -> list[str]:
    texts: list[str] = []
    if minor < _WARNINGS_SINCE_MINOR:
        return texts
    for address in addresses:
        parsed = _ipv6(address.value)
        if parsed is None:
            continue
        if parsed.ipv4_mapped is not None:
            verdict = (
                "is invalid"
                if minor >= STRICT_SINCE_MINOR
                else "will be considered invalid in a future Kubernetes release"
            )
            texts += address.warning(f'non-standard IP address "{address.value}" {verdict}: use "{parsed.ipv4_mapped}"')
        elif str(parsed) != address.value:
            texts += address.warning(
                f'IPv6 address "{address.value}" should be in RFC 5952 canonical format ("{parsed}")'
            )
    return texts


def cidr_warnings(cidrs: Iterable[Field], minor: int) -> list[str]:
    texts: list[str] = []
    if minor >= _WARNINGS_SINCE_MINOR:
        for cidr in cidrs:
            texts += field_checks.cidr_warnings(cidr.value or "", cidr.path)
    return texts


def _is_ipv4_mapped(text: str | None) -> bool:
    parsed = _ipv6(text)
    return parsed is not None and parsed.ipv4_mapped is not None


def _ipv6(text: str | None) -> IPv6Address | None:
    try:
        return IPv6Address(text or "")
    except ValueError:
        return None
