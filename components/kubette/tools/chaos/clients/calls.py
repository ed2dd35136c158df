"""Pure: what a request to the API asks for, who has sent it, and whether a fault applies to it."""

import base64
import dataclasses
import fnmatch
import functools
import json
import urllib.parse
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubette.apimachinery import meta, protobuf, request_info
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in
from kubette.tools.chaos import names

SCENARIO = "scenario"  # the client that stands for the user's test
_LEADER_ANNOTATION = "control-plane.alpha.kubernetes.io/leader"
_REVIEW_GROUPS = ("authentication.k8s.io", "authorization.k8s.io")
_FLAGS = ("watch", "sendInitialEvents", "allowWatchBookmarks")
_TOKEN_PROTOCOL = "base64url.bearer.authorization.k8s.io."
_STREAMS = ("exec", "attach", "portforward", "proxy", "log")


def decoded(body: bytes) -> Object:
    """Decode JSON or Protobuf. Return an empty dict for anything but an object with valid metadata."""
    try:
        found = protobuf.Decoder.load().decode(body) if body.startswith(protobuf.MAGIC) else json.loads(body)
    except (ValueError, RecursionError):
        return {}
    if not isinstance(found, dict) or not isinstance(found.get("metadata"), dict | None):
        return {}
    maps = (get_in(found, "metadata", "annotations"), found.get("preconditions"))
    return found if all(isinstance(each, dict | None) for each in maps) else {}


def revision_of(obj: Object) -> int:
    version = str(meta.resource_version(obj))
    return int(version) if version.isdecimal() else 0


def name_of(obj: Object) -> str:
    """Return the name of a watch event's object, which may be a Table with one row."""
    if obj.get("kind") != "Table" or not obj.get("rows"):
        return meta.name(obj)
    row = obj["rows"][0]
    return meta.name(row["object"]) if row.get("object") else str(row["cells"][0])


def is_lock(obj: Object) -> bool:
    """Return whether this is a ConfigMap or Endpoints with which older clients elect a leader."""
    return _LEADER_ANNOTATION in meta.annotations(obj)


@dataclass(frozen=True)
class Call:
    """One request.

    `clients` has every name of its sender, and the one that outlasts a restart comes first. `user` and `groups` are
    from its client certificate, if it has one. `since` is the newest revision that was known when it arrived.
    """

    method: str
    target: str
    headers: Sequence[tuple[str, str]] = ()
    body: bytes = b""
    clients: tuple[str, ...] = ()
    user: str = ""
    groups: tuple[str, ...] = ()
    since: int = 0

    @property
    def path(self) -> str:
        return self.target.partition("?")[0]

    @functools.cached_property
    def query(self) -> dict[str, str]:
        """Return the parameters as the API server reads them: the first value counts, and an empty flag is true."""
        first: dict[str, str] = {}
        for name, value in urllib.parse.parse_qsl(self.target.partition("?")[2], keep_blank_values=True):
            first.setdefault(name, str(request_info.is_true(value)).lower() if name in _FLAGS else value)
        return {name: value for name, value in first.items() if value}

    @functools.cached_property
    def info(self) -> request_info.RequestInfo:
        return request_info.resolve(self.method, self.path, self.query)

    @functools.cached_property
    def object(self) -> Object:
        return decoded(self.body)

    @property
    def resource(self) -> str:
        """Return the resource as RBAC names it, such as `pods` or `widgets/status`."""
        return "/".join(filter(None, (self.info.resource, self.info.subresource)))

    @property
    def name(self) -> str:
        """Return the object's name. If the server is to generate the name, return its prefix and a star."""
        prefix = get_in(self.object, "metadata", "generateName")
        return self.info.name or str(meta.name(self.object)) or (f"{prefix}*" if prefix else "")

    @property
    def is_stream(self) -> bool:
        return self.info.verb == "watch" or self.info.subresource in _STREAMS

    @property
    def is_routine(self) -> bool:
        """Return whether this is discovery, an event, a heartbeat, or another request that moves no work forward."""
        info = self.info
        if not info.is_resource or "dryRun" in self.query or is_lock(self.object):
            return True
        is_question = info.group in _REVIEW_GROUPS or info.subresource in (*_STREAMS, "token")
        return is_question or info.resource in ("events", "leases")

    @property
    def precondition(self) -> int:
        """Return the resource version that the object must still have for this write to succeed, or 0."""
        if self.info.verb == "delete":
            return revision_of({"metadata": self.object.get("preconditions")})
        return revision_of(self.object) if self.info.verb in ("update", "patch") else 0

    def is_from(self, client: str) -> bool:
        return bool(fnmatch.filter(self.clients, client))

    def header(self, name: str) -> str:
        return next((value for key, value in self.headers if key.lower() == name), "")

    def redirected(self, path: str, query: Mapping[str, str]) -> "Call":
        return dataclasses.replace(self, target=f"{path}?{urllib.parse.urlencode(query)}")

    def has_written(self, code: int, response: Object) -> bool:
        """Return whether the request has changed something. A write without effect returns an old revision."""
        if self.info.verb not in names.WRITES or not 200 <= code < 300:
            return False
        if self.info.verb == "deletecollection":
            return bool(response.get("items"))
        if self.info.verb == "create" or (self.info.verb == "delete" and not meta.is_being_deleted(response)):
            return True
        return revision_of(response) > max(self.since, self.precondition)

    def __str__(self) -> str:
        return " ".join(filter(None, (self.info.verb, self.resource, self.name)))


