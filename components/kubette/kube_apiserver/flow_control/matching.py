"""Pure: whether a FlowSchema matches a request, and which flow of it the request belongs to."""

from collections.abc import Sequence

from kubette.apimachinery import k8s
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes, UserInfo
from kubette.stdx.mappings import get_in


def precedence(schema: k8s.FlowSchema) -> tuple[int, str]:
    """Return the schema's sort key. The first schema that matches a request is used."""
    return schema["spec"]["matchingPrecedence"], schema["metadata"]["name"]


def rules_for(schema: k8s.FlowSchema, user: UserInfo) -> list[k8s.PolicyRulesWithSubjects]:
    matching = []
    for rule in schema["spec"].get("rules") or ():
        if any(_is(user, subject) for subject in rule["subjects"]):
            matching.append(rule)
    return matching


def covers(rule: k8s.PolicyRulesWithSubjects, asked: AuthzAttributes) -> bool:
    if asked.is_resource:
        return any(_covers_resource(each, asked) for each in rule.get("resourceRules") or ())
    return any(_covers_path(each, asked) for each in rule.get("nonResourceRules") or ())


def flow(schema: k8s.FlowSchema, asked: AuthzAttributes) -> str:
    method = get_in(schema["spec"], "distinguisherMethod", "type")
    return (
        f"{schema['metadata']['name']}/"
        f"{asked.user.name if method == 'ByUser' else asked.namespace if method == 'ByNamespace' else ''}"
    )


def _is(user: UserInfo, subject: k8s.FlowcontrolSubject) -> bool:
    if subject["kind"] == "User":
        return subject["user"]["name"] in ("*", user.name)
    if subject["kind"] == "Group":
        return subject["group"]["name"] in ("*", *user.groups)
    account = subject["serviceAccount"]
    (prefix, _, name) = user.name.rpartition(":")
    return prefix == f"system:serviceaccount:{account['namespace']}" and account["name"] in ("*", name)


def _has(listed: Sequence[str], value: str) -> bool:
    return "*" in listed or value in listed


def _covers_resource(rule: k8s.ResourcePolicyRule, asked: AuthzAttributes) -> bool:
    resource = f"{asked.resource}/{asked.subresource}" if asked.subresource else asked.resource
    if not (
        _has(rule["resources"], resource) and _has(rule["verbs"], asked.verb) and _has(rule["apiGroups"], asked.group)
    ):
        return False
    return _has(rule.get("namespaces") or (), asked.namespace) if asked.namespace else bool(rule.get("clusterScope"))


def _covers_path(rule: k8s.NonResourcePolicyRule, asked: AuthzAttributes) -> bool:
    """Return whether a non-resource rule matches the request. A path also covers everything below it."""
    below = (
        url in ("*", asked.path) or asked.path.startswith(url.removesuffix("*").rstrip("/") + "/")
        for url in rule["nonResourceURLs"]
    )
    return _has(rule["verbs"], asked.verb) and any(below)
