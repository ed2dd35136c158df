"""Pure: the ranges that addresses of services come from."""

from typing import Any

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]


class ServiceCIDRStrategy(Strategy):
    rechecks_name = False
    initial_status = {}
    printer_columns = cells.columns("Name", "CIDRs", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        cidrs = (obj.get("spec") or {}).get("cidrs") or []
        if not cidrs:
            return [field_errors.required("spec.cidrs", "at least one CIDR required")]
        errors: Errors = []
        for index, cidr in enumerate(cidrs):
            if field_checks.network(cidr) is None:
                errors.append(field_errors.invalid(child("spec.cidrs", index), cidr, field_checks.NOT_A_CIDR))
            elif field_checks.cidr_warnings(cidr, ""):
                text = "must not have bits set beyond the prefix length"
                errors.append(field_errors.invalid(child("spec.cidrs", index), cidr, text))
        if not errors and len({":" in cidr for cidr in cidrs}) < len(cidrs):
            why = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
            errors.append(field_errors.invalid("spec.cidrs", cidrs, why if len(cidrs) == 2 else "may only hold up to 2 values"))
        return errors

    def validate_change(self, obj: Object, old: Object) -> Errors:
        """A range of the other family may be added."""
        cidrs, before = cells.spec(obj).get("cidrs"), old["spec"]["cidrs"]
        if len(cidrs or ()) not in (len(before), 2):
            return immutable(cidrs, before, "spec.cidrs")
        errors = [error for index, cidr in enumerate(before) for error in immutable(obj["spec"]["cidrs"][index], cidr, child("spec.cidrs", index))]
        return errors or (self.validate_spec(obj) if cidrs != before else [])

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), ",".join(cells.spec(obj).get("cidrs") or []), cells.age(obj, now)]
