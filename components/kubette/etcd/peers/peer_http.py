"""Sends HTTP/1.1 requests to a peer, and reads responses that may be endless.

Every Raft message passes here, so this does without `http_client`. A request through aiohttp takes more than twice the
CPU time, and etcd would have to import aiohttp, which takes a third of a second.
"""

import asyncio
import errno
import socket
import ssl
from collections.abc import AsyncIterator, Mapping

from kubette.component_base import error_text
from kubette.etcd.serving import http1, tcp, tls_alerts
from kubette.stdx import go_addresses, go_urls

DIAL_TIMEOUT_S = 2.0  # As upstream, one second plus the default election timeout of one second.
HANDSHAKE_TIMEOUT_S = 10.0
QUESTION_TIMEOUT_S = 5.0
_PIECE_BYTES = 1 << 20
_OF_CONNECT = (errno.ECONNREFUSED, errno.EHOSTUNREACH, errno.ENETUNREACH)

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Answer = tuple[int, dict[str, str], bytes]


async def dial(url: str, context: ssl.SSLContext | None, timeout_s: float = DIAL_TIMEOUT_S) -> Connection:
    """Connect to a peer URL within `timeout_s`; a TLS handshake has its own time after that.

    Raises OSError, TimeoutError.
    """
    scheme, _, path = url.partition("://")
    secure = scheme.lower() in ("https", "unixs")
    is_path = scheme.lower() in ("unix", "unixs")
    host, port = ("localhost", 0) if is_path else _host_and_port(url)
    fd: int
    with tls_alerts.sent_to(lambda: fd):
        async with asyncio.timeout(timeout_s):
            if is_path:
                reader, writer = await asyncio.open_unix_connection(path)
            else:
                reader, writer = await asyncio.open_connection(host, port or (443 if secure else 80))
                tcp.keep_alive(writer.get_extra_info("socket"))
        if secure and context is not None:
            fd = writer.get_extra_info("socket").fileno()
            try:
                await writer.start_tls(context, server_hostname=host, ssl_handshake_timeout=HANDSHAKE_TIMEOUT_S)
            except BaseException:
                writer.close()
                raise
    return reader, writer


def _host_and_port(url: str) -> tuple[str, int | None]:
    """Return what to dial. Raises OSError, because a member can be added with a host that is no name."""
    try:
        parts = go_urls.parse(url)
        go_addresses.check_host(parts.hostname)
        return parts.hostname or "localhost", parts.port
    except ValueError as error:
        raise OSError(f"dial tcp: {error}") from None


def host_header(url: str) -> str:
    return go_urls.parse_or_empty(url).netloc


def failure(url: str, error: BaseException) -> str:
    """Describe in Go's words why a request to a peer URL has failed."""
    parts = go_urls.parse_or_empty(url)
    if isinstance(error, socket.gaierror):
        cause = "no such host" if error.errno == socket.EAI_NONAME else error_text.describe(error)
        return f"dial tcp: lookup {parts.hostname}: {cause}"
    if isinstance(error, TimeoutError):
        return f"dial tcp {parts.netloc}: i/o timeout"
    if isinstance(error, OSError) and error.errno in _OF_CONNECT:
        return f"dial tcp {parts.netloc}: connect: {error_text.describe(error)}"
    if isinstance(error.__cause__, asyncio.IncompleteReadError):
        return "EOF"
    return error_text.of_document(error)


def head(method: str, path: str, headers: Mapping[str, str]) -> bytes:
    """Encode the request line and the headers of an HTTP request."""
    return "\r\n".join(
        [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    ).encode()


async def get(
    url: str, path: str, context: ssl.SSLContext | None, body: bytes = b"", headers: Mapping[str, str] | None = None
) -> Answer:
    """GET a peer URL, optionally with a body, as upstream's members sometimes do. Raises OSError, TimeoutError."""
    async with asyncio.timeout(QUESTION_TIMEOUT_S):
        reader, writer = await dial(url, context)
        try:
            named = {
                "Host": host_header(url),
                "Connection": "close",
                **({"Content-Length": str(len(body))} if body else {}),
                **(headers or {}),
            }
            writer.write(head("GET", path, named) + body)
            return await read_answer(reader)
        except (asyncio.IncompleteReadError, ValueError) as error:
            raise ConnectionError(str(error)) from error
        finally:
            writer.close()


async def read_head(reader: asyncio.StreamReader) -> tuple[int, dict[str, str]]:
    """Read a response's status and headers. Raises ValueError, IncompleteReadError."""
    try:
        lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
    except asyncio.LimitOverrunError as error:
        raise ValueError("answer's head is too large") from error
    words = lines[0].split(" ", 2)
    if len(words) < 2 or not words[1].isdigit():
        raise ValueError(f"not HTTP: {lines[0]!r}")
    fields = [line.partition(":") for line in lines[1:] if line]
    headers = {name.lower(): value.strip() for name, _, value in fields}
    return int(words[1]), headers


def _is_chunked(headers: Mapping[str, str]) -> bool:
    return headers.get("transfer-encoding", "").lower() == "chunked"


async def read_answer(reader: asyncio.StreamReader) -> Answer:
    """Read a complete HTTP response. Raises ValueError, IncompleteReadError."""
    status, headers = await read_head(reader)
    if _is_chunked(headers):
        try:
            return status, headers, b"".join([chunk async for chunk in http1.read_chunks(reader)])
        except http1.BadRequest as error:
            raise ValueError("malformed chunked encoding") from error
    length = int(headers.get("content-length", "0"))
    if length > http1.MAX_BODY_BYTES:
        raise ValueError("answer is too large")
    return status, headers, await reader.readexactly(length)


async def pieces(reader: asyncio.StreamReader, headers: Mapping[str, str], timeout_s: float) -> AsyncIterator[bytes]:
    """Yield the response body in pieces for as long as the connection is open.

    Raises TimeoutError if nothing arrives for `timeout_s`.
    """
    # Upstream's members send chunks, as Go does for an unknown length. Ours send raw bytes, which are cheaper to parse.
    chunks = http1.read_chunks(reader) if _is_chunked(headers) else None
    while True:
        async with asyncio.timeout(timeout_s):
            data = await anext(chunks, b"") if chunks is not None else await reader.read(_PIECE_BYTES)
        if not data:
            return
        yield data
