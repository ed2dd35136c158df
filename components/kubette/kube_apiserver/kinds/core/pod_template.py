"""Pure: pod templates that stand by themselves."""

from kubette.api.pod_spec import pod_defaults, pod_validation
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_warnings
from kubette.kube_apiserver.kinds.shared import workload
from kubette.stdx.mappings import get_in


class PodTemplateStrategy(workload.TemplateStrategy[k8s.PodTemplate]):
    """The core group's PodTemplate objects."""

    rechecks_name = False
    printer_columns = cells.columns("Name", "Containers", "Images", "Pod Labels")

    def generation_changes(self, obj: k8s.PodTemplate, old: k8s.PodTemplate) -> bool:
        return self.differs(obj, old, "template")

    def default(self, obj: k8s.PodTemplate) -> None:
        pod_defaults.default_pod_spec(obj.setdefault("template", {}).setdefault("spec", {}))

    def template(self, obj: k8s.PodTemplate) -> Field:
        return Field(obj)["template"]

    def warnings(self, obj: k8s.PodTemplate, old: k8s.PodTemplate | None = None) -> list[str]:
        return pod_warnings.of_template(Field(obj)["template"], self.minor)

    def validate_spec(self, obj: k8s.PodTemplate) -> list[FieldError]:
        return Field(obj)["template"].check_struct(pod_validation.pod_template)

    def cells(self, obj: k8s.PodTemplate, now: float) -> list[object]:
        template = obj.get("template") or {}
        return [cells.name(obj), *cells.containers(template), cells.labels(get_in(template, "metadata", "labels"))]
