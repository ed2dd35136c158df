"""Pure: every cluster's initial flow schemas and priority levels, up to 1.38 (upstream's `flowcontrol/bootstrap`)."""

from collections.abc import Iterable, Mapping
from typing import Any

from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.stdx import go_booleans

_API_VERSION = "flowcontrol.apiserver.k8s.io/v1"
_AUTOUPDATE = "apf.kubernetes.io/autoupdate-spec"
_ANNOTATIONS = {_AUTOUPDATE: "true"}

# Name, shares, lendable percent, and the queues with their hand size (none: excess requests are rejected).
_LEVELS = (
    ("catch-all", 5, 0, 0, 0),
    ("global-default", 20, 50, 128, 6),
    ("leader-election", 10, 0, 16, 4),
    ("node-high", 40, 25, 64, 6),
    ("system", 30, 33, 64, 6),
    ("workload-high", 40, 50, 128, 6),
    ("workload-low", 100, 90, 128, 6),
)
_EVERYBODY = ("group:system:unauthenticated", "group:system:authenticated")
_CONTROLLERS = ("user:system:kube-controller-manager", "user:system:kube-scheduler")
_SYSTEM_ACCOUNTS = "account:kube-system"
_OF_ENDPOINTS = (
    _CONTROLLERS[0],
    f"{_SYSTEM_ACCOUNTS}/endpoint-controller",
    f"{_SYSTEM_ACCOUNTS}/endpointslicemirroring-controller",
)
_LOCKING = ("get", "create", "update")
_LEASES = ("coordination.k8s.io", ("leases",))
# Name, level, precedence, distinguisher, subjects, and rules (none: all requests).
_SCHEMAS: tuple[tuple[str, str, int, str, tuple[str, ...], str], ...] = (
    ("exempt", "exempt", 1, "", ("group:system:masters",), ""),
    ("probes", "exempt", 2, "", _EVERYBODY, "probes"),
    ("system-leader-election", "leader-election", 100, "ByUser", (*_CONTROLLERS, _SYSTEM_ACCOUNTS), "leases"),
    ("endpoint-controller", "workload-high", 150, "ByUser", _OF_ENDPOINTS, "endpoints"),
    ("workload-leader-election", "leader-election", 200, "ByUser", (_SYSTEM_ACCOUNTS,), "locks"),
    ("system-node-high", "node-high", 400, "ByUser", ("group:system:nodes",), "heartbeats"),
    ("system-nodes", "system", 500, "ByUser", ("group:system:nodes",), ""),
    ("kube-controller-manager", "workload-high", 800, "ByNamespace", _CONTROLLERS[:1], ""),
    ("kube-scheduler", "workload-high", 800, "ByNamespace", _CONTROLLERS[1:], ""),
    ("kube-system-service-accounts", "workload-high", 900, "ByNamespace", (_SYSTEM_ACCOUNTS,), ""),
    ("service-accounts", "workload-low", 9000, "ByUser", ("group:system:serviceaccounts",), ""),
    ("global-default", "global-default", 9900, "ByUser", _EVERYBODY, ""),
    ("catch-all", "catch-all", 10000, "ByUser", _EVERYBODY, ""),
)
# The first minor release that lacks a schema.
_REMOVED_IN = {"endpoint-controller": 34, "workload-leader-election": 34}


