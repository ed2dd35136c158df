"""Pure: API services: who serves a version of a group."""

import base64

from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.apiregistration import conditions
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Context, Strategy
from kubette.stdx.mappings import get_in

_STATUS = rules.struct(conditions=rules.each(rules.struct(status=rules.word("True", "False", "Unknown"))))


class APIServiceStrategy(Strategy[k8s.APIService]):
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    qualified_finalizers = False
    name_check = staticmethod(names.path_segment)  # the core group's is `v1.`
    initial_status = {}
    printer_columns = cells.columns("Name", "Service", "Available", "Age")

    def default(self, obj: k8s.APIService) -> None:
        service = get_in(obj, "spec", "service")
        if service is not None:
            service.setdefault("port", 443)

    def prepare_for_create(self, obj: k8s.APIService, context: Context) -> None:
        obj["status"] = (
            conditions.status_of({}, conditions.LOCAL, context.now) if get_in(obj, "spec", "service") is None else {}
        )

    def validate_spec(self, obj: k8s.APIService) -> Errors:
        spec = Field(obj)["spec"]
        version = spec["version"]
        group = spec["group"]
        service = spec["service"]
        authorities = spec["caBundle"]
        is_unverified = spec["insecureSkipTLSVerify"]
        errors: Errors = []
        wanted = f"{version.value or ''}.{group.value or ''}"
        for name in ("generateName", "name"):
            given = Field(obj)["metadata"][name]
            if given and not names.path_segment(given.value) and given.value != wanted:
                errors += given.invalid(f'must be `spec.version+"."+spec.group`: "{wanted}"')
        if group:
            errors += group.text(names.dns1123_subdomain)
        elif version.value != "v1":
            errors += group.required("only v1 may have an empty group and it better be legacy kube")
        errors += version.text(names.dns1035_label)
        for name, high in (("groupPriorityMinimum", 20000), ("versionPriority", 1000)):
            if not 0 < (spec[name].value or 0) <= high:
                errors += spec[name].otherwise(0).invalid(f"must be positive and less than {high}")
        if not service.is_set:
            if authorities:
                errors += authorities.showing(f"{len(base64.b64decode(authorities.value))} bytes").invalid(
                    "local APIServices may not have a caBundle"
                )
            return errors + (
                is_unverified.invalid("local APIServices may not have insecureSkipTLSVerify") if is_unverified else []
            )
        errors += [error for name in ("namespace", "name") if not service[name] for error in service[name].required()]
        port = service["port"].otherwise(0)
        errors += [
            error for text in names.port_number(port.value) for error in port.invalid(f"port is not valid: {text}")
        ]
        return errors + (
            is_unverified.invalid("may not be true if caBundle is present") if is_unverified and authorities else []
        )

    def validate_status(self, obj: k8s.APIService, old: k8s.APIService) -> Errors:
        return Field(obj)["status"].check(_STATUS)

    def cells(self, obj: k8s.APIService, now: float) -> list[object]:
        service = get_in(obj, "spec", "service")
        shown = f"{service.get('namespace')}/{service.get('name')}" if service else "Local"
        condition = meta.condition(obj, "Available")
        available = "Unknown"
        if condition is not None:
            available = str(condition.get("status"))
            if available != "True" and condition.get("reason"):
                available += f" ({condition['reason']})"
        return [cells.name(obj), shown, available, cells.age(obj, now)]
