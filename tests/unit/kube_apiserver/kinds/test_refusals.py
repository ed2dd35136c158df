"""Objects that look right and are not: each is refused, with the field that is wrong."""

import base64
from typing import Any

import pytest

from harness.kube_api.strategies import complaints, created, strategy

CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
SCALED = {"maxReplicas": 3, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}


@pytest.mark.parametrize(
    ("resource", "obj", "complaint"),
    [
        (
            "configmaps",
            {"metadata": {"name": "x", "namespace": "default", "finalizers": ["block"]}},
            (
                'metadata.finalizers[0]: Invalid value: "block": name is neither a standard finalizer name nor is '
                "it fully qualified"
            ),
        ),
        (
            "secrets",
            {"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": "x"}},
            (
                "data[.dockerconfigjson]: Invalid value: \"<secret contents redacted>\": invalid character 'x' looking "
                "for beginning of value"
            ),
        ),
        (
            "limitranges",
            {
                "spec": {
                    "limits": [
                        {
                            "type": "Container",
                            "max": {"cpu": "1"},
                            "default": {"cpu": "2"},
                            "defaultRequest": {"cpu": "1"},
                        }
                    ]
                }
            },
            'spec.limits[0].default[cpu]: Invalid value: "1": default value 2 is greater than max value 1',
        ),
        (
            "limitranges",
            {"spec": {"limits": [{"type": "Pod", "maxLimitRequestRatio": {"memory": "0.5"}}]}},
            'spec.limits[0].maxLimitRequestRatio[memory]: Invalid value: "500m": ratio 500m is less than 1',
        ),
        (
            "resourcequotas",
            {"spec": {"hard": {"requests.cpu": "1"}, "scopes": ["BestEffort"]}},
            'spec.scopes: Invalid value: ["BestEffort"]: unsupported scope applied to resource',
        ),
        (
            "persistentvolumes",
            {"spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/disk"}}},
            "spec.nodeAffinity: Required value: Local volume requires node affinity",
        ),
        (
            "persistentvolumeclaims",
            {"spec": CLAIM | {"volumeMode": "Tape"}},
            'spec.volumeMode: Unsupported value: "Tape": supported values: "Block", "Filesystem"',
        ),
        (
            "horizontalpodautoscalers",
            {"spec": SCALED | {"metrics": [{"type": "Resource"}]}},
            "spec.metrics[0].resource: Required value: must populate information for the given metric source",
        ),
        (
            "horizontalpodautoscalers",
            {"spec": SCALED | {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 7200}}}},
            (
                "spec.behavior.scaleDown.stabilizationWindowSeconds: Invalid value: 7200: must be less than "
                "or equal to 3600"
            ),
        ),
        (
            "services",
            {"spec": {"clusterIP": "None", "type": "NodePort", "ports": [{"port": 80}]}},
            "spec.clusterIPs[0]: Invalid value: \"None\": may not be set to 'None' for NodePort services",
        ),
        (
            "ingresses",
            {"spec": {"defaultBackend": {"service": {"name": "web"}}}},
            "spec.defaultBackend: Required value: port name or number is required",
        ),
        (
            "endpointslices",
            {
                "addressType": "IPv4",
                "endpoints": [{"addresses": ["10.1.2.3"], "hints": {"forZones": [{"name": "a b"}]}}],
            },
            'endpoints[0].hints.forZones[0].name: Invalid value: "a b": a valid label must be an empty string or '
            "consist of alphanumeric characters, "
            "'-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  "
            "or '12345', regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')",
        ),
        (
            "storageclasses",
            {"provisioner": "example.com/disk", "volumeBindingMode": "Later"},
            'volumeBindingMode: Unsupported value: "Later": supported values: "Immediate", "WaitForFirstConsumer"',
        ),
        (
            "csidrivers",
            {"spec": {"tokenRequests": [{"audience": "a", "expirationSeconds": 60}]}},
            (
                "spec.tokenRequests[0].expirationSeconds: Invalid value: 60: may not specify a duration "
                "less than 10 minutes"
            ),
        ),
        (
            "certificatesigningrequests",
            {
                "spec": {
                    "request": base64.b64encode(b"hello").decode(),
                    "signerName": "example.com/a",
                    "usages": ["client auth"],
                }
            },
            'spec.request: Invalid value: "aGVsbG8=": PEM block type must be CERTIFICATE REQUEST',
        ),
    ],
)
def test_a_mistake_is_named(resource: str, obj: dict[str, Any], complaint: str) -> None:
    assert complaints(resource, obj) == [complaint]


def test_a_quota_limits_what_exists() -> None:
    problems = complaints(
        "resourcequotas",
        {"spec": {"hard": {"foo": "1", "count/deployments.apps": "2", "requests.nvidia.com/gpu": "4"}}},
    )
    assert problems == [
        'spec.hard[foo]: Invalid value: "foo": must be a standard resource type or fully qualified',
        'spec.hard[foo]: Invalid value: "foo": must be a standard resource for quota',
    ]


def test_the_two_spellings_of_a_claims_source_are_one() -> None:
    source = {"kind": "PersistentVolumeClaim", "name": "old"}
    for field in ("dataSource", "dataSourceRef"):
        spec = created("persistentvolumeclaims", {"spec": CLAIM | {field: source}})["spec"]
        assert spec["dataSource"] == spec["dataSourceRef"] == source


def test_a_claim_that_is_bound_grows_and_shrinks_to_what_its_volume_has() -> None:
    def claim(size: str, **spec: Any) -> dict[str, Any]:
        metadata = {"name": "data", "namespace": "default", "uid": "u", "resourceVersion": "1"}
        status = {"phase": "Bound", "capacity": {"storage": "1Gi"}}
        return {
            "metadata": metadata,
            "spec": CLAIM | {"resources": {"requests": {"storage": size}}} | spec,
            "status": status,
        }

    def refused(new: dict[str, Any], old: dict[str, Any]) -> list[str]:
        return [str(error) for error in strategy("persistentvolumeclaims").validate_update(new, old)]

    assert refused(claim("5Gi"), claim("1Gi")) == refused(claim("2Gi"), claim("5Gi")) == []
    assert refused(claim("1Gi"), claim("5Gi")) == [
        "spec.resources.requests.storage: Forbidden: field can not be less than status.capacity"
    ]
    [text] = refused(claim("1Gi", accessModes=["ReadOnlyMany"]), claim("1Gi"))
    # The lines that changed follow, for whoever wonders what he did.
    assert '-  "ReadWriteOnce"\n+  "ReadOnlyMany"' in text
