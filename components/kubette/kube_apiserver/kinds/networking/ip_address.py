"""Pure: IP addresses that are taken, and by whom."""

from kubette.api.validation import canonical_addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in


class IPAddressStrategy(Strategy[k8s.IPAddress]):
    name_check = staticmethod(canonical_addresses.ip)
    selectable = ("spec.parentRef.resource",)
    printer_columns = cells.columns("Name", "ParentRef")

    def validate_spec(self, obj: k8s.IPAddress) -> Errors:
        parent = Field(obj)["spec"]["parentRef"]
        if not parent.is_set:
            return parent.required()
        errors = parent["group"].text(names.dns1123_subdomain) if parent["group"] else []
        errors += parent["resource"].check(field_checks.segment) + parent["name"].check(field_checks.segment)
        return errors + (parent["namespace"].check(field_checks.segment) if parent["namespace"] else [])

    def validate_transition(self, obj: k8s.IPAddress, old: k8s.IPAddress) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        return spec["parentRef"].same_as(before["parentRef"])

    def cells(self, obj: k8s.IPAddress, now: float) -> list[object]:
        parent = get_in(obj, "spec", "parentRef") or {}
        path = "/".join(str(parent[field]) for field in ("group", "resource", "namespace", "name") if parent.get(field))
        return [cells.name(obj), path]
