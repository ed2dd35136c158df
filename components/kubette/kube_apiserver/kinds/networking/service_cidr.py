"""Pure: the ranges that addresses of services come from."""

from kubette.api.validation import canonical_addresses, field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_RESETS_FIELDS_SINCE_MINOR = 36


class ServiceCIDRStrategy(Strategy[k8s.ServiceCIDR]):
    status_keeps = USER_METADATA
    rechecks_name = False
    initial_status = {}
    printer_columns = cells.columns("Name", "CIDRs", "Age")

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        return super().reset_fields(subresource) if self.minor >= _RESETS_FIELDS_SINCE_MINOR else ()

    def validate_spec(self, obj: k8s.ServiceCIDR) -> Errors:
        cidrs = Field(obj)["spec"]["cidrs"]
        if not cidrs:
            return cidrs.required("at least one CIDR required")
        if len(cidrs.value) > 2:
            return cidrs.showing(obj["spec"]).invalid("may only hold up to 2 values")
        errors = [error for cidr in cidrs for error in cidr.text(canonical_addresses.cidr)]
        families = [network.version for network in map(field_checks.network, cidrs.value) if network]
        if len(set(families)) < len(families):
            why = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
            errors += cidrs.invalid(why)
        return errors

    def validate_change(self, obj: k8s.ServiceCIDR, old: k8s.ServiceCIDR) -> Errors:
        """Forbid changes to the ranges, except for adding a range of the other IP family."""
        cidrs = Field(obj)["spec"]["cidrs"]
        before = Field(old)["spec"]["cidrs"]
        if len(cidrs.value or ()) not in (len(before.value), 2):
            return cidrs.same_as(before)
        errors = [error for cidr, former in zip(cidrs, before, strict=False) for error in cidr.same_as(former)]
        return errors + (self.validate_spec(obj) if len(cidrs.value) > len(before.value) else [])

    def cells(self, obj: k8s.ServiceCIDR, now: float) -> list[object]:
        return [cells.name(obj), ",".join(get_in(obj, "spec", "cidrs") or []), cells.age(obj, now)]
