"""Decodes a request's body into a typed and pruned object of the path's kind, and reports problems with its fields as
the client asks.
"""

import contextlib
from collections.abc import Callable, Collection
from typing import Any

from kubette.apimachinery import codec, go_values, protobuf, status, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.custom_schemas import type_meta
from kubette.kube_apiserver.filters import bodies
from kubette.kube_apiserver.verbs import verbatim
from kubette.stdx import go_quoting

SHOWN_BYTES_MAX = 30  # how much of an unreadable body an error shows
FREE_DEPTH_MAX = 100  # every walk along a value is recursive
_ENCODER_DEPTH_MAX = 255
# The limit per list. With their defaults and managed fields, this many containers are too large for etcd.
CONTAINERS_MAX = 10_000
SCHEME = "pkg/api/legacyscheme/scheme.go:30"  # the name of upstream's scheme in its errors


async def read_object(call: Call, api_version: str, kind: str, schema: Schema | None, field_validation: str) -> Object:
    """Read and decode the body. Raises BadRequest, UnsupportedMediaType or RequestEntityTooLarge."""
    media_type = bodies.media_type(call.request)
    raw = await bodies.read(call.request)
    try:
        decoded = decode(call, raw, media_type, api_version, kind, field_validation != validation.IGNORE)
        check_names(decoded.obj)
    except (codec.CodecError, protobuf.ProtobufError) as error:
        why = unreadable(error)
        raise status.bad_request(
            f"the object provided is unrecognized (must be of type {kind}): {why} ({_summary(raw)})"
        ) from None
    obj = decoded.obj
    if decoded.duplicates and media_type == codec.JSON and not call.resource.kind.is_custom:
        with contextlib.suppress(RecursionError):
            obj = codec.decode_merging(raw)
    if call.resource.kind.is_custom and schema is call.resource.schema:
        if not obj.get("kind"):
            why = f"Object 'Kind' is missing in '{raw.decode(errors='replace')}'"
            raise status.bad_request(
                f"the object provided is unrecognized (must be of type {kind}): {why} ({_summary(raw)})"
            )
        type_meta.check_sent(obj, call.resource.kind)
    check_kind(call, obj, api_version, kind)
    conform(call, obj, schema, field_validation, decoded.duplicates, raw=raw if media_type == codec.JSON else b"")
    if call.resource.strategy.verbatim and media_type == codec.JSON:
        call.spelling = verbatim.with_blanks(raw, call.resource.strategy.verbatim)
    call.trail.sent(obj)
    return obj


def decode(
    call: Call, raw: bytes, media_type: str, api_version: str, kind: str, find_duplicates: bool = False
) -> codec.Decoded:
    """Decode one object in any supported format. Raises CodecError or ProtobufError."""
    if media_type == bodies.PROTOBUF:
        return codec.Decoded(call.core.protobuf.decode(raw, api_version, kind))
    return codec.decode_object(raw, media_type, find_duplicates=find_duplicates)


def check_names(obj: Object) -> None:
    """Raise CodecError for an apiVersion or a kind that is malformed."""
    for name in ("apiVersion", "kind"):
        if not isinstance(obj.get(name, ""), str | None):
            raise codec.CodecError(
                f"json: cannot unmarshal {go_values.kind(obj[name])} into Go struct field .{name} of type string"
            )
    if (obj.get("apiVersion") or "").count("/") > 1:
        raise codec.CodecError(f"unexpected GroupVersion string: {obj['apiVersion']}")


def unreadable(error: ValueError) -> str:
    why = str(error).removeprefix("error converting YAML to JSON: ")
    return (
        why
        if why != str(error) or why.startswith(("proto:", "provided data", "unexpected GroupVersion"))
        else f"couldn't get version/kind; json parse error: {why}"
    )


def _summary(raw: bytes) -> str:
    """Return the start of an unreadable body as upstream shows it: as text if it might be JSON, or else in hex."""
    if not raw:
        return "<empty>"
    begin = raw[:SHOWN_BYTES_MAX]
    more = " ..." if len(raw) > SHOWN_BYTES_MAX else ""
    return (begin.decode("utf-8", "replace") if raw.startswith(b"{") else begin.hex()) + more


def check_kind(call: Call, obj: Object, api_version: str, kind: str) -> None:
    """Check the object's apiVersion and kind against the path, and fill them in if missing. Raises BadRequest."""
    given_version = obj.get("apiVersion") or api_version
    given_kind = obj.get("kind") or kind
    if (given_version, kind) == ("policy/v1beta1", "Eviction"):  # Old drain tools send it, and it has the same fields.
        given_version = api_version
    if (given_version, given_kind) != (api_version, kind):
        group, _, version = given_version.rpartition("/")
        is_known = call.core.resources.schemas.for_gvk(group, version, given_kind) is not None
        if is_known and given_kind == kind:
            raise status.bad_request(
                f"the API version in the data ({given_version}) does not match the expected API version ({api_version})"
            )
        internal = api_version.rpartition("/")[0].partition(".")[0] or "core"
        unconvertible = f"converting ({version}.{given_kind}) to ({internal}.{kind}): unknown conversion"
        why = unconvertible if is_known else not_registered(given_version, given_kind)
        raise status.bad_request(_cannot(kind, given_kind, given_version, why))
    obj["apiVersion"] = api_version
    obj["kind"] = kind


