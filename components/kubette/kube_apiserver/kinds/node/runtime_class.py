"""Pure: runtime classes: how containers of a pod are run, and what that costs its node."""

from kubette.apimachinery import k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults, resource_validation, scheduling_validation
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in


class RuntimeClassStrategy(Strategy[k8s.RuntimeClass]):
    allow_unconditional_update = False
    qualified_finalizers = False
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Handler", "Age")

    def default(self, obj: k8s.RuntimeClass) -> None:
        pod_defaults.round_up(get_in(obj, "overhead", "podFixed"))

    def validate_spec(self, obj: k8s.RuntimeClass) -> Errors:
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

    def validate_transition(self, obj: k8s.RuntimeClass, old: k8s.RuntimeClass) -> Errors:
        return Field(obj)["handler"].otherwise("").same_as(Field(old)["handler"])

    def cells(self, obj: k8s.RuntimeClass, now: float) -> list[object]:
        return [cells.name(obj), obj.get("handler") or "", cells.age(obj, now)]
