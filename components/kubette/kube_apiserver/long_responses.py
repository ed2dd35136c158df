"""Sends a long response while its request still has its seat.

Upstream's handlers write their own responses, so a client that reads slowly keeps its seat until the request's
deadline. The seats thereby limit how many responses wait in the server's memory. A short response fits into the
connection's buffers, and aiohttp sends it after the handler has returned.
"""

import asyncio
from typing import cast

from aiohttp import web

from kubette.kube_apiserver.filters import browser_headers
from kubette.kube_apiserver.filters.answer import Answer

_PIECE_BYTES = 256 << 10


def is_long(request: web.BaseRequest, answer: Answer) -> bool:
    """Return whether sending the answer may have to wait for its client."""
    return len(answer.body) > _PIECE_BYTES and request.method != "HEAD" and request.transport is not None


async def send(request: web.BaseRequest, whole: web.Response, deadline: float | None) -> web.StreamResponse:
    """Send the response, and cut it off at the deadline. Raises CancelledError if the client does not get all of it."""
    body = cast(bytes, whole.body)
    response = web.StreamResponse(status=whole.status, headers=whole.headers)
    response.headers.update(request.get(browser_headers.HEADERS, {}))
    response.content_length = len(body)
    if whole.keep_alive is False:
        response.force_close()
    try:
        async with asyncio.timeout_at(deadline):
            await response.prepare(request)
            # TLS would take the whole body in one write, without waiting for the client.
            for start in range(0, len(body), _PIECE_BYTES):
                await response.write(body[start : start + _PIECE_BYTES])
    except (TimeoutError, ConnectionError):
        if request.transport is not None:
            request.transport.abort()
        raise asyncio.CancelledError from None  # The request ends like one whose client has left.
    return response
