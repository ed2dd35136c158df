"""Request bodies: read within the limit, refused in a format we cannot decode."""

from aiohttp import HttpVersion11, web

from kubette.apimachinery import status
from kubette.component_base.http import http2_requests

BODY_BYTES_MAX = 3 * 1024 * 1024  # upstream's MaxRequestBodyBytes
PROTOBUF = "application/vnd.kubernetes.protobuf"
DECODABLE = ("application/json", "application/yaml", PROTOBUF)


def invite(request: web.BaseRequest) -> None:
    """Tell a client that has sent `Expect: 100-continue` to send its body (RFC 9110 §10.1.1).

    As in Go, this happens only when the body is needed, so a request that is refused earlier need not send it.
    """
    if "100-continue" not in request.headers.get("Expect", "").lower() or not request.body_exists:
        return
    if exchange := http2_requests.exchange_of(request):
        exchange.send_continue()
    elif request.version >= HttpVersion11 and request.transport:
        request.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")


async def read(request: web.BaseRequest) -> bytes:
    """Read the whole request body. Raises RequestEntityTooLarge."""
    length = request.content_length
    if length is not None and length > BODY_BYTES_MAX:
        raise status.request_entity_too_large(f"limit is {BODY_BYTES_MAX}")
    invite(request)
    parts: list[bytes] = []
    size = 0
    while True:
        part = await request.content.readany()
        if not part:
            return b"".join(parts) if len(parts) != 1 else parts[0]
        size += len(part)
        if size > BODY_BYTES_MAX:
            raise status.request_entity_too_large(f"limit is {BODY_BYTES_MAX}")
        parts.append(part)


def media_type(request: web.BaseRequest) -> str:
    """Return the body's media type: JSON (the default), YAML or Protobuf. Any other is refused with 415."""
    given, _, parameters = (request.headers.get("Content-Type") or "application/json").partition(";")
    given = given.strip().lower()
    if given in DECODABLE and ("=" in parameters or not parameters.strip()):
        return given
    raise status.unsupported_media_type(DECODABLE)
