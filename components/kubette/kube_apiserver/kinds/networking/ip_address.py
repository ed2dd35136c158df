"""Pure: IP addresses that are taken, and by whom."""

import ipaddress
from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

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
        parent = (obj.get("spec") or {}).get("parentRef")
        if parent is None:
            return [field_errors.required("spec.parentRef")]
        group, namespace = parent.get("group") or "", parent.get("namespace") or ""
        errors: Errors = []
        if group:
            errors += [field_errors.invalid("spec.parentRef.group", group, text) for text in names.dns1123_subdomain(group)]
        for name in ("resource", "name"):
            errors += field_checks.segment(parent.get(name), child("spec.parentRef", name))
        return errors + (field_checks.segment(namespace, "spec.parentRef.namespace") if namespace else [])

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable((obj.get("spec") or {}).get("parentRef"), (old.get("spec") or {}).get("parentRef"), "spec.parentRef")

    def cells(self, obj: Object, now: float) -> list[Any]:
        parent = cells.spec(obj).get("parentRef") or {}
        path = "/".join(str(parent[field]) for field in ("group", "resource", "namespace", "name") if parent.get(field))
        return [cells.name(obj), path]
