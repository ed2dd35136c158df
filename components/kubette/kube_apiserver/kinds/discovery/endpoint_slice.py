"""Pure: endpoint slices: the addresses behind a service."""

import ipaddress
from collections.abc import Callable

from kubette.apimachinery import field_errors, k8s, meta, names
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core.endpoints import endpoint_ip
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.shared.rules import at_most
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in

_ENDPOINTS_MAX = 1000
_ADDRESSES_MAX = 100
_HINTS_MAX = 8


class EndpointSliceStrategy(Strategy[k8s.EndpointSlice]):
    gated = {"PreferSameTrafficDistribution": ("endpoints.hints.forNodes",)}
    printer_columns = cells.columns("Name", "AddressType", "Ports", "Endpoints", "Age")

    def default(self, obj: k8s.EndpointSlice) -> None:
        for port in obj.get("ports") or []:
            if port.get("name") is None:
                port["name"] = ""
            port.setdefault("protocol", "TCP")

    def prepare_for_create(self, obj: k8s.EndpointSlice, context: Context) -> None:
        meta.metadata(obj)["generation"] = 1

    def prepare_for_update(
        self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice, subresource: str = "", context: Context | None = None
    ) -> None:
        same = all(obj.get(name) == old.get(name) for name in ("endpoints", "ports", "addressType"))
        same = same and meta.labels(obj) == meta.labels(old)
        meta.metadata(obj)["generation"] = meta.generation(old) + (not same)

    def warnings(self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice | None = None) -> list[str]:
        # Upstream's path includes `spec`, although this kind has none.
        return (
            Field(obj)["spec"]["addressType"].warning("FQDN endpoints are deprecated")
            if obj.get("addressType") == "FQDN"
            else []
        )

    def validate_spec(self, obj: k8s.EndpointSlice) -> Errors:
        family = Field(obj)["addressType"]
        endpoints = Field(obj)["endpoints"]
        errors = family.check(field_checks.one_of, ("FQDN", "IPv4", "IPv6")) + endpoints.check(at_most(_ENDPOINTS_MAX))
        for endpoint in endpoints:
            errors += _endpoint(endpoint.value, family.value, endpoint.path)
        seen: set[str] = set()
        for port in Field(obj)["ports"]:
            name = port["name"].otherwise("")
            if name:
                errors += name.text(names.dns1123_label)
            if name.value in seen:
                errors += name.duplicate()
            seen.add(name.value)
            errors += port["protocol"].one_of(*field_checks.PROTOCOLS)
            if port["appProtocol"].is_set:
                errors += port["appProtocol"].text(names.qualified_name)
        return errors

    def validate_transition(self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice) -> Errors:
        return Field(obj)["addressType"].same_as(Field(old)["addressType"])

    def cells(self, obj: k8s.EndpointSlice, now: float) -> list[object]:
        ports = [
            "*" if port.get("port") is None and not port.get("name") else str(port.get("port") or port.get("name"))
            for port in obj.get("ports") or []
        ]
        addresses = [address for endpoint in obj.get("endpoints") or [] for address in endpoint.get("addresses") or []]
        return [
            cells.name(obj),
            obj.get("addressType") or "",
            cells.limited(ports, 3) or "<unset>",
            cells.limited(addresses, 3) or "<unset>",
            cells.age(obj, now),
        ]


def _endpoint(endpoint: k8s.Endpoint, family: str | None, path: str) -> Errors:
    where = child(path, "addresses")
    addresses = endpoint.get("addresses") or []
    errors: Errors = []
    if not addresses:
        errors.append(field_errors.required(where, "must contain at least 1 address"))
    elif len(addresses) > _ADDRESSES_MAX:
        errors.append(field_errors.too_many(where, len(addresses), _ADDRESSES_MAX))
    for index, address in enumerate(addresses):
        if family == "FQDN":
            errors += field_errors.malformed(child(where, index), address, names.dns1123_subdomain)
        elif family in ("IPv4", "IPv6"):
            errors += _ip_of_family(address, family, where, index)
    node = endpoint.get("nodeName")
    host = endpoint.get("hostname")
    if node is not None:
        errors += field_errors.malformed(child(path, "nodeName"), node, names.dns1123_subdomain)
    if host is not None:
        errors += field_errors.malformed(child(path, "hostname"), host, names.dns1123_label)
    for field, check in (("forZones", names.label_value), ("forNodes", names.dns1123_subdomain)):
        errors += _hints(
            [one.get("name") or "" for one in get_in(endpoint, "hints", field) or []],
            check,
            child(child(path, "hints"), field),
        )
    return errors


def _hints(found: list[str], check: Callable[[str], list[str]], path: str) -> Errors:
    errors: Errors = [field_errors.too_many(path, len(found), _HINTS_MAX)] if len(found) > _HINTS_MAX else []
    for index, name in enumerate(found):
        where = child(child(path, index), "name")
        if name in found[:index]:
            errors.append(field_errors.duplicate(where, name))
        errors += field_errors.malformed(where, name, check)
    return errors


def _ip_of_family(address: str, family: str, path: str, index: int) -> Errors:
    where = child(path, index)
    try:
        version = ipaddress.ip_address(address).version
    except ValueError:
        return [field_errors.invalid(where, address, field_checks.NOT_AN_IP)]
    if f"IPv{version}" != family:
        return [field_errors.invalid(path, address, f"must be an {family} address")]
    return endpoint_ip(address, where)
