"""Flow schemas, priority levels and runtime classes."""

from typing import Any

import pytest

from harness.kube_api.strategies import complaints, created, strategy
from kubette.kube_apiserver.bootstrap import flow_control

NOW = "2026-01-01T00:00:00Z"
SCHEMA = {
    "priorityLevelConfiguration": {"name": "global-default"},
    "rules": [
        {
            "subjects": [{"kind": "Group", "group": {"name": "devs"}}],
            "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/metrics"]}],
        }
    ],
}


def test_the_objects_of_every_cluster_are_valid_and_complete() -> None:
    for resource, objects in (
        ("flowschemas", flow_control.flow_schemas()),
        ("prioritylevelconfigurations", flow_control.priority_levels()),
    ):
        for obj in objects:
            spec = str(obj["spec"])
            assert complaints(resource, obj) == []
            assert str(obj["spec"]) == spec
    levels = {level["metadata"]["name"] for level in flow_control.priority_levels()}
    assert {schema["spec"]["priorityLevelConfiguration"]["name"] for schema in flow_control.flow_schemas()} == levels


@pytest.mark.parametrize(
    ("spec", "complaint"),
    [
        (
            {"matchingPrecedence": 1},
            "spec.matchingPrecedence: Invalid value: 1: only the schema named 'exempt' may have matchingPrecedence 1",
        ),
        (
            {"priorityLevelConfiguration": {}},
            "spec.priorityLevelConfiguration.name: Required value: must reference a priority level",
        ),
        (
            {"rules": [SCHEMA["rules"][0] | {"subjects": [{"kind": "User"}]}]},  # type: ignore[index]
            "spec.rules[0].subjects[0].user: Required value: user is required when subject kind is 'User'",
        ),
    ],
)
def test_a_schema_that_matches_nobody_is_refused(spec: dict[str, Any], complaint: str) -> None:
    assert complaints("flowschemas", {"spec": SCHEMA | spec}) == [complaint]


def test_a_hand_must_fit_its_number() -> None:
    limited = {"limitResponse": {"type": "Queue", "queuing": {"queues": 512, "handSize": 8}}}
    text = "required entropy bits of deckSize 512 and handSize 8 should not be greater than 60"
    assert complaints("prioritylevelconfigurations", {"spec": {"type": "Limited", "limited": limited}}) == [
        f"spec.limited.limitResponse.queuing.handSize: Invalid value: 8: {text}"
    ]


def test_a_schema_reads_as_kubectl_get_prints_it() -> None:
    schema = flow_control.flow_schemas()[0]
    stored = created("flowschemas", schema) | {
        "status": {"conditions": [flow_control.dangling(schema, NOW, is_found=True)]}
    }
    stored["metadata"]["creationTimestamp"] = NOW
    _, [row] = strategy("flowschemas").table([stored], 1_767_225_600.0)
    assert row["cells"] == ["exempt", "exempt", 1, "<none>", "0s", "False"]


def test_a_runtime_class_names_a_handler_for_good() -> None:
    assert complaints("runtimeclasses", {"handler": "runc"}) == []
    assert complaints("runtimeclasses", {"handler": "Kata_1"})[0].startswith('handler: Invalid value: "Kata_1"')
    old, new = ({"metadata": {"name": "r", "resourceVersion": "1"}, "handler": handler} for handler in ("runc", "kata"))
    assert [str(error) for error in strategy("runtimeclasses").validate_update(new, old)] == [
        'handler: Invalid value: "kata": field is immutable'
    ]
