"""Pure: objects for dry runs. They must be valid, because validating webhooks only see what has passed validation."""

from collections.abc import Mapping
from typing import Any

from kubette.api.smallest_value import SmallestValue
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

NAME = "kubette-doctor"
_LABELS = {"app": NAME}
_AMOUNTS = {"cpu": "100m", "memory": "64Mi"}
# It meets the restricted Pod Security Standard, which is checked before any validating webhook.
_POD = {
    "containers": [
        {
            "name": "pause",
            "image": "registry.k8s.io/pause:3.10",
            "resources": {"requests": _AMOUNTS, "limits": _AMOUNTS},
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        }
    ],
    "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
}
_TEMPLATE = {"metadata": {"labels": _LABELS}, "spec": _POD}
_WORKLOAD = {"spec": {"selector": {"matchLabels": _LABELS}, "template": _TEMPLATE}}
_JOB = {"spec": {"template": {"spec": {**_POD, "restartPolicy": "Never"}}}}
_BINDING = {"roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}}
_CLAIM = {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
# The order is that of preference, for a webhook that matches several of them. For other kinds, the doctor sends
# a copy of an object that exists, or an empty one.
BODIES: Mapping[str, Object] = {
    "configmaps": {},
    "secrets": {},
    "pods": {"spec": _POD},
    "services": {"spec": {"clusterIP": "None", "ports": [{"port": 80}]}},  # It is headless, so it needs no address.
    "namespaces": {},
    "persistentvolumeclaims": _CLAIM,
    "deployments.apps": _WORKLOAD,
    "daemonsets.apps": _WORKLOAD,
    "statefulsets.apps": _WORKLOAD,
    "jobs.batch": _JOB,
    "cronjobs.batch": {"spec": {"schedule": "0 0 * * *", "jobTemplate": _JOB}},
    "horizontalpodautoscalers.autoscaling": {
        "spec": {"maxReplicas": 1, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": NAME}}
    },
    "poddisruptionbudgets.policy": {"spec": {"maxUnavailable": 1}},
    "ingresses.networking.k8s.io": {"spec": {"defaultBackend": {"service": {"name": NAME, "port": {"number": 80}}}}},
    "networkpolicies.networking.k8s.io": {"spec": {"podSelector": {}}},
    "roles.rbac.authorization.k8s.io": {},
    "rolebindings.rbac.authorization.k8s.io": _BINDING,
}


def of_definition(definition: Object, version: str) -> Object:
    """Return a custom resource with only its required fields. It may still break a pattern or a CEL rule."""
    served: Object = next((each for each in definition["spec"]["versions"] if each["name"] == version), {})
    return SmallestValue().of_object(get_in(served, "schema", "openAPIV3Schema") or {})


def labels_for(selector: Mapping[str, Any]) -> dict[str, str]:
    """Return labels that a label selector selects."""
    labels = {}
    for expression in selector.get("matchExpressions") or ():
        if expression["operator"] == "In":
            labels[expression["key"]] = expression["values"][0]
        elif expression["operator"] == "Exists":
            labels.setdefault(expression["key"], NAME)
    return labels | (selector.get("matchLabels") or {})
