"""Pure: whether a rule of a webhook or an admission policy selects a request (upstream: admission's rules.Matcher)."""

from collections.abc import Mapping
from typing import Any

from kubette.apimachinery.gvk import GroupVersionResource

Rule = Mapping[str, Any]

_REVIEW_GROUPS = ("authentication.k8s.io", "authorization.k8s.io")


def is_review(group: str, resource: str) -> bool:
    """Return whether the resource is a question about a user, such as `tokenreviews`, which nothing stores."""
    return group in _REVIEW_GROUPS and resource.endswith("reviews")


def covers(
    rule: Rule, operation: str, resource: GroupVersionResource, subresource: str, *, is_namespaced: bool
) -> bool:
    """Return whether a rule selects this operation on exactly this version of a resource."""
    if not _lists(rule, "apiVersions", resource.version):
        return False
    return covers_some_version(rule, operation, resource, subresource, is_namespaced=is_namespaced)


def covers_some_version(
    rule: Rule, operation: str, resource: GroupVersionResource, subresource: str, *, is_namespaced: bool
) -> bool:
    """Do the same as `covers`, but do not compare the versions."""
    if not _lists(rule, "operations", operation) or not _lists(rule, "apiGroups", resource.group):
        return False
    scope = "Namespaced" if is_namespaced else "Cluster"
    if rule.get("scope", "*") not in ("*", scope):
        return False
    for pattern in rule.get("resources") or ():
        main, _, sub = pattern.partition("/")
        if main in ("*", resource.resource) and sub in ("*", subresource):
            return True
    return False


def covers_name(rule: Rule, name: str) -> bool:
    """Return whether a rule selects an object of this name. A rule without names selects every object."""
    names = rule.get("resourceNames")
    return not names or name in names


def _lists(rule: Rule, field: str, wanted: str) -> bool:
    given = rule.get(field) or ()
    return wanted in given or "*" in given
