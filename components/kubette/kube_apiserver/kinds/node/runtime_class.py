"""Pure: runtime classes: how containers of a pod are run, and what that costs its node."""

from kubette.api.pod_spec import resource_validation, scheduling_validation
from kubette.api.validation import resource_lists
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import node_labels
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

# Only the wording changed in these releases.
_PLAIN_TOLERATION_PATHS_SINCE_MINOR = 35
_REQUIRED_HANDLER_SINCE_MINOR = 36


class RuntimeClassStrategy(Strategy[k8s.RuntimeClass]):
    allow_unconditional_update = False
    qualified_finalizers = False
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Handler", "Age")

    def default(self, obj: k8s.RuntimeClass) -> None:
        resource_lists.round_up(get_in(obj, "overhead", "podFixed"))

    def validate_spec(self, obj: k8s.RuntimeClass) -> Errors:
        runtime = Field(obj)
        handler = runtime["handler"]
        is_missing = not handler and self.minor >= _REQUIRED_HANDLER_SINCE_MINOR
        errors = handler.required() if is_missing else handler.text(names.dns1123_label)
        if fixed := runtime["overhead"]["podFixed"]:
            # Upstream checks them as the limits of a container, and calls them so.
            errors += resource_validation.of_container({"limits": fixed.value}, set(), runtime["overhead"].path)
        errors += runtime["scheduling"]["nodeSelector"].check(object_meta.labels)
        tolerations = runtime["scheduling"]["tolerations"].otherwise([])
        blamed = tolerations
        if self.minor < _PLAIN_TOLERATION_PATHS_SINCE_MINOR:
            blamed = tolerations.named_as(tolerations.showing(None)["tolerations"])
        errors += blamed.check(scheduling_validation.tolerations)
        seen = set()
        for toleration in tolerations:
            identity = tuple(map(toleration.value.get, ("key", "operator", "value", "effect")))
            if identity in seen:
                errors += toleration.duplicate()
            seen.add(identity)
        return errors

    def validate_transition(self, obj: k8s.RuntimeClass, old: k8s.RuntimeClass) -> Errors:
        return Field(obj)["handler"].otherwise("").same_as(Field(old)["handler"])

    def warnings(self, obj: k8s.RuntimeClass, old: k8s.RuntimeClass | None = None) -> list[str]:
        deprecated = node_labels.deprecated(self.minor)
        selector = Field(obj)["scheduling"]["nodeSelector"]
        return [f"{selector.path}: {deprecated[label]}" for label in selector.value or () if label in deprecated]

    def cells(self, obj: k8s.RuntimeClass, now: float) -> list[object]:
        return [cells.name(obj), obj.get("handler") or "", cells.age(obj, now)]
