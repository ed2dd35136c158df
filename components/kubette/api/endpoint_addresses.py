"""Pure: which addresses an endpoint of a Service may have (upstream: ValidateEndpointIP)."""

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import Errors
from kubette.stdx import go_addresses


def endpoint_ip(value: str | None, path: str) -> Errors:
    """Check that traffic may be sent to the address."""
    address = go_addresses.ip_or_none(value or "")
    if address is None:
        return [field_errors.invalid(path, value or "", "must be a valid IP address")]
    if address.is_unspecified:
        return [field_errors.invalid(path, value, f"may not be unspecified ({value})")]
    if address.is_loopback:
        return [field_errors.invalid(path, value, "may not be in the loopback range (127.0.0.0/8, ::1/128)")]
    if address.is_link_local:
        return [field_errors.invalid(path, value, "may not be in the link-local range (169.254.0.0/16, fe80::/10)")]
    if _is_link_local_multicast(address.packed):
        return [
            field_errors.invalid(path, value, "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)")
        ]
    return []


def _is_link_local_multicast(packed: bytes) -> bool:
    if len(packed) == 4:
        return packed[:3] == bytes((224, 0, 0))
    return packed[0] == 0xFF and packed[1] & 0x0F == 2  # The scope is in these four bits (RFC 4291 §2.7).
