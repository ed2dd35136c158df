"""Passes exec, attach and port-forward on to the runtime's streaming server."""

import asyncio
import urllib.parse

from aiohttp import web

from kubette.component_base.http import http1, tunnel

DIAL_TIMEOUT_S = 10.0
REFUSAL_BYTES_MAX = 64 * 1024
# These headers are not forwarded. Credentials are for the kubelet, and the others concern only one hop.
PRIVATE = frozenset({"authorization", "host", "content-length", "transfer-encoding", "accept-encoding"})


async def upgrade(request: web.Request, url: str, idle_timeout_s: float) -> web.StreamResponse:
    """Pass the request's connection on to `url`. Returns a response only if the other side refuses."""
    target = urllib.parse.urlsplit(url)
    try:
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            runtime = http1.Asking(*await asyncio.open_connection(target.hostname, target.port))
    except OSError as error:
        return web.Response(status=500, text=f"error dialing the container runtime: {error}")
    try:
        headers = [(name, value) for name, value in request.headers.items() if name.lower() not in PRIVATE]
        runtime.begin(
            request.method,
            (target.path or "/") + (f"?{target.query}" if target.query else ""),
            [("Host", target.netloc), *headers],
        )
        head = await runtime.answer()
        if head.status != 101:
            return web.Response(
                status=head.status, body=await runtime.read_beginning(REFUSAL_BYTES_MAX), content_type="text/plain"
            )
        await tunnel.join(request, runtime, head, idle_timeout_s)
    except (OSError, http1.ProtocolError) as error:
        return web.Response(status=500, text=f"error upgrading connection to the container runtime: {error}")
    finally:
        runtime.writer.close()
