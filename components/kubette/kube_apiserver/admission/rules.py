"""Pure: defaults and validates a RuleWithOperations, by which webhooks and policies select requests."""

from typing import Literal

from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import Errors, child

OPERATIONS = ("*", "CONNECT", "CREATE", "DELETE", "UPDATE")
SCOPES = ("*", "Cluster", "Namespaced")


def default(rule: k8s.RuleWithOperations) -> None:
    rule.setdefault("scope", "*")


def validate(rule: k8s.RuleWithOperations, path: str) -> Errors:
    errors = _choice(rule, "operations", "operations", path)
    for index, operation in enumerate(rule.get("operations") or ()):
        if operation not in OPERATIONS:
            errors.append(field_errors.not_supported(child(child(path, "operations"), index), operation, OPERATIONS))
    errors += _choice(rule, "apiGroups", "API groups", path) + _choice(rule, "apiVersions", "API versions", path)
    errors += [
        field_errors.required(child(child(path, "apiVersions"), at))
        for at, one in enumerate(rule.get("apiVersions") or ())
        if not one
    ]
    errors += _resources(rule.get("resources") or [], child(path, "resources"))
    if rule.get("scope", "*") not in SCOPES:
        errors.append(field_errors.not_supported(child(path, "scope"), rule["scope"], SCOPES))
    return errors


def _choice(
    rule: k8s.RuleWithOperations, name: Literal["operations", "apiGroups", "apiVersions"], what: str, path: str
) -> Errors:
    """Check that a list has either some values or only the wildcard."""
    given = rule.get(name)
    if not given:
        return [field_errors.required(child(path, name))]
    if len(given) > 1 and "*" in given:
        return [field_errors.invalid(child(path, name), given, f"if '*' is present, must not specify other {what}")]
    return []


def _resources(given: list[str], path: str) -> Errors:
    errors = [] if given else [field_errors.required(path)]
    for index, one in enumerate(given):
        resource, slash, subresource = one.partition("/")
        if not one:
            errors.append(field_errors.required(child(path, index)))
        covering = [wider for wider in (f"{resource}/*", f"*/{subresource}") if slash and wider in given[:index]]
        errors += [
            field_errors.invalid(child(path, index), one, f"if '{wider}' is present, must not specify {one}")
            for wider in covering
        ]
    if len(given) > 1 and "*/*" in given:
        errors.append(field_errors.invalid(path, given, "if '*/*' is present, must not specify other resources"))
    # Upstream lets the wildcard pass when it comes last.
    if "*" in given and [one for one in given if one and "/" not in one][-1] != "*":
        errors.append(
            field_errors.invalid(
                path, given, "if '*' is present, must not specify other resources without subresources"
            )
        )
    return errors