def not_registered(api_version: str, kind: str) -> str:
    return (
        f"no kind {go_quoting.quoted(kind)} is registered for version {go_quoting.quoted(api_version)} in "
        f'scheme "{SCHEME}"'
    )


def conform(
    call: Call,
    obj: Object,
    schema: Schema | None,
    field_validation: str,
    duplicates: tuple[str, ...] = (),
    refusal: Callable[[str, validation.DecodeError | None], ApiError] | None = None,
    sound: Collection[str] = (),
    raw: bytes = b"",
) -> None:
    """Type the object by its schema; report unknown and repeated fields as asked (fieldValidation). `refusal` makes the
    error of a text.

    `raw` is the JSON text of the object, which gives the order of the report.
    """
    kind = str(obj["kind"])
    version = str(obj["apiVersion"])
    refuse = refusal or (lambda why, _: status.bad_request(_cannot(kind, kind, version, why)))
    check_depth(call, obj)
    check_containers(call, obj)
    if not call.resource.kind.is_custom:
        _note_empty_values(call, obj)
    unknown: list[str] = []
    if schema is not None:
        try:
            unknown = validation.conform(obj, schema, sound)
        except validation.DecodeError as error:
            raise refuse(str(error), error) from None
    if not isinstance(obj.get("metadata"), dict):
        obj["metadata"] = {}
    if field_validation == validation.IGNORE or not (unknown or duplicates):
        return
    texts = [*duplicates, *validation.strict_errors(unknown)]
    if raw and unknown and duplicates and not call.resource.kind.is_custom:
        texts = _in_order_of_text(texts, raw)
    if field_validation == validation.STRICT:
        raise refuse(validation.strict_decoding_error(texts), None)
    for text in texts:
        call.warn(text)


def _note_empty_values(call: Call, obj: Object) -> None:
    """Keep the meaning of the two empty values that matter although decoding drops them."""
    if obj["kind"] == "Pod" and isinstance(spec := obj.get("spec"), dict):
        call.has_empty_overhead = spec.get("overhead") == {}
    metadata = obj.get("metadata")
    if call.info.verb != "create" and isinstance(metadata, dict) and metadata.get("managedFields") == []:
        metadata["managedFields"] = [{}]  # This clears the managers too.


def _in_order_of_text(texts: list[str], raw: bytes) -> list[str]:
    """Order the reports as Go's decoder meets the fields. It does not look inside an unknown field."""
    wanted = set(texts)
    seen: set[str] = set()
    ordered = []
    skipped = "\0"
    for path in codec.key_paths(raw):
        unknown = f'unknown field "{path}"'
        if path.startswith((f"{skipped}.", f"{skipped}[")):
            continue
        if unknown in wanted:
            ordered.append(unknown)
            skipped = path
        elif path in seen:
            ordered.append(f'duplicate field "{path}"')
        seen.add(path)
    return [text for text in dict.fromkeys(ordered) if text in wanted]


def check_depth(call: Call, document: Object | list[Any]) -> None:
    """Raise BadRequest for an object nested too deeply. No schema limits managed fields or free-form fields."""
    kind = call.resource.kind
    if _may_be_deep(document):
        for name, part in document.items() if isinstance(document, dict) else [("", document)]:
            # Managed fields repeat the object a few levels further down.
            if _depth(part) > FREE_DEPTH_MAX + (10 if name == "metadata" else 0):
                raise status.bad_request(
                    f"exceeded max depth: a {kind.kind} may be nested {FREE_DEPTH_MAX} levels deep"
                )


def check_containers(call: Call, document: Any) -> None:
    """Raise RequestEntityTooLarge if the document has too many containers.

    A body has room for 100 000, and the server would stall for seconds before etcd refuses them.
    """
    while isinstance(document, dict) and not call.resource.kind.is_custom:
        for field in ("containers", "initContainers", "ephemeralContainers"):
            if isinstance(found := document.get(field), list) and len(found) > CONTAINERS_MAX:
                raise status.request_entity_too_large(f"limit is {CONTAINERS_MAX} {field}")
        document = document.get("spec") or document.get("template") or document.get("jobTemplate")


def _may_be_deep(document: Any) -> bool:
    """Return whether the document may be nested too deeply. This wraps it in lists to see whether it hits the encoder's
    depth limit, which is many times faster than a walk.
    """
    try:
        text = codec.encode(document)
        if text.count(b"{") - text.count(b"{}") + text.count(b"[") < FREE_DEPTH_MAX:
            return False  # Most documents do not even have that many brackets.
        for _ in range(_ENCODER_DEPTH_MAX - FREE_DEPTH_MAX):
            document = [document]
        codec.encode(document)
    except TypeError:
        return True
    return False


def _depth(value: Any) -> int:
    depth = 0
    level = [value]
    while level := [one for one in level if type(one) in (dict, list)]:
        depth = depth + 1
        level = [inner for one in level for inner in (one.values() if type(one) is dict else one)]
    return depth


def _cannot(kind: str, given_kind: str, api_version: str, why: str) -> str:
    return validation.cannot_be_handled(kind, api_version.rpartition("/")[2], why, given_kind)
