"""Pure: an AdmissionReview, and what a webhook's response to it means."""

import base64
from dataclasses import dataclass

from kubette.apimachinery import codec, go_values, k8s, names, validation
from kubette.apimachinery.field_errors import show
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.kinds.shared.client_config import REVIEW_VERSIONS

JSON_PATCH = "JSONPatch"
_V1 = "admission.k8s.io/v1"
_TEXT = Schema("string")
_STATUS = {
    "message": _TEXT,
    "reason": _TEXT,
    "code": Schema("integer", format="int32"),
    "details": Schema("map", items=Schema("any")),
}
_RESPONSE = {
    "uid": _TEXT,
    "allowed": Schema("boolean"),
    "status": Schema("object", "Status", "v1", properties=_STATUS),
    "patch": Schema("string", format="byte"),
    "patchType": _TEXT,
    "auditAnnotations": Schema("map", items=_TEXT),
    "warnings": Schema("array", items=_TEXT),
}
_FIELDS = {
    "apiVersion": _TEXT,
    "kind": _TEXT,
    "response": Schema("object", "AdmissionResponse", "v1", properties=_RESPONSE),
}
_REVIEW = Schema("object", "AdmissionReview", "v1", properties=_FIELDS)


class NoVerdict(Exception):
    """The webhook said neither yes nor no: its failure policy decides."""

    def __init__(self, why: str, code: int = 503) -> None:
        super().__init__(why)
        self.code = code


class UndecodablePatch(NoVerdict):
    """The webhook's patch is no JSON patch. Older releases fail the request, whatever the failure policy says."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"received undecodable patch in webhook response: {cause}")
        self.cause = cause


@dataclass(frozen=True, slots=True)
class Verdict:
    refusal: ApiError | None
    patch: list[Object]
    warnings: list[str]
    annotations: dict[str, str]


def question(hook: k8s.ValidatingWebhook, request: Object) -> Object:
    version = next(one for one in hook["admissionReviewVersions"] if one in REVIEW_VERSIONS)
    return {"kind": "AdmissionReview", "apiVersion": f"admission.k8s.io/{version}", "request": request}


def verdict(name: str, asked: Object, answer: Object, *, may_patch: bool) -> Verdict:
    """Return what a webhook has decided. Raises NoVerdict."""
    try:
        validation.conform(answer, _REVIEW)
    except validation.DecodeError as error:
        raise NoVerdict(f"failed to call webhook: {error}") from None
    if fault := _fault(asked, answer, may_patch):
        raise NoVerdict(f"received invalid webhook response: {fault}")
    response = answer["response"]
    refusal = None if response.get("allowed") else _refusal(name, response.get("status") or {})
    patch = []
    if refusal is None and may_patch and response.get("patch"):
        patch = _patch(response["patch"], response["patchType"] if asked["apiVersion"] == _V1 else JSON_PATCH)
    annotations = {f"{name}/{key}": value for key, value in (response.get("auditAnnotations") or {}).items()}
    annotations = {key: value for key, value in annotations.items() if not names.qualified_name(key)}
    return Verdict(refusal, patch, [one for one in response.get("warnings") or () if one], annotations)


def _fault(asked: Object, answer: Object, may_patch: bool) -> str:
    response = answer.get("response")
    if response is None:
        return "webhook response was absent"
    if asked["apiVersion"] != _V1:  # v1beta1 has no further requirements.
        return ""
    if response.get("uid") != asked["request"]["uid"]:
        return f"expected response.uid={show(asked['request']['uid'])}, got {show(response.get('uid', ''))}"
    if (answer.get("apiVersion"), answer.get("kind")) != (_V1, "AdmissionReview"):
        group, _, version = answer.get("apiVersion", "").rpartition("/")
        return (
            f"expected webhook response of {_V1}, Kind=AdmissionReview, got {group}/{version}, "
            f"Kind={answer.get('kind', '')}"
        )
    given = [name for name in ("patch", "patchType") if response.get(name)]
    if given and not may_patch:
        return f"validating webhook may not return response.{given[0]}"
    if len(given) == 1:
        return f"webhook returned response.{given[0]} but not response.{'patchType' if given == ['patch'] else 'patch'}"
    return ""


def _refusal(name: str, said: Object) -> ApiError:
    why = said.get("message") or said.get("reason")
    code = said.get("code") or 0
    message = f'admission webhook "{name}" denied the request' + (f": {why}" if why else " without explanation")
    return ApiError(code if 400 <= code <= 999 else 400, said.get("reason") or "", message, said.get("details"))


def _patch(encoded: str, patch_type: str) -> list[Object]:
    try:
        operations = codec.decode_json(base64.b64decode(encoded))
        if not isinstance(operations, list | None):
            raise codec.CodecError(
                f"json: cannot unmarshal {go_values.kind(operations)} into Go value of type jsonpatch.Patch"
            )
        for one in operations or ():
            if not isinstance(one, dict):
                raise codec.CodecError(
                    f"json: cannot unmarshal {go_values.kind(one)} into Go value of type jsonpatch.Operation"
                )
    except codec.CodecError as error:
        raise UndecodablePatch(str(error)) from None
    if operations and patch_type != JSON_PATCH:
        raise NoVerdict(f"unsupported patch type {show(patch_type)}", 400)
    return operations or []