def priority_levels() -> list[k8s.PriorityLevelConfiguration]:
    found = [_level("exempt", {"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0, "lendablePercent": 0}})]
    for name, shares, lendable, queues, hand in _LEVELS:
        queuing: k8s.QueuingConfiguration = {"queues": queues, "handSize": hand, "queueLengthLimit": 50}
        response: k8s.LimitResponse = {"type": "Queue", "queuing": queuing} if queues else {"type": "Reject"}
        limited: k8s.LimitedPriorityLevelConfiguration = {
            "nominalConcurrencyShares": shares,
            "lendablePercent": lendable,
            "limitResponse": response,
        }
        found.append(_level(name, {"type": "Limited", "limited": limited}))
    return found


def flow_schemas(minor: int = NEWEST_MINOR) -> list[k8s.FlowSchema]:
    schemas: list[k8s.FlowSchema] = []
    for name, level, precedence, method, subjects, requests in _SCHEMAS:
        if name in _REMOVED_IN and minor >= _REMOVED_IN[name]:
            continue
        spec: k8s.FlowSchemaSpec = {"priorityLevelConfiguration": {"name": level}, "matchingPrecedence": precedence}
        if method:
            spec["distinguisherMethod"] = {"type": method}
        spec["rules"] = [{"subjects": [_subject(one) for one in subjects], **_requests(requests)}]
        schemas.append({"apiVersion": _API_VERSION, "kind": "FlowSchema", "metadata": _metadata(name), "spec": spec})
    return schemas


def unwanted(stored: Iterable[Object], defaults: Iterable[Mapping[str, Any]]) -> list[Object]:
    """Return the objects whose annotation marks them as defaults, although this release has none of that name."""
    names = set(map(meta.name, defaults))
    marked = [one for one in stored if go_booleans.WORDS.get(meta.annotations(one).get(_AUTOUPDATE, ""))]
    return [one for one in marked if meta.name(one) not in names]


def restored(default: Mapping[str, Any], stored: Object) -> Object:
    """Return a stored default object with its edits undone, unless its annotation says that they are to stay."""
    if _is_of_earlier_kubette(stored):
        return stored
    is_mandatory = meta.name(default) in ("catch-all", "exempt")
    wish = meta.annotations(stored).get(_AUTOUPDATE, "")
    is_ours = is_mandatory or go_booleans.WORDS.get(wish, meta.generation(stored) == 1)
    result = dict(stored)
    if is_ours and not (is_mandatory and "exempt" in stored["spec"]):  # The exempt level's shares may be tuned.
        result["spec"] = default["spec"]
    if go_booleans.WORDS.get(wish) != is_ours:
        annotations = {**meta.annotations(stored), _AUTOUPDATE: "true" if is_ours else "false"}
        result["metadata"] = stored["metadata"] | {"annotations": annotations}
    return result


def _is_of_earlier_kubette(stored: Object) -> bool:
    """Return whether a server that kept edits has made the object. An upgrade must not undo its user's work."""
    entries = stored["metadata"].get("managedFields", ())
    return any(entry.get("manager") == "kube-apiserver" and not entry.get("subresource") for entry in entries)


def dangling(schema: k8s.FlowSchema, now: str, *, is_found: bool) -> k8s.FlowSchemaCondition:
    """Return the condition that says whether a schema's priority level exists."""
    level = schema["spec"]["priorityLevelConfiguration"]["name"]
    status, reason, finding = (
        ("False", "Found", "and it exists") if is_found else ("True", "NotFound", "but there is no such object")
    )
    message = f'This FlowSchema references the PriorityLevelConfiguration object named "{level}" {finding}'
    return {"type": "Dangling", "status": status, "lastTransitionTime": now, "reason": reason, "message": message}


def _metadata(name: str) -> k8s.ObjectMeta:
    return {"name": name, "annotations": dict(_ANNOTATIONS)}


def _level(name: str, spec: k8s.PriorityLevelConfigurationSpec) -> k8s.PriorityLevelConfiguration:
    return {"apiVersion": _API_VERSION, "kind": "PriorityLevelConfiguration", "metadata": _metadata(name), "spec": spec}


def _subject(text: str) -> k8s.FlowcontrolSubject:
    kind, _, name = text.partition(":")
    if kind == "account":
        namespace, _, account = name.partition("/")
        return {"kind": "ServiceAccount", "serviceAccount": {"name": account or "*", "namespace": namespace}}
    return {"kind": "User", "user": {"name": name}} if kind == "user" else {"kind": "Group", "group": {"name": name}}


def _resources(
    group: str, resources: tuple[str, ...], verbs: tuple[str, ...] = ("*",), *, cluster: bool = False
) -> k8s.ResourcePolicyRule:
    rule: k8s.ResourcePolicyRule = {
        "verbs": list(verbs),
        "apiGroups": [group],
        "resources": list(resources),
        "namespaces": ["*"],
    }
    return {**rule, "clusterScope": True} if cluster else rule


def _requests(which: str) -> k8s.PolicyRulesWithSubjects:
    if which == "probes":
        return {"nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/healthz", "/readyz", "/livez"]}]}
    if which == "leases":
        return {"resourceRules": [_resources(*_LEASES, _LOCKING)]}
    if which == "endpoints":
        return {"resourceRules": [_resources("", ("endpoints",), _LOCKING)]}
    if which == "locks":
        return {
            "resourceRules": [_resources("", ("endpoints", "configmaps"), _LOCKING), _resources(*_LEASES, _LOCKING)]
        }
    if which == "heartbeats":
        return {"resourceRules": [_resources("", ("nodes", "nodes/status"), cluster=True), _resources(*_LEASES)]}
    return {
        "resourceRules": [_resources("*", ("*",), cluster=True)],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    }
