"""The response headers of `--cors-allowed-origins` and `--strict-transport-security-directives`."""

import re
from collections.abc import Awaitable, Callable, Sequence

from aiohttp import web

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

# A handler that streams its response sends the head itself, so it has to add these headers itself.
HEADERS = web.RequestKey("browser_headers", dict)

_ALLOW_ORIGIN = "Access-Control-Allow-Origin"
_CORS = {
    "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE, PATCH",
    "Access-Control-Allow-Headers": (
        "Content-Type, Content-Length, Accept-Encoding, X-CSRF-Token, Authorization, X-Requested-With, "
        "If-Modified-Since"
    ),
    "Access-Control-Expose-Headers": "Date",
    "Access-Control-Allow-Credentials": "true",
}


def added(handle: Handler, origins: Sequence[str], directives: Sequence[str]) -> Handler:
    """Return a handler that adds the headers. It responds to CORS preflight requests before authentication."""
    if not origins and not directives:
        return handle
    patterns = [re.compile(pattern) for pattern in origins]
    always = {"Strict-Transport-Security": "; ".join(directives)} if directives else {}

    async def handle_with_headers(request: web.BaseRequest) -> web.StreamResponse:
        headers = dict(always)
        origin = request.headers.get("Origin", "")
        if origin and origin.isascii() and any(pattern.search(origin) for pattern in patterns):
            headers |= {_ALLOW_ORIGIN: origin, **_CORS}
            if request.method == "OPTIONS":
                return web.Response(status=204, headers=headers)
        request[HEADERS] = headers
        response = await handle(request)
        if not response.prepared:
            response.headers.update(headers)
        return response

    return handle_with_headers
