"""HTTP/1.1, the server's side, on asyncio streams: small, strict, for health, metrics and members; not a web framework.

A handler takes a `Request` and returns a `Response`; one whose `takeover` is set gets the connection after the head is
sent (the members' endless streams). Limits: header size and time, body size and time.

This module and `peers/peer_http.py` do not use h11. It keeps what follows a head in a buffer of its own and frames an
endless response as chunks, so every message of Raft would pass through its state machine at both ends. After the head
those streams are the bare connection.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import TypeVar

from kubette.component_base import logs
from kubette.component_base.http import half_close
from kubette.component_base.http.http2 import common_name
from kubette.etcd.serving.exchange import Exchange, Stage

log = logs.logger(__name__)
MAX_HEAD_BYTES = 64 * 1024
MAX_BODY_BYTES = 2 << 20
HEAD_TIMEOUT_S = 30.0
BODY_TIMEOUT_S = 60.0
KEEPALIVE_S = 120.0
DISCARD_S = 10.0  # for the rest of a request that has been refused
_CHUNK_SIZE = re.compile(rb"[0-9a-fA-F]{1,16}")
Result = TypeVar("Result")


class ClientReader(asyncio.StreamReader):
    """Reads a client's data. It calls `when_ended` once when the input ends, even if nobody is reading."""

    when_ended: Callable[[], object] | None = None

    def feed_eof(self) -> None:
        super().feed_eof()
        self._tell()

    def set_exception(self, exc: Exception) -> None:
        super().set_exception(exc)
        self._tell()

    def _tell(self) -> None:
        tell = self.when_ended
        self.when_ended = None
        if tell is not None:
            tell()


@dataclass(slots=True)
class Request:
    """An HTTP request. A small body is in `body`. A handler reads a large one from `reader`, as `content_length` bytes
    or as chunks.
    """

    method: str
    path: str
    query: str
    headers: dict[str, str]
    reader: ClientReader
    content_length: int = 0
    body: bytes = b""
    common_name: str = ""  # of the client's certificate, if it showed one
    max_body_bytes: int = MAX_BODY_BYTES
    is_secure: bool = False

    @property
    def is_chunked(self) -> bool:
        return self.headers.get("transfer-encoding", "").lower() == "chunked"

    async def unless_client_leaves(self, work: Awaitable[Result]) -> Result:
        """Await `work` and return its result.

        If the client closes its side, the awaiting task is cancelled and the connection ends, as in Go's server.
        """
        task = asyncio.current_task()
        assert task is not None
        if self.reader.at_eof() or self.reader.exception() is not None:
            task.cancel()
        self.reader.when_ended = task.cancel
        try:
            return await work
        finally:
            self.reader.when_ended = None


Takeover = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@dataclass(slots=True)
class Response:
    status: int = 200  # 0 means that the takeover decides the status later and writes the head.
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)
    takeover: Takeover | None = None
    close: bool = False
    is_download: bool = False  # The takeover ends by itself.


Handler = Callable[[Request], Awaitable[Response]]


class BadRequest(Exception):
    """An error whose status and text become the response."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


async def serve(
    handler: Handler,
    reader: ClientReader,
    writer: asyncio.StreamWriter,
    streams_body: Callable[[str], bool] = lambda _: False,
    max_body_bytes: int = MAX_BODY_BYTES,
    exchange: Exchange | None = None,
) -> None:
    """Serve one connection until either side closes it. This raises nothing.

    If `streams_body` is true for a path, its handler gets the body unread.
    """
    exchange = exchange or Exchange()
    timeout = HEAD_TIMEOUT_S
    client = common_name(writer.transport)
    is_secure = writer.get_extra_info("ssl_object") is not None
    try:
        while True:
            request: Request | None = None
            is_read = False
            try:
                async with asyncio.timeout(timeout):
                    request = await _read_head(reader)
                if request is None:
                    return
                exchange.stage = Stage.HANDLING
                request.common_name = client
                request.is_secure = is_secure
                request.max_body_bytes = max_body_bytes
                if request.headers.get("expect", "").lower() == "100-continue":
                    # The client waits for this before it sends the body.
                    writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                if not streams_body(request.path):
                    async with asyncio.timeout(BODY_TIMEOUT_S):
                        request.body = await _read_body(reader, request)
                is_read = True
                response = await handler(request)
            except BadRequest as error:
                response = Response(error.status, f"{error}\n".encode(), close=True)
            except (TimeoutError, ConnectionError, asyncio.IncompleteReadError):
                raise
            except Exception as error:
                if error is reader.exception():
                    raise  # The connection itself has failed.
                # One request must not end the process, whatever is in it.
                log.error("Request failed", err=error, path=request.path if request is not None else "")
                response = Response(500, b"Internal Server Error\n", close=True)
            is_endless = response.takeover is not None and not response.is_download
            exchange.stage = Stage.ENDLESS if is_endless else Stage.SENDING
            close = response.close or exchange.is_last
            if request is not None:
                # What is left of a body that was not read here would be taken for the next request.
                close |= streams_body(request.path) or "close" in request.headers.get("connection", "").lower()
            if response.status:
                write_response(writer, response, close, has_body=request is None or request.method != "HEAD")
            if response.takeover is not None:
                await response.takeover(reader, writer)
                return
            await writer.drain()
            if not is_read:
                await _discard_rest(reader, writer)
            if close or exchange.is_last:
                return
            exchange.stage = Stage.IDLE
            timeout = KEEPALIVE_S
    except (OSError, asyncio.IncompleteReadError):
        pass
    except Exception as error:
        # An error ends only this connection. uvloop raises a harmless RuntimeError for a write after the client's
        # reset.
        if not writer.is_closing():
            log.error("HTTP/1.1 connection failed", err=error)
    finally:
        writer.close()


async def _discard_rest(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Read until the client hangs up. Raises OSError, also after `DISCARD_S`.

    A close with unread data resets the connection, and a client that is still sending then never sees the response.
    """
    async with asyncio.timeout(DISCARD_S):
        await half_close.when_delivered(writer.transport)
        while await reader.read(MAX_HEAD_BYTES):
            pass


