"""Pure: replication controllers, which replica sets come from."""

import re

from kubette.api.pod_spec import pod_defaults, pod_validation
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.apps.replica_set import ReplicasStrategy
from kubette.kube_apiserver.kinds.shared import workload
from kubette.kube_apiserver.kinds.shared.long_names import LongNameStrategy
from kubette.stdx.mappings import get_in


class ReplicationControllerStrategy(
    LongNameStrategy[k8s.ReplicationController], ReplicasStrategy[k8s.ReplicationController]
):
    """A ReplicationController's selector is a map, and its template may be missing."""

    def default(self, obj: k8s.ReplicationController) -> None:
        spec = obj.setdefault("spec", {})
        if spec.get("template") is not None:
            pod_defaults.default_pod_spec(spec["template"].setdefault("spec", {}))
        labels = get_in(spec, "template", "metadata", "labels")
        if labels:
            if not spec.get("selector"):
                spec["selector"] = dict(labels)
            if not meta.labels(obj):
                meta.metadata(obj)["labels"] = dict(labels)
        spec.setdefault("replicas", 1)

    def validate_spec(self, obj: k8s.ReplicationController) -> Errors:
        spec = Field(obj)["spec"]
        selector = spec["selector"]
        template = spec["template"]
        errors = (
            spec["minReadySeconds"].not_negative()
            + ([] if selector else selector.required())
            + spec["replicas"].not_negative()
        )
        if not template.is_set:
            return errors + template.required()
        errors += workload.unmatched(template, {"matchLabels": selector.value or {}}) + template.check(
            pod_validation.pod_template
        )
        return errors + workload.runs_for_ever(template, "ReplicationController")

    def validate_transition(self, obj: k8s.ReplicationController, old: k8s.ReplicationController) -> Errors:
        """Keep a selector that an annotation marks as converted from a ReplicaSet's, with a loss."""
        selector = Field(obj)["spec"]["selector"]
        is_marked = any(re.match(r"non-convertible\.kubernetes\.io/.*selector", name) for name in meta.annotations(old))
        if is_marked and selector.value != get_in(old, "spec", "selector"):
            return selector.invalid("cannot update non-convertible selector")
        return []

    def cells(self, obj: k8s.ReplicationController, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        template = spec.get("template") or {}
        counts = [spec.get("replicas") or 0, status.get("replicas") or 0, status.get("readyReplicas") or 0]
        return [
            cells.name(obj),
            *counts,
            cells.age(obj, now),
            *cells.containers(template),
            cells.labels(spec.get("selector")),
        ]
