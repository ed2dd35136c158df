"""Pure: endpoint slices: the addresses behind a service."""

from kubette.api.endpoint_addresses import endpoint_ip
from kubette.api.validation import addresses, canonical_addresses, field_checks
from kubette.api.validation.rules import at_most
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx import ip_family

_ENDPOINTS_MAX = 1000
_ADDRESSES_MAX = 100
_HINTS_MAX = 8
_PORTS_MAX = 20_000
_CANONICAL_IPV6_SINCE_MINOR = 33
_CONTROLLERS = ("endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io")


class EndpointSliceStrategy(Strategy[k8s.EndpointSlice]):
    has_generation = True
    gated = {"PreferSameTrafficDistribution": ("endpoints.hints.forNodes",)}
    printer_columns = cells.columns("Name", "AddressType", "Ports", "Endpoints", "Age")

    def default(self, obj: k8s.EndpointSlice) -> None:
        for port in obj.get("ports") or []:
            if port.get("name") is None:
                port["name"] = ""
            port.setdefault("protocol", "TCP")

    def prepare_for_create(self, obj: k8s.EndpointSlice, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _drop_topology(obj)

    def prepare_for_update(
        self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if obj.get("endpoints") != old.get("endpoints"):
            _drop_topology(obj)

    def generation_changes(self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice) -> bool:
        is_changed = any(self.differs(obj, old, name) for name in ("endpoints", "ports", "addressType"))
        return is_changed or meta.labels(obj) != meta.labels(old)

    def warnings(self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice | None = None) -> list[str]:
        if obj.get("addressType") == "FQDN" and old is None:
            # Upstream's path includes `spec`, although this kind has none.
            return Field(obj)["spec"]["addressType"].warning("FQDN endpoints are deprecated")
        if meta.labels(obj).get("endpointslice.kubernetes.io/managed-by") in _CONTROLLERS:
            return []
        found = [address for endpoint in Field(obj)["endpoints"] for address in endpoint["addresses"]]
        return addresses.ip_warnings(found, self.minor)

    def validate_spec(self, obj: k8s.EndpointSlice) -> Errors:
        family = Field(obj)["addressType"]
        endpoints = Field(obj)["endpoints"]
        ports = Field(obj)["ports"]
        errors = family.check(field_checks.one_of, ("FQDN", "IPv4", "IPv6"))
        errors += ports.check(at_most(_PORTS_MAX)) or _ports(ports)
        if too_many := endpoints.check(at_most(_ENDPOINTS_MAX)):
            return errors + too_many
        for endpoint in endpoints:
            errors += _endpoint(endpoint, family.value, self.minor)
        return errors

    def validate_change(self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice) -> Errors:
        """Validate an update. As upstream, the endpoints are checked only if they have changed."""
        checked = obj.copy()
        if obj.get("endpoints") == old.get("endpoints"):
            checked["endpoints"] = []
        return super().validate_change(checked, old)

    def validate_transition(self, obj: k8s.EndpointSlice, old: k8s.EndpointSlice) -> Errors:
        return Field(obj)["addressType"].same_as(Field(old)["addressType"])

    def cells(self, obj: k8s.EndpointSlice, now: float) -> list[object]:
        # Upstream would print `*` for a port without a name, but every port has at least the empty name by default.
        ports = [str(port.get("port", port.get("name", ""))) for port in obj.get("ports") or []]
        listed = [address for endpoint in obj.get("endpoints") or [] for address in endpoint.get("addresses") or []]
        return [
            cells.name(obj),
            obj.get("addressType") or "",
            cells.limited(ports, 3) or "<unset>",
            cells.limited(listed, 3) or "<unset>",
            cells.age(obj, now),
        ]


def _drop_topology(obj: k8s.EndpointSlice) -> None:
    """Drop the field that only v1beta1 could write."""
    for endpoint in obj.get("endpoints") or ():
        endpoint.pop("deprecatedTopology", None)


def _ports(ports: Field) -> Errors:
    errors: Errors = []
    seen: set[str] = set()
    for port in ports:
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


def _endpoint(endpoint: Field, family: str | None, minor: int) -> Errors:
    listed = endpoint["addresses"]
    errors = listed.check(at_most(_ADDRESSES_MAX)) if listed else listed.required("must contain at least 1 address")
    for address in listed:
        if family == "FQDN":
            errors += _domain_name(address)
        elif family in ("IPv4", "IPv6"):
            errors += _ip(address, listed, family, minor)
    if (node := endpoint["nodeName"]).is_set:
        errors += node.text(names.dns1123_subdomain)
    if (host := endpoint["hostname"]).is_set:
        errors += host.text(names.dns1123_label)
    if hints := endpoint["hints"]:
        errors += _hints(hints)
    return errors


def _hints(hints: Field) -> Errors:
    errors: Errors = []
    for field, check in (("forZones", names.label_value), ("forNodes", names.dns1123_subdomain)):
        if too_many := hints[field].check(at_most(_HINTS_MAX)):
            return errors + too_many
        seen = set()
        for hint in hints[field]:
            name = hint["name"].otherwise("")
            if name.value in seen:
                errors += name.duplicate()
            seen.add(name.value)
            errors += name.text(check)
    return errors


def _domain_name(address: Field) -> Errors:
    if not address:
        return address.required()
    name = address.showing(address.value.removesuffix("."))
    if problems := names.dns1123_subdomain(name.value):
        return name.invalid(",".join(problems))
    if "." not in name.value:
        return name.invalid("should be a domain with at least two segments separated by dots")
    for label in name.value.split("."):
        if problems := names.dns1123_label(label):
            return name.showing(label).invalid(",".join(problems))
    return []


def _ip(address: Field, listed: Field, family: str, minor: int) -> Errors:
    if family == "IPv6" and minor >= _CANONICAL_IPV6_SINCE_MINOR:
        errors = address.text(canonical_addresses.ip)
    else:
        errors = address.check(field_checks.ip) or addresses.ip_errors([address], minor)
    if errors:
        return errors
    if ip_family.in_api(address.value).name != family:
        errors += address.named_as(listed).invalid(f"must be an {family} address")
    return errors + address.check(endpoint_ip)
