"""Pure: flow schemas: which requests belong to which priority level."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.flowcontrol import conditions, mandatory
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_DEFAULT_PRECEDENCE = 1000
_PRECEDENCE_MAX = 10_000
_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")
_SUBJECTS = {"Group": "group", "ServiceAccount": "serviceAccount", "User": "user"}


class FlowSchemaStrategy(Strategy[k8s.FlowSchema]):
    status_keeps = USER_METADATA
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns(
        "Name", "PriorityLevel", "MatchingPrecedence", "DistinguisherMethod", "Age", "MissingPL"
    )

    def default(self, obj: k8s.FlowSchema) -> None:
        spec = obj.setdefault("spec", {})
        spec["matchingPrecedence"] = spec.get("matchingPrecedence") or _DEFAULT_PRECEDENCE

    def validate_spec(self, obj: k8s.FlowSchema) -> Errors:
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
        return errors + [error for rule in spec["rules"] for error in _rule(rule)] + mandatory.schema_errors(obj)

    def validate_status(self, obj: k8s.FlowSchema, old: k8s.FlowSchema) -> Errors:
        return Field(obj)["status"].check(conditions.STATUS)

    def cells(self, obj: k8s.FlowSchema, now: float) -> list[object]:
        spec = obj.get("spec") or {}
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


def _rule(rule: Field) -> Errors:
    errors = [] if rule["subjects"] else rule["subjects"].required("subjects must contain at least one value")
    for subject in rule["subjects"]:
        errors += _subject(subject)
    if not rule["resourceRules"] and not rule["nonResourceRules"]:
        errors += rule.required("at least one of resourceRules and nonResourceRules has to be non-empty")
    for resources in rule["resourceRules"]:
        errors += _resource_rule(resources)
    for urls in rule["nonResourceRules"]:
        errors += _url_rule(urls)
    return errors


def _subject(subject: Field) -> Errors:
    if errors := subject["kind"].otherwise("").one_of(*_SUBJECTS):
        return errors
    kind = subject["kind"].value
    errors += _identity(subject[_SUBJECTS[kind]], kind)
    for other in ("ServiceAccount", "User", "Group"):
        field = _SUBJECTS[other]
        if other != kind and subject[field].is_set:
            errors += subject[field].forbidden(f"{field} is forbidden when subject kind is not '{other}'")
    return errors


def _identity(found: Field, kind: str) -> Errors:
    if not found.is_set:
        return found.required(f"{_SUBJECTS[kind]} is required when subject kind is '{kind}'")
    errors: Errors = []
    if not found["name"]:
        errors += found["name"].required()
    elif kind == "ServiceAccount" and found["name"].value != "*":
        errors += found["name"].text(names.dns1123_subdomain)
    if kind != "ServiceAccount":
        return errors
    if not found["namespace"]:
        return errors + found["namespace"].required("must specify namespace for service account")
    return errors + found["namespace"].text(names.dns1123_label)


def _wildcard_alone(values: Field, others: str) -> Errors:
    if "*" in values.value and len(values.value) > 1:
        return values.invalid(f"if '*' is present, must not specify other {others}")
    return []


def _verbs(verbs: Field) -> Errors:
    if not verbs:
        return verbs.required("verbs must contain at least one value")
    if "*" in verbs.value:
        return _wildcard_alone(verbs, "verbs")
    return [] if set(verbs.value) <= set(_VERBS) else verbs.not_supported(_VERBS)


def _resource_rule(rule: Field) -> Errors:
    errors = _verbs(rule["verbs"])
    for values, what in ((rule["apiGroups"], "api group"), (rule["resources"], "resource")):
        if values:
            errors += _wildcard_alone(values, f"{what}s")
        else:
            errors += values.required(f"resource rules must supply at least one {what}")
    namespaces = rule["namespaces"].otherwise([])
    if not namespaces and not rule["clusterScope"]:
        errors += namespaces.required("resource rules that are not cluster scoped must supply at least one namespace")
    elif "*" in namespaces.value:
        errors += _wildcard_alone(namespaces, "namespaces")
    else:
        for namespace in namespaces:
            for problem in names.dns1123_label(namespace.value):
                errors += namespace.invalid(f"each member of this list must be '*' or a DNS-1123 label; {problem}")
    return errors


def _url_rule(rule: Field) -> Errors:
    errors = _verbs(rule["verbs"])
    urls = rule["nonResourceURLs"]
    if not urls:
        return errors + urls.required("nonResourceURLs must contain at least one value")
    if "*" in urls.value:
        return errors + _wildcard_alone(urls, "non-resource URLs")
    for url in urls:
        if not url:
            errors += url.invalid("must not be empty")
        elif not url.value.startswith("/"):
            errors += url.invalid("must start with slash")
        elif " " in url.value:
            errors += url.invalid("must not contain white-space")
        elif "//" in url.value:
            errors += url.invalid("must not contain double slash")
        elif "*" in url.value[:-1] or (url.value.endswith("*") and not url.value.endswith("/*")):
            errors += url.invalid("wildcard can only do suffix matching")
    return errors
