"""Pure: ingress classes: which controller serves an ingress."""

from kubette.api.validation import field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names, prefixed_paths
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

_CONTROLLER_LENGTH_MAX = 250
_DEFAULT_SHOWN_SINCE_MINOR = 36


class IngressClassStrategy(Strategy[k8s.IngressClass]):
    has_generation = True
    printer_columns = cells.columns("Name", "Controller", "Parameters", "Age")

    def default(self, obj: k8s.IngressClass) -> None:
        parameters = get_in(obj, "spec", "parameters")
        if parameters is not None:
            parameters.setdefault("scope", "Cluster")

    def validate_spec(self, obj: k8s.IngressClass) -> Errors:
        spec = Field(obj)["spec"]
        controller = spec["controller"].otherwise("")
        parameters = spec["parameters"]
        errors = (
            [field_errors.too_long(controller.path, _CONTROLLER_LENGTH_MAX)]
            if len(controller.value) > _CONTROLLER_LENGTH_MAX
            else []
        )
        errors += controller.check(prefixed_paths.domain_prefixed_path)
        return errors + (parameters.check(_class_parameters) if parameters.is_set else [])

    def validate_transition(self, obj: k8s.IngressClass, old: k8s.IngressClass) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        return spec["controller"].otherwise("").same_as(before["controller"].otherwise(""))

    def validate_change(self, obj: k8s.IngressClass, old: k8s.IngressClass) -> Errors:
        return self.validate_transition(obj, old) + self.validate_spec(obj)

    def cells(self, obj: k8s.IngressClass, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        reference = spec.get("parameters")
        shown = "<none>"
        if reference:
            group = f".{reference['apiGroup']}" if reference.get("apiGroup") else ""
            shown = f"{reference.get('kind')}{group}/{reference.get('name')}"
        name = cells.name(obj)
        is_default = meta.annotations(obj).get("ingressclass.kubernetes.io/is-default-class") == "true"
        if is_default and self.minor >= _DEFAULT_SHOWN_SINCE_MINOR:
            name += " (default)"
        return [name, spec.get("controller") or "", shown, cells.age(obj, now)]


def _class_parameters(reference: k8s.IngressClassParametersReference, path: str) -> Errors:
    scope = reference.get("scope")
    namespace = reference.get("namespace")
    errors = field_checks.local_reference(reference, path)
    if scope not in ("Cluster", "Namespace"):
        errors.append(field_errors.not_supported(child(path, "scope"), scope, ("Cluster", "Namespace")))
    elif scope == "Cluster" and namespace is not None:
        errors.append(field_errors.forbidden(child(path, "namespace"), "`parameters.scope` is set to 'Cluster'"))
    elif scope == "Namespace" and namespace is None:
        errors.append(field_errors.required(child(path, "namespace"), "`parameters.scope` is set to 'Namespace'"))
    elif namespace is not None:
        errors += field_errors.malformed(child(path, "namespace"), namespace, names.dns1123_label)
    return errors
