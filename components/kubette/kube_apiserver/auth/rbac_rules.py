"""Pure: what a PolicyRule allows (upstream: pkg/registry/rbac/validation)."""

from collections.abc import Sequence

from kubette.api.policy_rules import Rule, path_matches
from kubette.apimachinery import k8s
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes, UserInfo

SERVICE_ACCOUNT_PREFIX = "system:serviceaccount:"


def allows(rule: Rule, attrs: AuthzAttributes) -> bool:
    """Return whether this rule allows the request."""
    verbs = rule.get("verbs") or ()
    if attrs.verb not in verbs and "*" not in verbs:
        return False
    if not attrs.is_resource:
        return any(path_matches(pattern, attrs.path) for pattern in rule.get("nonResourceURLs") or ())
    groups = rule.get("apiGroups") or ()
    if attrs.group not in groups and "*" not in groups:
        return False
    if not _resource_matches(rule.get("resources") or (), attrs.resource, attrs.subresource):
        return False
    names = rule.get("resourceNames")
    return not names or attrs.name in names


def _resource_matches(resources: Sequence[str], resource: str, subresource: str) -> bool:
    if "*" in resources:
        return True
    if not subresource:
        return resource in resources
    return f"{resource}/{subresource}" in resources or f"*/{subresource}" in resources


def subject_matches(subject: k8s.Subject, user: UserInfo, binding_namespace: str) -> bool:
    """Return whether a binding's subject names this user."""
    match subject["kind"]:
        case "User":
            return subject["name"] == user.name
        case "Group":
            return subject["name"] in user.groups
        case "ServiceAccount":
            namespace = subject.get("namespace") or binding_namespace
            return bool(namespace) and user.name == f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{subject['name']}"
    return False


def describe_grant(binding: k8s.RoleBinding, subject: k8s.Subject) -> str:
    """Describe a binding for the reason of an allowed request. Namespaced names are written as name/namespace."""
    metadata = binding["metadata"]
    reference = binding["roleRef"]
    namespace = metadata.get("namespace", "")
    kind, name = (
        ("RoleBinding", f"{metadata['name']}/{namespace}") if namespace else ("ClusterRoleBinding", metadata["name"])
    )
    who = subject["name"]
    if subject["kind"] == "ServiceAccount":
        who = f"{who}/{subject.get('namespace') or namespace}"
    return f'{kind} "{name}" of {reference["kind"]} "{reference["name"]}" to {subject["kind"]} "{who}"'
