"""Sends one request over a new HTTP/2 connection, for gRPC probes and for HTTP probes with `protocol: HTTP2`.

A probe verifies no certificate, which grpc's library cannot be told. The exchange reads less than the windows that a
connection begins with, so it needs no flow control.
"""

import asyncio
import ssl
from dataclasses import dataclass, field

from kubette.component_base.http import hpack
from kubette.component_base.http import http2_frames as frames
from kubette.component_base.http.health_line import BODY_BYTES_MAX
from kubette.component_base.http.http1 import ProtocolError

_STREAM = 1
_HEADER_BYTES_MAX = 1 << 20


@dataclass(slots=True)
class Response:
    """A response whose `headers` include `:status` and the trailers. `body` is only the beginning of a long one."""

    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""


async def ask(
    address: tuple[str, int], tls: ssl.SSLContext | None, headers: dict[str, str], body: bytes = b""
) -> Response:
    """Return the response. Raises OSError and ProtocolError, and the caller sets the time limit."""
    reader, writer = await asyncio.open_connection(*address, ssl=tls)
    try:
        block = hpack.encode([(name.lower().encode(), value.encode()) for name, value in headers.items()])
        writer.write(frames.PREFACE + frames.settings_frame({frames.ENABLE_PUSH: 0}))
        writer.write(frames.header_frames(_STREAM, block, 0 if body else frames.END_STREAM))
        if body:
            writer.write(frames.frame(frames.DATA, frames.END_STREAM, _STREAM, body))
        return await _read_response(reader, writer)
    except asyncio.IncompleteReadError:
        raise ProtocolError("unexpected EOF") from None
    except (frames.ConnectionFault, frames.StreamFault, hpack.HpackError) as error:
        raise ProtocolError(f"http2: {error}") from error
    finally:
        writer.transport.abort()


async def _read_response(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Response:
    response = Response()
    decoder = hpack.Decoder()
    while len(response.body) < BODY_BYTES_MAX:
        kind, flags, payload = await _read_frame(reader)
        if kind == frames.SETTINGS and not flags & frames.ACK:
            writer.write(frames.frame(frames.SETTINGS, frames.ACK, 0, b""))
        elif kind == frames.RST_STREAM:
            raise ProtocolError(f"stream error: stream ID {_STREAM}; code {int.from_bytes(payload)}")
        elif kind == frames.HEADERS:
            for name, value in decoder.decode(await _read_block(reader, flags, payload)):
                response.headers[name.decode(errors="replace")] = value.decode(errors="replace")
        elif kind == frames.DATA:
            response.body += frames.unpadded(payload) if flags & frames.PADDED else payload
        if kind in (frames.HEADERS, frames.DATA) and flags & frames.END_STREAM:
            break
    if not response.headers.get(":status", "").isdecimal():
        raise ProtocolError("malformed response from server: missing status pseudo header")
    return response


async def _read_block(reader: asyncio.StreamReader, flags: int, payload: bytes) -> bytes:
    """Return the block of headers that a HEADERS frame begins."""
    block = frames.header_fragment(flags, _STREAM, payload)
    while not flags & frames.END_HEADERS:
        kind, flags, payload = await _read_frame(reader)
        if kind != frames.CONTINUATION or len(block) > _HEADER_BYTES_MAX:
            raise ProtocolError("connection error: PROTOCOL_ERROR")
        block += payload
    return block


async def _read_frame(reader: asyncio.StreamReader) -> tuple[int, int, bytes]:
    high, low, kind, flags, _ = frames.HEAD.unpack(await reader.readexactly(frames.HEAD.size))
    length = high << 16 | low
    if length > frames.MAX_FRAME:  # The status line of a server that speaks only HTTP/1.1 reads like this.
        raise ProtocolError("http2: frame too large")
    return kind, flags, await reader.readexactly(length)