async def _read_head(reader: ClientReader) -> Request | None:
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except asyncio.IncompleteReadError as error:
        if error.partial:
            raise BadRequest(400, "Bad Request") from None
        return None
    except asyncio.LimitOverrunError:
        raise BadRequest(431, "Request Header Fields Too Large") from None
    lines = head[:-4].decode("latin-1").split("\r\n")
    words = lines[0].split(" ")
    if len(words) != 3 or not words[2].startswith("HTTP/1."):
        raise BadRequest(400, "Bad Request")
    headers: dict[str, str] = {}
    for line in lines[1:]:
        name, separator, value = line.partition(":")
        if not separator or name != name.strip():
            raise BadRequest(400, "Bad Request")
        name = name.lower()
        value = value.strip()
        # Joining repeated headers also makes a duplicate Content-Length invalid.
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    if words[2] == "HTTP/1.0":
        headers["connection"] = "close"  # such a client may take the end of the connection for the end of the response
    if headers.get("transfer-encoding", "chunked").lower() != "chunked":
        raise BadRequest(501, "Unsupported transfer encoding")  # its body would be taken for the next request
    path, _, query = words[1].partition("?")
    length = headers.get("content-length", "0")
    if not length.isdigit() or len(length) > 18:
        raise BadRequest(400, "Bad Request")
    return Request(words[0], path, query, headers, reader, int(length))


async def _read_body(reader: asyncio.StreamReader, request: Request) -> bytes:
    if request.is_chunked:
        body = bytearray()
        async for chunk in read_chunks(reader):
            body += chunk
            if len(body) > request.max_body_bytes:
                raise BadRequest(413, "Request Entity Too Large")
        return bytes(body)
    if request.content_length > request.max_body_bytes:
        raise BadRequest(413, "Request Entity Too Large")
    return await reader.readexactly(request.content_length) if request.content_length else b""


async def read_chunks(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    """Yield the chunks of a chunked body, each bounded by the reader's limit."""
    while True:
        if not (line := await reader.readline()):
            raise asyncio.IncompleteReadError(b"", 1)
        digits = line.split(b";")[0].strip()
        if not _CHUNK_SIZE.fullmatch(digits):
            raise BadRequest(400, "Bad Request")
        size = int(digits, 16)
        if size == 0:
            while (await reader.readline()).strip():
                pass
            return
        while size:
            part = await reader.read(min(size, 1 << 20))
            if not part:
                raise asyncio.IncompleteReadError(b"", size)
            size -= len(part)
            yield part
        await reader.readexactly(2)


class ChunkedBody:
    """The body of a request that names no length, read like a stream."""

    def __init__(self, reader: asyncio.StreamReader) -> None:
        self._chunks = read_chunks(reader)
        self._left = b""

    async def read(self, size: int) -> bytes:
        """Read up to the given number of bytes. Return empty bytes at the end."""
        data = self._left or await anext(self._chunks, b"")
        self._left = data[size:]
        return data[:size]

    async def readexactly(self, size: int) -> bytes:
        parts: list[bytes] = []
        while size:
            if not (part := await self.read(size)):
                raise asyncio.IncompleteReadError(b"".join(parts), size)
            parts.append(part)
            size -= len(part)
        return b"".join(parts)


def write_response(writer: asyncio.StreamWriter, response: Response, close: bool = True, has_body: bool = True) -> None:
    reason = HTTPStatus(response.status).phrase
    lines = [f"HTTP/1.1 {response.status} {reason}"]
    headers = dict(response.headers)
    if response.takeover is None:
        headers.setdefault("Content-Length", str(len(response.body)))
    if close or response.takeover is not None:
        headers["Connection"] = "close"
    headers.setdefault("Content-Type", "text/plain; charset=utf-8")
    lines += [f"{name}: {value}" for name, value in headers.items()]
    writer.write(("\r\n".join(lines) + "\r\n\r\n").encode("latin-1") + (response.body if has_body else b""))
