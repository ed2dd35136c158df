"""Pure: flow schemas: which requests belong to which priority level."""

from typing import Any

from kubette.apimachinery import field_errors, meta, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.flowcontrol import conditions
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

Errors = list[FieldError]

_DEFAULT_PRECEDENCE = 1000
_PRECEDENCE_MAX = 10_000
_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")
_SUBJECTS = {"Group": "group", "ServiceAccount": "serviceAccount", "User": "user"}


class FlowSchemaStrategy(Strategy):
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns(
        "Name", "PriorityLevel", "MatchingPrecedence", "DistinguisherMethod", "Age", "MissingPL"
    )

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec["matchingPrecedence"] = spec.get("matchingPrecedence") or _DEFAULT_PRECEDENCE

    def validate_spec(self, obj: Object) -> Errors:
        spec = Field(obj)["spec"]
        precedence = spec["matchingPrecedence"].otherwise(0)
        method = spec["distinguisherMethod"]
        level = spec["priorityLevelConfiguration"]["name"]
        errors = precedence.invalid("must be a positive value") if precedence.value <= 0 else []
        if precedence.value > _PRECEDENCE_MAX:
            errors += precedence.invalid(f"must not be greater than {_PRECEDENCE_MAX}")
        if precedence.value == 1 and meta.name(obj) != "exempt":
            errors += precedence.invalid("only the schema named 'exempt' may have matchingPrecedence 1")
        if method.is_set and method["type"].value not in ("ByNamespace", "ByUser"):
            errors += (
                method["type"].showing({"Type": method["type"].value or ""}).not_supported(("ByNamespace", "ByUser"))
            )
        errors += level.text(names.dns1123_subdomain) if level else level.required("must reference a priority level")
        return errors + [error for rule in spec["rules"] for error in rule.check(_rule)]

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return Field(obj)["status"].check(conditions.STATUS)

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        method = spec.get("distinguisherMethod") or {}
        dangling = meta.condition(obj, "Dangling")
        level = get_in(spec, "priorityLevelConfiguration", "name") or ""
        missing = "?" if dangling is None else str(dangling.get("status"))
        return [
            cells.name(obj),
            level,
            spec.get("matchingPrecedence") or 0,
            method.get("type") or "<none>",
            cells.age(obj, now),
            missing,
        ]


def _rule(rule: Object, path: str) -> Errors:
    errors: Errors = []
    if not rule.get("subjects"):
        errors.append(field_errors.required(child(path, "subjects"), "subjects must contain at least one value"))
    for index, subject in enumerate(rule.get("subjects") or []):
        errors += _subject(subject, child(child(path, "subjects"), index))
    if not rule.get("resourceRules") and not rule.get("nonResourceRules"):
        errors.append(
            field_errors.required(path, "at least one of resourceRules and nonResourceRules has to be non-empty")
        )
    for index, resources in enumerate(rule.get("resourceRules") or []):
        errors += _resource_rule(resources, child(child(path, "resourceRules"), index))
    for index, urls in enumerate(rule.get("nonResourceRules") or []):
        errors += _url_rule(urls, child(child(path, "nonResourceRules"), index))
    return errors


def _subject(subject: Object, path: str) -> Errors:
    kind = subject.get("kind") or ""
    if kind not in _SUBJECTS:
        return [field_errors.not_supported(child(path, "kind"), kind, tuple(_SUBJECTS))]
    errors: Errors = []
    for other, field in _SUBJECTS.items():
        if other != kind and subject.get(field) is not None:
            errors.append(
                field_errors.forbidden(child(path, field), f"{field} is forbidden when subject kind is not '{other}'")
            )
    field = _SUBJECTS[kind]
    found = subject.get(field)
    where = child(path, field)
    if found is None:
        return [*errors, field_errors.required(where, f"{field} is required when subject kind is '{kind}'")]
    name = found.get("name") or ""
    if not name:
        errors.append(field_errors.required(child(where, "name")))
    elif kind == "ServiceAccount" and name != "*":
        errors += [field_errors.invalid(child(where, "name"), name, text) for text in names.dns1123_subdomain(name)]
    if kind == "ServiceAccount":
        namespace = found.get("namespace") or ""
        if not namespace:
            errors.append(
                field_errors.required(child(where, "namespace"), "must specify namespace for service account")
            )
        else:
            errors += [
                field_errors.invalid(child(where, "namespace"), namespace, text)
                for text in names.dns1123_label(namespace)
            ]
    return errors


def _verbs(rule: Object, path: str) -> Errors:
    verbs = rule.get("verbs") or []
    where = child(path, "verbs")
    if not verbs:
        return [field_errors.required(where, "verbs must contain at least one value")]
    if "*" in verbs:
        return (
            []
            if len(verbs) == 1
            else [field_errors.invalid(where, verbs, "if '*' is present, must not specify other verbs")]
        )
    return [] if set(verbs) <= set(_VERBS) else [field_errors.not_supported(where, verbs, _VERBS)]


def _resource_rule(rule: Object, path: str) -> Errors:
    errors = _verbs(rule, path)
    for field, what, others in (("apiGroups", "api group", "api groups"), ("resources", "resource", "resources")):
        values = rule.get(field) or []
        where = child(path, field)
        if not values:
            errors.append(field_errors.required(where, f"resource rules must supply at least one {what}"))
        elif "*" in values and len(values) > 1:
            errors.append(field_errors.invalid(where, values, f"if '*' is present, must not specify other {others}"))
    namespaces = rule.get("namespaces") or []
    where = child(path, "namespaces")
    if not namespaces and not rule.get("clusterScope"):
        errors.append(
            field_errors.required(
                where, "resource rules that are not cluster scoped must supply at least one namespace"
            )
        )
    elif "*" in namespaces:
        if len(namespaces) > 1:
            errors.append(
                field_errors.invalid(where, namespaces, "if '*' is present, must not specify other namespaces")
            )
    else:
        for index, namespace in enumerate(namespaces):
            errors += [
                field_errors.invalid(child(where, index), namespace, text) for text in names.dns1123_label(namespace)
            ]
    return errors


def _url_rule(rule: Object, path: str) -> Errors:
    errors = _verbs(rule, path)
    urls = rule.get("nonResourceURLs") or []
    where = child(path, "nonResourceURLs")
    if not urls:
        return [*errors, field_errors.required(where, "nonResourceURLs must contain at least one value")]
    if "*" in urls:
        text = "if '*' is present, must not specify other non-resource URLs"
        return errors if len(urls) == 1 else [*errors, field_errors.invalid(where, urls, text)]
    for index, url in enumerate(urls):
        if not url:
            errors.append(field_errors.required(child(where, index)))
        elif not url.startswith("/"):
            errors.append(field_errors.invalid(child(where, index), url, "must start with slash"))
        elif "*" in url[:-1] or (url.endswith("*") and not url.endswith("/*")):
            errors.append(field_errors.invalid(child(where, index), url, "wildcard can only do suffix matching"))
    return errors
