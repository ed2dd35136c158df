"""Pure: checks of single fields that many kinds share."""

from collections.abc import Callable, Iterable

from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.stdx import go_addresses

NOT_NEGATIVE = "must be greater than or equal to 0"
PROTOCOLS = ("SCTP", "TCP", "UDP")
INT32_MAX = 2**31 - 1
COUNTED_OBJECTS = frozenset(
    {
        "configmaps",
        "persistentvolumeclaims",
        "pods",
        "replicationcontrollers",
        "resourcequotas",
        "secrets",
        "services",
        "services.loadbalancers",
        "services.nodeports",
    }
)
NOT_A_CIDR = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
NOT_AN_IP = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"


def one_of(value: str | None, path: str, supported: Iterable[str]) -> Errors:
    """Check that the value is present and is one of the supported words."""
    if not value:
        return [field_errors.required(path)]
    return [] if value in supported else [field_errors.not_supported(path, value, supported)]


def not_negative(value: object, path: str) -> Errors:
    return [field_errors.invalid(path, value, NOT_NEGATIVE)] if isinstance(value, int) and value < 0 else []


def port_or_name(port: int | str | None, path: str) -> Errors:
    """Check the number or the name of a port."""
    if isinstance(port, str):
        return field_errors.malformed(path, port, names.port_name)
    return field_errors.malformed(path, port or 0, names.port_number)


def is_ip(value: object) -> bool:
    return go_addresses.ip_or_none(str(value or "")) is not None


def ip(value: str | None, path: str) -> Errors:
    return [] if is_ip(value) else [field_errors.invalid(path, value or "", NOT_AN_IP)]


def network(cidr: str) -> go_addresses.Network | None:
    try:
        return go_addresses.parse_cidr(cidr)[1]
    except ValueError:
        return None


def cidr_warnings(cidr: str, path: str) -> list[str]:
    try:
        address, found = go_addresses.parse_cidr(cidr)
    except ValueError:
        return []
    if address != found.network_address:
        single = f"{address}/{128 if ':' in cidr else 32}"
        return [f'{path}: CIDR value "{cidr}" is ambiguous in this context (should be "{found}" or "{single}"?)']
    if found.version == 6 and cidr != str(found):
        return [f'{path}: IPv6 CIDR value "{cidr}" should be in RFC 5952 canonical format ("{found}")']
    return []


def is_native_resource(name: str) -> bool:
    return "/" not in name or "kubernetes.io/" in name


def is_extended_resource(name: str) -> bool:
    """Return whether the resource is a third party's. Its name must stay valid with the prefix that quotas add."""
    return not (is_native_resource(name) or name.startswith("requests.") or names.qualified_name(f"requests.{name}"))


def resource_amount(name: str, amount: str, path: str) -> Errors:
    parsed = quantity.parse(amount)
    errors = [field_errors.invalid(path, amount, NOT_NEGATIVE)] if parsed.nanos < 0 else []
    if parsed.milli_value % 1000 and (name in COUNTED_OBJECTS or is_extended_resource(name)):
        errors.append(field_errors.invalid(path, amount, "must be an integer"))
    return errors


def fractional_bytes(amount: Field) -> list[str]:
    """Warn of an amount such as `100m`, where `100M` was probably meant."""
    if amount.is_set and quantity.parse(amount.value).milli_value % 1000:
        return amount.warning(f'fractional byte value "{amount.value}" is invalid, must be an integer')
    return []


def segment(value: str | None, path: str, missing: str = "") -> Errors:
    """Check a required name that has to fit into a URL. `missing` is the detail of the error for an absent one."""
    return field_errors.malformed(path, value, names.path_segment) if value else [field_errors.required(path, missing)]


def required_name(value: str | None, path: str, check: Callable[[str], list[str]]) -> Errors:
    """Check that a name is present and has a format of `apimachinery.names`."""
    return field_errors.malformed(path, value, check) if value else [field_errors.required(path)]


def local_reference(reference: k8s.TypedLocalObjectReference, path: str) -> Errors:
    fields = Field(reference, path)
    errors = fields["apiGroup"].text(names.dns1123_subdomain) if fields["apiGroup"].is_set else []
    return errors + fields["kind"].check(segment) + fields["name"].check(segment)
