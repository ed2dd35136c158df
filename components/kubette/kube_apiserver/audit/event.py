"""Pure: formats one stage of a request as an audit.k8s.io/v1 Event or as a legacy line (upstream: audit/request.go,
audit/format.go).
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import orjson

from kubette.apimachinery import protobuf, timestamps
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.audit.policy import API_VERSION, Level
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes, UserInfo
from kubette.stdx.mappings import get_in

USER_AGENT_MAX = 1024
TRUNCATED = "...TRUNCATED"
_STATUS_FIELDS = ("status", "message", "reason", "details", "code")


def source_ips(headers: Mapping[str, str], remote: str) -> list[str]:
    """Return the source addresses that the proxy headers report, followed by that of the connection.

    The client can forge all but the last.
    """
    forwarded = headers.get("X-Forwarded-For")
    found = [part.strip() for part in forwarded.split(",") if part.strip()] if forwarded else []
    real = headers.get("X-Real-Ip", "").strip()
    if real and real not in found:
        found.append(real)
    if remote and (not found or found[-1] != remote):
        found.append(remote)
    return found


def user_agent(text: str) -> str:
    return text if len(text) <= USER_AGENT_MAX else text[:USER_AGENT_MAX] + TRUNCATED


def user_of(user: UserInfo) -> Object:
    """Return the user as a UserInfo of authentication.k8s.io, which is empty for an unknown user."""
    found: Object = {}
    if user.name:
        found["username"] = user.name
    if user.uid:
        found["uid"] = user.uid
    if user.groups:
        found["groups"] = list(user.groups)
    if user.extra:
        found["extra"] = {key: list(values) for key, values in user.extra.items()}
    return found


def object_reference(attrs: AuthzAttributes) -> Object:
    pairs = (
        ("resource", attrs.resource),
        ("namespace", attrs.namespace),
        ("name", attrs.name),
        ("apiGroup", attrs.group),
        ("apiVersion", attrs.version),
        ("subresource", attrs.subresource),
    )
    return {key: value for key, value in pairs if value}


def complete_reference(reference: Object, sent: Object) -> None:
    """Fill in the fields that the path did not give, usually the name, from the request's object."""
    metadata = sent.get("metadata")
    if not isinstance(metadata, dict):
        return
    for key in ("namespace", "name", "uid", "resourceVersion"):
        if not reference.get(key) and isinstance(metadata.get(key), str) and metadata[key]:
            reference[key] = metadata[key]


def response_status(code: int, body: bytes) -> Object:
    """Return the `responseStatus`: the code and, if the body is a Status, its fields of bounded size."""
    found: Object = {"metadata": {}}
    if body.startswith(protobuf.MAGIC) and b"Status" in body[:20]:
        body = _from_protobuf(body)
    if (code >= 400 or b'"Status"' in body[:256]) and body[:1] == b"{":
        try:
            answered = orjson.loads(body)
        except orjson.JSONDecodeError:
            answered = {}
        if answered.get("kind") == "Status":
            found |= {key: answered[key] for key in _STATUS_FIELDS if answered.get(key)}
    found["code"] = code
    return found


def without_managed_fields(obj: Any) -> Any:
    """Return an object, a list or a Table without any `managedFields`."""
    if not isinstance(obj, dict):
        return obj
    found = dict(obj)
    metadata = found.get("metadata")
    if isinstance(metadata, dict) and "managedFields" in metadata:
        found["metadata"] = {key: value for key, value in metadata.items() if key != "managedFields"}
    if isinstance(found.get("items"), list):
        found["items"] = [without_managed_fields(item) for item in found["items"]]
    if found.get("kind") == "Table" and isinstance(found.get("rows"), list):
        found["rows"] = [{**row, "object": without_managed_fields(row.get("object"))} for row in found["rows"]]
    return found


