"""Retired code of the API server and of what all processes know about objects."""

from collections.abc import Mapping
from typing import Any

import orjson

from kubette.api.mirror_pod import MIRROR_ANNOTATION
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.apimachinery.codec import JSON, YAML, decode_json, decode_yaml
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.bootstrap.hooks import NAMESPACES_HOOK, PostStart
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.kinds.pod_spec import app_armor, pod_annotations
from kubette.kube_apiserver.kinds.pod_spec.pod_warnings import warnings
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.stdx.mappings import get_in


def decode(body: bytes, media_type: str = JSON) -> Any:
    """Decode a body of any shape, since a patch may be a list."""
    if media_type in (YAML, "application/apply-patch+yaml", "application/x-yaml", "text/yaml"):
        return decode_yaml(body)
    return decode_json(body)


def gone(message: str) -> ApiError:
    return ApiError(410, "Gone", message)


def answer_of(obj: object, status: int = 200) -> Answer:
    return Answer(orjson.dumps(obj), status)


def warnings_of_spec(found: Field, annotations: dict[str, str] | None = None) -> list[str]:
    return warnings(found, Field(annotations, "metadata.annotations"), NEWEST_MINOR)


def spec_of(obj: Object) -> Object:
    found: Object = obj.setdefault("spec", {})
    return found


def pod_of(obj: Mapping[str, Any]) -> k8s.PodSpec:
    """Return the spec of the pods that the workload makes."""
    return get_in(obj, "spec", "template", "spec") or {}


async def check_informers(hooks: PostStart) -> str | None:
    return await hooks.checks()[f"poststarthook/{NAMESPACES_HOOK}"]()


def validate_app_armor(annotations: dict[str, str], spec: k8s.PodSpec, annotations_path: str, spec_path: str) -> Errors:
    errors = app_armor.formats(annotations, spec, annotations_path)
    return errors + app_armor.contradictions(annotations, spec, spec_path)


def validate_mirror_pod(pod: k8s.Pod) -> Errors:
    annotations = Field(pod)["metadata"]["annotations"]
    value = annotations[MIRROR_ANNOTATION].value
    if value is None:
        return []
    errors = pod_annotations.validate(annotations.showing({MIRROR_ANNOTATION: value}), Field(pod)["spec"])
    if get_in(pod, "spec", "resourceClaims"):
        errors += Field(pod).entry("").forbidden("static pods do not support resource claims")
    return errors


def attempted(headers: Mapping[str, str], query: Mapping[str, str], has_certificate: bool) -> str:
    """Return a message that lists the kinds of credentials with which a request failed to authenticate."""
    scheme, _, rest = headers.get("Authorization", "").strip().partition(" ")
    methods: list[str] = [name for name in ("basic", "bearer") if scheme.lower() == name and rest]
    if query.get("access_token", "").strip():
        methods.append("access_token")
    if has_certificate:
        methods.append("x509")
    return (
        f"Authentication failed, attempted: {', '.join(methods)}"
        if methods
        else "Authentication failed, no credentials provided"
    )


class EtcdCancelled(Exception):
    """The request that was to send a shared probe was cancelled. Nothing raises this any more."""


status_keeps_labels = property(lambda strategy: "labels" in strategy.status_keeps)
