"""Pure: builds a ConversionReview and checks the webhook's response. In metadata, the webhook may change only labels
and annotations.
"""

from collections.abc import Sequence
from typing import Any

from kubette.apimachinery import go_values, object_meta
from kubette.apimachinery.field_errors import show
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.kinds.shared.client_config import REVIEW_VERSIONS


class BadAnswer(Exception):
    """The webhook's response is invalid. The message follows the words "conversion webhook for … "."""


def request(understood: Sequence[str], uid: str, objects: list[Object], api_version: str) -> Object:
    version = next((one for one in understood if one in REVIEW_VERSIONS), REVIEW_VERSIONS[0])
    asked = {"uid": uid, "desiredAPIVersion": api_version, "objects": objects}
    return {"kind": "ConversionReview", "apiVersion": f"apiextensions.k8s.io/{version}", "request": asked}


def type_of(obj: Object) -> str:
    return f"{obj.get('apiVersion') or '/'}, Kind={obj.get('kind') or ''}"


def converted(review: Object, answer: Object) -> list[Object]:
    """Return the converted objects in a webhook's response. Raises BadAnswer."""
    asked = review["request"]
    response = answer.get("response")
    is_strict = review["apiVersion"].endswith("/v1")
    if is_strict and type_of(answer) != type_of(review):
        raise BadAnswer(f"failed: expected webhook response of {type_of(review)}, got {type_of(answer)}")
    if not isinstance(response, dict):
        raise BadAnswer("failed: no response provided")
    if is_strict and response.get("uid") != asked["uid"]:
        raise BadAnswer(f"failed: expected response.uid={show(asked['uid'])}, got {show(response.get('uid', ''))}")
    result = _typed(response.get("result"), dict)
    if result.get("status") != "Success":
        why = result.get("message") or f"response.result.status was '{result.get('status', '')}', not 'Success'"
        raise BadAnswer(f"failed: {why}")
    objects = _typed(response.get("convertedObjects"), list)
    if len(objects) != len(asked["objects"]):
        raise BadAnswer(f"returned {len(objects)} objects, expected {len(asked['objects'])}")
    return [
        _taken(_typed(new, dict), asked["objects"][index], asked["desiredAPIVersion"], index)
        for index, new in enumerate(objects)
    ]


def _typed(value: Any, wanted: type) -> Any:
    return value if isinstance(value, wanted) else wanted()


def _taken(new: Object, old: Object, api_version: str, index: int) -> Object:
    for field, word, wanted in (("apiVersion", "groupVersion", api_version), ("kind", "kind", old["kind"])):
        if new.get(field) != wanted:
            raise BadAnswer(
                f"returned invalid object at index {index}: invalid {word} (expected {wanted}, received "
                f"{new.get(field, '')})"
            )
    given = _typed(new.get("metadata"), dict)
    metadata = dict(old["metadata"])
    for word in ("name", "namespace", "UID"):
        if (before := metadata.get(word.lower(), "")) != (after := given.get(word.lower()) or ""):
            raise BadAnswer(f"returned invalid object: must have the same {word}: {before} != {after}")
    for field in ("labels", "annotations"):
        if given.get(field) is None:
            metadata.pop(field, None)
        elif given[field] != metadata.get(field):
            if why := _fault(field, given[field]):
                raise BadAnswer(f"returned invalid metadata: {why}")
            metadata[field] = given[field]
    return {**new, "metadata": metadata}


def _fault(field: str, entries: object) -> str:
    if not isinstance(entries, dict):
        return f"invalid metadata.{field} of type {go_values.TYPES[type(entries)]} in converted object"
    for name, value in entries.items():
        if not isinstance(value, str):
            return (
                f"metadata.{field}[{name}] must be a string, but is {go_values.TYPES[type(value)]} in converted object"
            )
    errors = (
        object_meta.labels(entries, "metadata.labels")
        if field == "labels"
        else object_meta.annotations(entries, "metadata.annotation")
    )
    return keywords.listed(errors) if errors else ""