def as_json(body: bytes, omit_managed_fields: bool) -> Any:
    """Return a body as JSON for `requestObject` or `responseObject`, or None if it cannot be shown."""
    if body.startswith(protobuf.MAGIC):
        body = _from_protobuf(body)
    if not omit_managed_fields:
        try:
            orjson.loads(body)
        except orjson.JSONDecodeError:
            return None
        # An event is one line of the log. Valid JSON has line breaks only between its tokens.
        return orjson.Fragment(body.translate(None, b"\r\n"))
    try:
        return without_managed_fields(orjson.loads(body))
    except orjson.JSONDecodeError:
        return None


def _from_protobuf(body: bytes) -> bytes:
    try:
        return orjson.dumps(protobuf.Decoder.load().decode(body))
    except protobuf.ProtobufError:
        return b""


def head(level: Level, audit_id: str, uri: str, attrs: AuthzAttributes, received: float) -> Object:
    """Return the fields that all stages of a request share. The stage and its time are filled in on writing."""
    found: Object = {
        "kind": "Event",
        "apiVersion": API_VERSION,
        "level": level.text,
        "auditID": audit_id,
        "stage": "",
        "requestURI": uri,
        "verb": attrs.verb,
        "user": user_of(attrs.user),
        "requestReceivedTimestamp": timestamps.format_micro_time(received),
        "stageTimestamp": "",
    }
    if attrs.is_resource:
        found["objectRef"] = object_reference(attrs)
    return found


_ORDER = (
    *(
        "kind",
        "apiVersion",
        "level",
        "auditID",
        "stage",
        "requestURI",
        "verb",
        "user",
        "impersonatedUser",
        "authenticationMetadata",
        "sourceIPs",
        "userAgent",
        "objectRef",
    ),
    *("responseStatus", "requestObject", "responseObject", "requestReceivedTimestamp", "stageTimestamp", "annotations"),
)


def json_line(event: Mapping[str, Any]) -> bytes:
    """Encode an event as one line of JSON, with its fields in upstream's order."""
    return orjson.dumps({key: event[key] for key in _ORDER if key in event}, option=orjson.OPT_APPEND_NEWLINE)


def list_item(event: Mapping[str, Any]) -> bytes:
    """Return an event as an EventList holds it, without kind and apiVersion."""
    return orjson.dumps({key: event[key] for key in _ORDER if key in event and key not in ("kind", "apiVersion")})


def within(event: Mapping[str, Any], bytes_max: int) -> Mapping[str, Any] | None:
    """Return the event, without its request and response if it is too large. None means that it still is."""
    if len(json_line(event)) <= bytes_max:
        return event
    shorter = {key: value for key, value in event.items() if key not in ("requestObject", "responseObject")}
    shorter["annotations"] = event.get("annotations", {}) | {"audit.k8s.io/truncated": "true"}
    return shorter if len(json_line(shorter)) <= bytes_max else None


def legacy_line(event: Mapping[str, Any]) -> bytes:
    """Format an event for --audit-log-format=legacy."""
    user = event["user"]
    impersonated = event.get("impersonatedUser")
    groups = user.get("groups") if user.get("username") else None
    as_groups = (impersonated or {}).get("groups")
    status = event.get("responseStatus")
    pairs = (
        ("id", event["auditID"]),
        ("stage", event["stage"]),
        ("ip", next(iter(event.get("sourceIPs") or ()), "<unknown>")),
        ("method", event["verb"]),
        ("user", user.get("username") or "<none>"),
        ("groups", _strings(groups) if groups else "<none>"),
        ("as", impersonated.get("username", "") if impersonated else "<self>"),
        ("asgroups", _strings(as_groups) if as_groups else "<lookup>"),
        ("user-agent", event.get("userAgent", "")),
        ("namespace", get_in(event, "objectRef", "namespace") or "<none>"),
        ("uri", event["requestURI"]),
        ("response", str(status["code"]) if status else "<deferred>"),
    )
    shown = " ".join(f"{key}={json.dumps(value, ensure_ascii=False)}" for key, value in pairs)
    return f"{event['requestReceivedTimestamp']} AUDIT: {shown}\n".encode()


def _strings(values: Sequence[str]) -> str:
    return ",".join(json.dumps(value, ensure_ascii=False) for value in values)