def is_match(call: Call, verbs: Sequence[str], resource: str, name: str = "") -> bool:
    """Return whether a fault's filters accept a request. Routine requests pass only if their resource is named."""
    if call.info.verb not in verbs or not fnmatch.fnmatchcase(call.name, name or "*"):
        return False
    if not resource:
        return not call.is_routine
    is_named = resource in (call.resource, f"{call.resource}.{call.info.group}")
    return is_named and "dryRun" not in call.query


def token_among(protocols: str) -> str:
    """Return the bearer token among the subprotocols of a WebSocket, or an empty string."""
    encoded = protocols.partition(_TOKEN_PROTOCOL)[2].partition(",")[0].strip()
    try:
        return base64.urlsafe_b64decode(encoded + "==").decode()
    except ValueError:
        return ""


def senders(authorization: str, user_agent: str) -> tuple[str, ...]:
    """Return the names of the client behind these headers. The API server verifies the token, so this need not."""
    try:
        claims = decoded(base64.urlsafe_b64decode(authorization.split(".")[1] + "=="))
    except (IndexError, ValueError):
        claims = {}
    found = []
    program = user_agent.partition("/")[0]
    pod = get_in(claims, "kubernetes.io", "pod", "name")
    if program in names.ELECTED and not pod:
        found.append(program)
    subject = str(claims.get("sub")).split(":")
    if subject[:2] == ["system", "serviceaccount"] and len(subject) == 4:
        found.append(f"serviceaccount/{subject[2]}/{subject[3]}")
        if pod:
            found.append(f"pod/{subject[2]}/{pod}")
    return tuple(found)


def preferring_json(accept: str) -> str:
    """Drop the binary formats from an Accept header if it allows another, so that watch events can be read."""
    others = [each for each in accept.split(",") if "protobuf" not in each and "cbor" not in each]
    return ",".join(others) or accept


def may_be_stale(call: Call, revision: int) -> bool:
    """Return whether a watch cache that stands at `revision` may respond to this read.

    Upstream decides this in `ShouldDelegateList`. A read without a resource version is a quorum read.
    """
    version = call.query.get("resourceVersion", "")
    if not version.isdecimal() or int(version) > revision or "continue" in call.query:
        return False
    rule = call.query.get("resourceVersionMatch", "")
    if call.info.verb == "watch":
        return request_info.is_true(call.query.get("sendInitialEvents", "true" if version == "0" else None))
    is_exact = rule == "Exact" or (not rule and version != "0" and "limit" in call.query)
    return not is_exact and not call.info.subresource
