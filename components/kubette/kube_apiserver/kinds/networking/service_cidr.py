"""Pure: the ranges that addresses of services come from."""

import ipaddress
from typing import Any

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]


class ServiceCIDRStrategy(Strategy):
    initial_status = {}
    printer_columns = cells.columns("Name", "CIDRs", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        cidrs = (obj.get("spec") or {}).get("cidrs") or []
        if not cidrs:
            return [field_errors.required("spec.cidrs", "at least one CIDR required")]
        errors: Errors = []
        for index, cidr in enumerate(cidrs):
            try:
                ipaddress.ip_network(cidr)
            except ValueError:
                text = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
                errors.append(field_errors.invalid(child("spec.cidrs", index), cidr, text))
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable((obj.get("spec") or {}).get("cidrs"), (old.get("spec") or {}).get("cidrs"), "spec.cidrs")

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), ",".join(cells.spec(obj).get("cidrs") or []), cells.age(obj, now)]
