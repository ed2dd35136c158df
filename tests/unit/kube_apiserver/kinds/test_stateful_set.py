"""Stateful sets: what their pods will have counts, claims included."""

from typing import Any

import pytest

from harness.kube_api.strategies import complaints, created

CLAIM = {
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}


def stateful_set(*claims: dict[str, Any], **spec: Any) -> dict[str, Any]:
    container = {"name": "c", "image": "busybox", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    template = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [container]}}
    return {
        "spec": {"selector": {"matchLabels": {"app": "db"}}, "template": template, "volumeClaimTemplates": list(claims)}
        | spec
    }


def test_a_mount_may_name_a_claim_template() -> None:
    assert complaints("statefulsets", stateful_set(CLAIM)) == []
    assert complaints("statefulsets", stateful_set()) == [
        'spec.template.spec.containers[0].volumeMounts[0].name: Not found: "data"'
    ]


def test_a_claim_template_is_defaulted_as_a_claim() -> None:
    claim = created("statefulsets", stateful_set({"metadata": {"name": "data"}, "spec": {}}))["spec"][
        "volumeClaimTemplates"
    ][0]
    assert claim == {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data"},
        "spec": {"volumeMode": "Filesystem", "resources": {}},
        "status": {"phase": "Pending"},
    }


@pytest.mark.parametrize(
    ("spec", "complaint"),
    [
        ({"serviceName": "a.b"}, 'spec.serviceName: Invalid value: "a.b": must not contain dots'),
        ({"ordinals": {"start": -1}}, "spec.ordinals.start: Invalid value: -1: must be greater than or equal to 0"),
        (
            {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Keep"}},
            (
                'spec.persistentVolumeClaimRetentionPolicy.whenScaled: Unsupported value: "Keep": supported values: '
                '"Retain", "Delete"'
            ),
        ),
        (
            {"volumeClaimTemplates": [CLAIM | {"spec": {"accessModes": ["ReadWriteOnce"]}}]},
            "spec.volumeClaimTemplates[0].spec.resources[storage]: Required value",
        ),
    ],
)
def test_a_wrong_field_is_named(spec: dict[str, Any], complaint: str) -> None:
    assert complaints("statefulsets", stateful_set(CLAIM, **spec)) == [complaint]
