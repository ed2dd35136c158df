"""Connects to a server through an HTTP proxy, for code that speaks HTTP on asyncio's streams itself."""

import asyncio
import os
import socket
import ssl

from kubette.component_base import error_text
from kubette.component_base.http import http_client, proxy_rules
from kubette.stdx import go_urls, ip_family

_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def is_proxied(url: str) -> bool:
    """Return whether this process's environment names a proxy for the URL."""
    return proxy_rules.proxy_of(go_urls.parse_or_empty(url), os.environ) is not None


async def dial(proxy: http_client.Url) -> _Streams:
    """Connect to the proxy itself. Raises ProxyError."""
    host, port = http_client.address_of(proxy)
    try:
        return await asyncio.open_connection(host, port)
    except socket.gaierror as error:
        raise http_client.ProxyError(f"dial tcp: {error_text.of_lookup(error, host)}") from error
    except UnicodeError as error:  # The name has an empty label, or one that is too long.
        raise http_client.ProxyError(f"dial tcp: lookup {host}: no such host") from error
    except OSError as error:
        cause = f"dial tcp {ip_family.host_port(host, port)}: connect: {error_text.describe(error)}"
        raise http_client.ProxyError(cause) from error


async def tunnel(proxy: http_client.Url, authority: str, context: ssl.SSLContext, server_name: str) -> _Streams:
    """Open a TLS connection to `authority`, which is a host and a port. Raises OSError."""
    reader, writer = await dial(proxy)
    try:
        headers = [f"{name}: {value}" for name, value in {"Host": authority, **proxy_rules.headers_for(proxy)}.items()]
        writer.write("\r\n".join([f"CONNECT {authority} HTTP/1.1", *headers, "", ""]).encode())
        await _expect_agreement(reader)
        await writer.start_tls(context, server_hostname=server_name)
    except BaseException:
        writer.close()
        raise
    return reader, writer


async def _expect_agreement(reader: asyncio.StreamReader) -> None:
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except (asyncio.IncompleteReadError, asyncio.LimitOverrunError) as error:
        raise http_client.ProxyError("unexpected EOF") from error
    status_line = head.decode("latin-1").partition("\r\n")[0]
    outcome = status_line.partition(" ")[2]
    if not outcome.startswith("200"):
        raise http_client.ProxyError(outcome)
