"""Pure: API services: who serves a version of a group."""

from typing import Any

from kubette.apimachinery import field_errors, meta, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.apiregistration import conditions
from kubette.kube_apiserver.kinds.shared import rules
from kubette.kube_apiserver.kinds.strategy import Context, Object, Strategy

Errors = list[FieldError]

_STATUS = rules.struct(conditions=rules.each(rules.struct(status=rules.word("True", "False", "Unknown"))))


class APIServiceStrategy(Strategy):
    qualified_finalizers = False
    name_check = staticmethod(names.path_segment)  # the core group's is `v1.`
    initial_status = {}
    printer_columns = cells.columns("Name", "Service", "Available", "Age")

    def default(self, obj: Object) -> None:
        service = (obj.get("spec") or {}).get("service")
        if service is not None:
            service.setdefault("port", 443)

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        obj["status"] = conditions.status_of({}, conditions.LOCAL, context.now) if cells.spec(obj).get("service") is None else {}

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors: Errors = []
        version, group = spec.get("version") or "", spec.get("group") or ""
        text = f'must be `spec.version+"."+spec.group`: "{version}.{group}"'
        for name in ("generateName", "name"):
            given = (obj.get("metadata") or {}).get(name)
            if given and not names.path_segment(given) and given != f"{version}.{group}":
                errors.append(field_errors.invalid(f"metadata.{name}", given, text))
        if not group and version != "v1":
            errors.append(field_errors.required("spec.group", "only v1 may have an empty group and it better be legacy kube"))
        elif group:
            errors += [field_errors.invalid("spec.group", group, text) for text in names.dns1123_subdomain(group)]
        errors += [field_errors.invalid("spec.version", version, text) for text in names.dns1035_label(version)]
        for name, high in (("groupPriorityMinimum", 20000), ("versionPriority", 1000)):
            value = spec.get(name) or 0
            if not 0 < value <= high:
                errors.append(field_errors.invalid(child("spec", name), value, f"must be positive and less than {high}"))
        service = spec.get("service")
        if service is None:
            if spec.get("caBundle"):
                errors.append(field_errors.invalid("spec.caBundle", f"{len(spec['caBundle'])} bytes", "local APIServices may not have a caBundle"))
            if spec.get("insecureSkipTLSVerify"):
                text = "local APIServices may not have insecureSkipTLSVerify"
                errors.append(field_errors.invalid("spec.insecureSkipTLSVerify", True, text))
            return errors
        errors += [field_errors.required(child("spec.service", name)) for name in ("namespace", "name") if not service.get(name)]
        port = service.get("port") or 0
        errors += [field_errors.invalid("spec.service.port", port, f"port is not valid: {text}") for text in names.port_number(port)]
        if spec.get("insecureSkipTLSVerify") and spec.get("caBundle"):
            text = "may not be true if caBundle is present"
            errors.append(field_errors.invalid("spec.insecureSkipTLSVerify", True, text))
        return errors

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return _STATUS(obj.get("status"), "status")

    def cells(self, obj: Object, now: float) -> list[Any]:
        service = cells.spec(obj).get("service")
        shown = f"{service.get('namespace')}/{service.get('name')}" if service else "Local"
        condition = meta.condition(obj, "Available")
        available = "Unknown"
        if condition is not None:
            available = str(condition.get("status"))
            if available != "True" and condition.get("reason"):
                available += f" ({condition['reason']})"
        return [cells.name(obj), shown, available, cells.age(obj, now)]
