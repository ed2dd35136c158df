"""A container's log over a WebSocket, as browsers and dashboards ask for it. The kubelet itself sends plain HTTP."""

import base64

from aiohttp import WSCloseCode, web

from kubette.apimachinery import status
from kubette.component_base.http import http1
from kubette.kube_apiserver.audit import auditor as audit
from kubette.kube_apiserver.auth import authenticators
from kubette.stdx.tasks import Scope

BASE64 = "base64.binary.k8s.io"
PROTOCOLS = ("binary.k8s.io", BASE64)


def is_wanted(request: web.BaseRequest) -> bool:
    return (
        request.headers.get("Upgrade", "").lower() == "websocket"
        and "upgrade" in request.headers.get("Connection", "").lower()
    )


async def send(request: web.BaseRequest, backend: http1.Asking) -> web.StreamResponse:
    """Send the rest of the backend's response until it ends or the client closes.

    Raises Forbidden for an unknown subprotocol.
    """
    offered = list(authenticators.without_token(request.headers.get("Sec-WebSocket-Protocol", "")))
    if any(offered) and not set(offered) & set(PROTOCOLS):
        why = f"requested protocol(s) are not supported: [{' '.join(offered)}]; supports [{' '.join(PROTOCOLS)}]"
        raise status.ApiError(403, "Forbidden", why)
    socket = web.WebSocketResponse(protocols=PROTOCOLS, compress=False)
    if not socket.can_prepare(request).ok:
        raise status.bad_request("the WebSocket handshake is not valid")
    await socket.prepare(request)
    audit.started(request, socket.status)
    async with Scope() as scope:
        scope.start(_copy(backend, socket), "websocket-log")
        async for _ in socket:
            pass  # Clients send nothing that matters, but reading answers their pings and notices their close.
    return socket


async def _copy(backend: http1.Asking, socket: web.WebSocketResponse) -> None:
    try:
        await _send_message(socket, b"")  # An empty first message tells the client that the stream is open.
        while data := await backend.read():
            await _send_message(socket, data)
    except (OSError, http1.ProtocolError):
        await socket.close(code=WSCloseCode.INTERNAL_ERROR)  # A log that broke off must not look whole.
    else:
        await socket.close()


async def _send_message(socket: web.WebSocketResponse, data: bytes) -> None:
    if socket.ws_protocol == BASE64:
        await socket.send_str(base64.b64encode(data).decode())
    else:
        await socket.send_bytes(data)
