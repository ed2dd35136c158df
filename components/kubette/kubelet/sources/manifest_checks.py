"""Pure: decodes and validates a static pod with the API server's code, as upstream's kubelet does."""

from typing import cast

import orjson

from kubette.api.pod_spec import pod_defaults, release_rules, whole_pod
from kubette.api.validation import wording
from kubette.api.validation.walk import Field
from kubette.apimachinery import go_structs, k8s, names, object_meta, validation
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.schema import Schema, Schemas


def _schema(minor: int) -> Schema:
    """Load a release's schema of a Pod. A node without static pods never pays for that."""
    schema = Schemas.load(f"v1.{minor}").for_gvk("", "v1", "Pod")
    assert schema is not None, minor
    return schema


def decoded(document: k8s.Pod, minor: int) -> k8s.Pod:
    """Return a copy without unknown fields, and with the defaults. Raises ValueError for what Go cannot decode."""
    fields = orjson.loads(orjson.dumps(document, option=orjson.OPT_NON_STR_KEYS))
    validation.conform(fields, _schema(minor))
    pod = cast(k8s.Pod, fields)
    pod_defaults.default_pod(pod)
    pod_defaults.default_pod_level_resources(pod["spec"], minor)
    return pod


def problems(pod: k8s.Pod, minor: int) -> list[FieldError]:
    """Return a decoded pod's errors in the words of the release."""
    errors = object_meta.validate(pod, True, names.dns1123_subdomain)
    errors += object_meta.unqualified_finalizers(pod)
    errors += whole_pod.spec_errors(pod)
    errors += release_rules.validate(pod, Field(pod)["spec"], minor)
    errors += whole_pod.creation_errors(pod)
    return wording.of_release(go_structs.with_printed_values(errors, pod, "core.Pod", minor), minor)
