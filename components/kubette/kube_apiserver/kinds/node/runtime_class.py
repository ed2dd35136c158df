"""Pure: runtime classes: how containers of a pod are run, and what that costs its node."""

from typing import Any

from kubette.apimachinery import names, object_meta
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults, resource_validation, scheduling_validation
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

Errors = list[FieldError]


class RuntimeClassStrategy(Strategy):
    qualified_finalizers = False
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Handler", "Age")

    def default(self, obj: Object) -> None:
        pod_defaults.round_up(get_in(obj, "overhead", "podFixed"))

    def validate_spec(self, obj: Object) -> Errors:
        runtime = Field(obj)
        errors = runtime["handler"].text(names.dns1123_label)
        if fixed := runtime["overhead"]["podFixed"]:
            # Upstream checks them as the limits of a container, and calls them so.
            errors += resource_validation.of_container({"limits": fixed.value}, set(), runtime["overhead"].path)
        errors += runtime["scheduling"]["nodeSelector"].check(object_meta.labels)
        tolerations = runtime["scheduling"]["tolerations"].otherwise([])
        twice = tolerations.showing(None)["tolerations"]  # upstream says it twice
        errors += tolerations.named_as(twice).check(scheduling_validation.tolerations)
        seen = set()
        for toleration in tolerations:
            if (identity := str(sorted(toleration.value.items()))) in seen:
                errors += toleration.duplicate()
            seen.add(identity)
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return Field(obj)["handler"].otherwise("").same_as(Field(old)["handler"])

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), obj.get("handler") or "", cells.age(obj, now)]
