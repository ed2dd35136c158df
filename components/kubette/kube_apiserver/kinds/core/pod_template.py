"""Pure: pod templates that stand by themselves."""

from typing import Any

from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import (
    feature_fields,
    pod_defaults,
    pod_validation,
    pod_warnings,
    release_rules,
)
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in


class PodTemplateStrategy(Strategy):
    """The core group's PodTemplate objects."""

    rechecks_name = False
    has_generation = True
    printer_columns = cells.columns("Name", "Containers", "Images", "Pod Labels")

    def generation_changes(self, obj: Object, old: Object) -> bool:
        return self.differs(obj, old, "template")

    def default(self, obj: Object) -> None:
        pod_defaults.default_pod_spec(obj.setdefault("template", {}).setdefault("spec", {}))

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        super().prepare_for_create(obj, context)
        feature_fields.drop_disabled(obj["template"]["spec"], None, context.features)
        feature_fields.drop_newer(obj, obj["template"]["spec"], None, self.minor, context.features)

    def prepare_for_update(
        self, obj: Object, old: Object, subresource: str = "", context: Context | None = None
    ) -> None:
        if context is not None:
            feature_fields.drop_disabled(obj["template"]["spec"], old["template"]["spec"], context.features)
            feature_fields.drop_newer(
                obj, obj["template"]["spec"], old["template"]["spec"], self.minor, context.features
            )
        super().prepare_for_update(obj, old, subresource, context)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        return pod_warnings.of_template(Field(obj)["template"], self.minor)

    def validate_ratcheted(self, obj: Object) -> list[FieldError]:
        return release_rules.validate(obj, Field(obj)["template"]["spec"], self.minor)

    def validate_spec(self, obj: Object) -> list[FieldError]:
        return Field(obj)["template"].check_struct(pod_validation.pod_template)

    def cells(self, obj: Object, now: float) -> list[Any]:
        template = obj.get("template") or {}
        return [cells.name(obj), *cells.containers(template), cells.labels(get_in(template, "metadata", "labels"))]
