"""The one way a response leaves the server: headers, compression, and errors as `Status` objects."""

from dataclasses import dataclass, field, replace

import orjson
from aiohttp import HttpVersion11, web

from kubette.apimachinery import codec, protobuf_encoding
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.filters import browser_headers, in_flight, negotiation
from kubette.stdx import go_booleans

JSON = "application/json"
TEXT = "text/plain; charset=utf-8"
_TOO_MANY = f"{in_flight.MESSAGE}\n".encode()
GZIP_FROM_BYTES = 128 * 1024  # upstream's defaultGzipThresholdBytes
GZIP_LEVEL = 1  # Upstream also uses the cheapest level.
_HAND_TOOLS = ("curl", "Wget", "Mozilla/5.0")
# The prefixes of the responses that no verb renders, but that have a Protobuf form.
_UNVERSIONED = tuple(
    b'{"kind":"%b"' % kind for kind in (b"Status", b"APIVersions", b"APIGroup", b"APIGroupList", b"APIResourceList")
)
WARNING_MAX = 1000  # characters of a warning that are sent; upstream truncates too
# The headers of the filters, for a handler that sends the head of its response itself.
STREAM_HEADERS = web.RequestKey("stream_headers", dict)


@dataclass(slots=True)
class Answer:
    """A whole response (streams write themselves)."""

    body: bytes
    status: int = 200
    content_type: str = JSON
    headers: dict[str, str] = field(default_factory=dict)


def text(body: str, status: int = 200) -> Answer:
    return Answer(body.encode(), status, TEXT, {"X-Content-Type-Options": "nosniff"})


def error(failure: ApiError) -> Answer:
    """Return a response with the `Status` of a failure."""
    answer = Answer(orjson.dumps(failure.to_status()) + b"\n", failure.code)
    if failure.retry_after_s is not None:
        answer.headers["Retry-After"] = str(failure.retry_after_s)
    return answer


def refusal(retry_after_s: int) -> Answer:
    """Return the response to a request that gets no seat. As upstream, it is plain text and not a Status."""
    headers = {"Retry-After": str(retry_after_s), "X-Content-Type-Options": "nosniff"}
    return Answer(_TOO_MANY, 429, TEXT, headers)


def is_read_by_people(request: web.BaseRequest) -> bool:
    """Return whether to indent JSON: for browsers, curl, wget or `?pretty=true` (apiserver's isPrettyPrint)."""
    wish = request.query.get("pretty", "")
    return go_booleans.WORDS.get(wish, False) if wish else request.headers.get("User-Agent", "").startswith(_HAND_TOOLS)


def indented(answer: Answer) -> Answer:
    if answer.content_type != JSON or not answer.body:
        return answer
    return replace(answer, body=orjson.dumps(orjson.loads(answer.body), option=orjson.OPT_INDENT_2))


def _as_preferred(answer: Answer, request: web.BaseRequest) -> Answer:
    if not answer.body.startswith(_UNVERSIONED):
        return answer
    accept = request.headers.get("Accept", "")
    if accept.partition(",")[0] == negotiation.YAML:
        return replace(answer, body=codec.to_yaml(orjson.loads(answer.body)).encode(), content_type=negotiation.YAML)
    if not negotiation.prefers_protobuf(accept):
        return answer
    obj = {"apiVersion": "v1", **orjson.loads(answer.body)}
    return (
        replace(answer, body=protobuf_encoding.encode(obj), content_type=negotiation.PROTOBUF)
        if obj["apiVersion"] == "v1"
        else answer
    )


def warning_header(message: str) -> str:
    """RFC 7234's `299 - "text"`, on one line."""
    clean = "".join(" " if char in "\r\n\t" else char for char in message[:WARNING_MAX])
    return '299 - "' + clean.replace("\\", "\\\\").replace('"', '\\"') + '"'


def response(
    answer: Answer, request: web.BaseRequest, audit_id: str, warnings: list[str], *, is_compressed: bool
) -> web.Response:
    """Build the aiohttp response, compressed if it is long and the client accepts gzip."""
    answer = _as_preferred(answer, request)
    body = answer.body
    out = web.Response(body=body, status=answer.status)
    if "Expect" in request.headers and not request.content.is_eof():
        out.force_close()  # The client may or may not send the body that nobody has asked for.
    headers = out.headers
    headers["Audit-Id"] = audit_id
    headers["Cache-Control"] = "no-cache, private"
    if answer.content_type:
        headers["Content-Type"] = answer.content_type
    headers.update(answer.headers)
    for message in warnings:
        headers.add("Warning", warning_header(message))
    if (
        is_compressed
        and len(body) >= GZIP_FROM_BYTES
        and "gzip" in request.headers.get("Accept-Encoding", "")
        and "Content-Encoding" not in headers
    ):
        from isal import isal_zlib  # It takes a fifth of zlib's time, and most servers never need it.

        out.body = isal_zlib.compress(body, GZIP_LEVEL, wbits=16 + isal_zlib.MAX_WBITS)
        headers["Content-Encoding"] = "gzip"
        headers["Vary"] = "Accept-Encoding"
    return out


def stream(request: web.BaseRequest, status: int = 200) -> web.StreamResponse:
    """Return a response of unknown length. It is chunked, or ends with its connection over HTTP/1.0."""
    out = web.StreamResponse(status=status, headers=request.get(STREAM_HEADERS))
    out.headers.update(request.get(browser_headers.HEADERS, {}))
    if request.version < HttpVersion11:
        out.force_close()
    return out
