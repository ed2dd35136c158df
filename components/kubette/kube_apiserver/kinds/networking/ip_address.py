"""Pure: IP addresses that are taken, and by whom."""

import ipaddress
from typing import Any

from kubette.apimachinery import names
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy

Errors = list[FieldError]


def _address_name(name: str) -> list[str]:
    if not field_checks.is_ip(name):
        return ["must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"]
    canonical = str(ipaddress.ip_address(name))
    return [] if canonical == name else [f'must be in canonical form ("{canonical}")']


class IPAddressStrategy(Strategy):
    name_check = staticmethod(_address_name)
    selectable = ("spec.parentRef.resource",)
    printer_columns = cells.columns("Name", "ParentRef")

    def validate_spec(self, obj: Object) -> Errors:
        parent = Field(obj)["spec"]["parentRef"]
        if not parent.is_set:
            return parent.required()
        errors = parent["group"].text(names.dns1123_subdomain) if parent["group"] else []
        errors += parent["resource"].check(field_checks.segment) + parent["name"].check(field_checks.segment)
        return errors + (parent["namespace"].check(field_checks.segment) if parent["namespace"] else [])

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        return spec["parentRef"].same_as(before["parentRef"])

    def cells(self, obj: Object, now: float) -> list[Any]:
        parent = cells.spec(obj).get("parentRef") or {}
        path = "/".join(str(parent[field]) for field in ("group", "resource", "namespace", "name") if parent.get(field))
        return [cells.name(obj), path]
