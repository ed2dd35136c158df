"""Pure: IP addresses and CIDRs that programs may read in different ways.

They get a warning from 1.33 and are refused from 1.36.
"""

from collections.abc import Iterable

from kubette.api.validation import canonical_addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery.field_errors import FieldError
from kubette.stdx import go_addresses

_WARNINGS_SINCE_MINOR = 33
STRICT_SINCE_MINOR = 36  # StrictIPCIDRValidation is on


def ip_errors(addresses: Iterable[Field], minor: int) -> list[FieldError]:
    errors: list[FieldError] = []
    if minor >= STRICT_SINCE_MINOR:
        for address in addresses:
            # The check of the field itself refuses leading zeros, and `strict_detail` explains that.
            if field_checks.is_ip(address.value) and (problem := canonical_addresses.ip_ambiguity(address.value)):
                errors += address.invalid(problem)
    return errors


def cidr_errors(cidrs: Iterable[Field], minor: int) -> list[FieldError]:
    errors: list[FieldError] = []
    if minor >= STRICT_SINCE_MINOR:
        for cidr in cidrs:
            if field_checks.network(cidr.value or "") and (problem := canonical_addresses.cidr_ambiguity(cidr.value)):
                errors += cidr.invalid(problem)
    return errors


def strict_detail(error: FieldError) -> str:
    """Return the error's detail, or a more exact one if it is about a malformed address that strict validation
    explains.
    """
    if error.detail == field_checks.NOT_AN_IP:
        return canonical_addresses.ip_ambiguity(str(error.value)) or error.detail
    if error.detail == field_checks.NOT_A_CIDR:
        return canonical_addresses.cidr_ambiguity(str(error.value)) or error.detail
    return error.detail


def ip_warnings(addresses: Iterable[Field], minor: int) -> list[str]:
    texts: list[str] = []
    if minor < _WARNINGS_SINCE_MINOR:
        return texts
    for address in addresses:
        parsed = go_addresses.ip_or_none(address.value) if ":" in (address.value or "") else None
        if parsed is None:
            continue
        if parsed.version == 4:
            texts += address.warning(f'non-standard IP address "{address.value}" {_verdict(minor)}: use "{parsed}"')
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
            network = field_checks.network(cidr.value or "")
            if network is not None and network.version == 4 and ":" in cidr.value:
                texts += cidr.warning(f'non-standard CIDR value "{cidr.value}" {_verdict(minor)}: use "{network}"')
    return texts


def _verdict(minor: int) -> str:
    return "is invalid" if minor >= STRICT_SINCE_MINOR else "will be considered invalid in a future Kubernetes release"
