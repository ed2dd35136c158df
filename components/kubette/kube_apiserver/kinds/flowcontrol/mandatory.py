"""Pure: the fixed specs of the objects named `exempt` and `catch-all`.

They guarantee that every request has a priority level, and that an administrator's requests never wait.
"""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.field_errors import Errors


def _all_requests_of(*groups: str) -> k8s.PolicyRulesWithSubjects:
    return {
        "subjects": [{"kind": "Group", "group": {"name": name}} for name in groups],
        "resourceRules": [
            {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": True}
        ],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    }


_SCHEMAS: dict[str, k8s.FlowSchemaSpec] = {
    "exempt": {
        "priorityLevelConfiguration": {"name": "exempt"},
        "matchingPrecedence": 1,
        "rules": [_all_requests_of("system:masters")],
    },
    "catch-all": {
        "priorityLevelConfiguration": {"name": "catch-all"},
        "matchingPrecedence": 10_000,
        "distinguisherMethod": {"type": "ByUser"},
        "rules": [_all_requests_of("system:unauthenticated", "system:authenticated")],
    },
}
_CATCH_ALL_LEVEL: k8s.PriorityLevelConfigurationSpec = {
    "type": "Limited",
    "limited": {"nominalConcurrencyShares": 5, "lendablePercent": 0, "limitResponse": {"type": "Reject"}},
}


def schema_errors(obj: k8s.FlowSchema) -> Errors:
    name = meta.name(obj)
    spec = Field(obj)["spec"]
    if name in _SCHEMAS and spec.value != _SCHEMAS[name]:
        return spec.invalid(f"spec of '{name}' must equal the fixed value")
    return []


def level_errors(obj: k8s.PriorityLevelConfiguration) -> Errors:
    name = meta.name(obj)
    spec = Field(obj)["spec"]
    if name == "catch-all" and spec.value != _CATCH_ALL_LEVEL:
        return spec.invalid(f"spec of '{name}' must equal the fixed value")
    if name == "exempt" and (spec["type"].value != "Exempt" or spec["limited"].is_set):
        return spec.invalid(f"spec of '{name}' except the 'spec.exempt' field must equal the fixed value")
    return []
