"""Pure: requests to rewrite all objects of a resource with the current storage version and encryption key."""

import re

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.conditions import condition_list
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_ENDS = {"Succeeded": "success", "Failed": "failed"}


class StorageVersionMigrationStrategy(Strategy[k8s.StorageVersionMigration]):
    initial_status = {}
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Resource", "Status")

    def default(self, obj: k8s.StorageVersionMigration) -> None:
        obj.setdefault("spec", {}).setdefault("resource", {}).setdefault("group", "")

    def validate_spec(self, obj: k8s.StorageVersionMigration) -> Errors:
        target = Field(obj)["spec"]["resource"]
        errors = [] if target["resource"] else target["resource"].required("resource is required to be set")
        for name, check in ((target["resource"], names.dns1035_label), (target["group"], names.dns1123_subdomain)):
            if name and (problems := check(name.value)):
                errors += name.invalid(",".join(problems))
        return errors

    def validate_transition(self, obj: k8s.StorageVersionMigration, old: k8s.StorageVersionMigration) -> Errors:
        return Field(obj)["spec"].same_as(Field(old)["spec"])

    def validate_status(self, obj: k8s.StorageVersionMigration, old: k8s.StorageVersionMigration) -> Errors:
        status = Field(obj)["status"]
        before = Field(old)["status"]
        errors: Errors = []
        if (version := status["resourceVersion"]) and not re.fullmatch("[1-9][0-9]*", version.value):
            errors += version.invalid(f"resource version is not well formed: {version.value}")
        errors += status["conditions"].check(condition_list(self.minor))
        if before["resourceVersion"]:
            errors += status["resourceVersion"].otherwise("").same_as(before["resourceVersion"])
        ends = [end for condition, end in _ENDS.items() if meta.is_condition_true(obj, condition)]
        ended = [end for condition, end in _ENDS.items() if meta.is_condition_true(old, condition)]
        problems = ["Both success and failed conditions cannot be true at the same time"] if len(ends) > 1 else []
        problems += [
            f"{end.title()} condition cannot be set to false once it is true" for end in ended if end not in ends
        ]
        return errors + [error for why in problems for error in status["conditions"].invalid(why)]

    def cells(self, obj: k8s.StorageVersionMigration, now: float) -> list[object]:
        resource = get_in(obj, "spec", "resource", default={})
        state = "Unknown"
        for condition in get_in(obj, "status", "conditions", default=()):
            if condition.get("status") == "True" and condition.get("type") in ("Running", *_ENDS):
                state = condition["type"]
        return [cells.name(obj), f"{resource.get('resource', '')}.{resource.get('group', '')}".removesuffix("."), state]
