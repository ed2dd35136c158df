"""Finds out why an endpoint cannot be reached, and says it in the words of Go's gRPC client.

Python's gRPC library hides most causes. So this makes one more connection itself.
"""

import asyncio
import ssl

from kubette.component_base import error_text
from kubette.etcd.peers import peer_http
from kubette.etcd_api.endpoints import Endpoint
from kubette.stdx import ip_family

_TIMEOUT_S = 1.0
_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"  # with an empty SETTINGS frame (RFC 9113 §3.4)


def destination(endpoint: Endpoint) -> tuple[str, str]:
    """Return the URL to dial, and the host that its certificate must name. Raises ValueError."""
    if endpoint.is_unix:
        return f"unix://{endpoint.address}", "localhost"
    host, port = endpoint.host_and_port()
    escaped = host.replace("%", "%25")  # The sign begins the zone of an IPv6 address.
    return f"http://{ip_family.host_port(escaped, port)}", host


def of(endpoint: Endpoint, context: ssl.SSLContext | None, server_name: str = "") -> str:
    """Return why a connection fails, or an empty string if it works or hangs. Without a context it has no TLS."""
    try:
        url, host = destination(endpoint)
    except ValueError as error:
        return f"transport: Error while dialing: {error}"
    if context:
        context.set_alpn_protocols(["h2"])
    return asyncio.run(_attempt(url, context, server_name or host))


async def _attempt(url: str, context: ssl.SSLContext | None, server_name: str) -> str:
    try:
        reader, writer = await peer_http.dial(url, None, _TIMEOUT_S)
    except TimeoutError:
        return ""
    except (OSError, ValueError) as error:
        return f"transport: Error while dialing: {peer_http.failure(url, error)}"
    step = "transport: authentication handshake failed"
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            if context:
                await writer.start_tls(context, server_hostname=server_name)
            step = "error reading server preface"
            writer.write(_PREFACE)
            await reader.readexactly(9)
    except TimeoutError:
        return ""
    except (asyncio.IncompleteReadError, ConnectionError):
        return f"{step}: EOF"
    except (OSError, ValueError) as error:
        return f"{step}: {error_text.describe(error)}"
    finally:
        writer.transport.abort()
    return ""
