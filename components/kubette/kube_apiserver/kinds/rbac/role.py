"""Pure: roles: which verbs are allowed on what."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds.strategy import Strategy


def _rules(rules: list[k8s.PolicyRule], path: str, *, cluster: bool) -> Errors:
    errors: Errors = []
    for index, rule in enumerate(rules):
        where = child(path, index)
        if not rule.get("verbs"):
            errors.append(field_errors.required(child(where, "verbs"), "verbs must contain at least one value"))
        if rule.get("nonResourceURLs"):
            if not cluster:
                text = "namespaced rules cannot apply to non-resource URLs"
                errors.append(field_errors.invalid(child(where, "nonResourceURLs"), rule["nonResourceURLs"], text))
            if rule.get("apiGroups") or rule.get("resources") or rule.get("resourceNames"):
                text = "rules cannot apply to both regular resources and non-resource URLs"
                errors.append(field_errors.invalid(child(where, "nonResourceURLs"), rule["nonResourceURLs"], text))
            continue
        if not rule.get("apiGroups"):
            errors.append(
                field_errors.required(child(where, "apiGroups"), "resource rules must supply at least one api group")
            )
        if not rule.get("resources"):
            errors.append(
                field_errors.required(child(where, "resources"), "resource rules must supply at least one resource")
            )
    return errors


class RoleStrategy(Strategy[k8s.Role]):
    name_check = staticmethod(names.path_segment)
    allow_create_on_update = True

    def default(self, obj: k8s.Role) -> None:
        # A Go slice without omitempty: written even when empty.
        obj.setdefault("rules", None)

    def validate_spec(self, obj: k8s.Role) -> Errors:
        cluster = not self.kind.namespaced
        errors = Field(obj)["rules"].otherwise([]).check(_rules, cluster=cluster)
        aggregation = Field(obj)["aggregationRule"]
        selectors = aggregation["clusterRoleSelectors"]
        if cluster and aggregation.is_set and not selectors:
            errors += selectors.required("at least one clusterRoleSelector required if aggregationRule is non-nil")
        for selector in selectors:
            if problems := selector.check(object_meta.label_selector):
                errors += problems + selector.showing(None).invalid("invalid label selector.")
        return errors
