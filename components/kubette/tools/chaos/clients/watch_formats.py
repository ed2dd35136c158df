"""Pure: reads and writes watch events in the format that their client accepts.

A *message* is one event as a WebSocket carries it. In a plain response, each message is framed.
"""

import json

from kubette.apimachinery import protobuf, protobuf_encoding
from kubette.apimachinery.objects import Object
from kubette.tools.chaos.clients import calls

_LENGTH_BYTES = 4


def event_line(kind: str, obj: Object) -> bytes:
    return json.dumps({"type": kind, "object": obj}, separators=(",", ":")).encode() + b"\n"


class Format:
    """JSON, which is the default."""

    is_text = True
    is_readable = True

    def split(self, data: bytes) -> tuple[list[bytes], bytes]:
        """Return the complete messages in a piece of a plain response, and the rest."""
        *lines, rest = data.split(b"\n")
        return [line + b"\n" for line in lines], rest

    def framed(self, message: bytes) -> bytes:
        return message

    def decode(self, message: bytes) -> tuple[str, Object]:
        """Return an event's type and object. Both are empty if it cannot be read."""
        content = calls.decoded(message)
        return content.get("type", ""), content.get("object") or {}

    def encode(self, kind: str, obj: Object) -> bytes:
        return event_line(kind, obj)

    def body(self, obj: Object) -> bytes:
        return json.dumps(obj).encode()


class _Protobuf(Format):
    is_text = False

    def split(self, data: bytes) -> tuple[list[bytes], bytes]:
        messages = []
        start = 0
        while (end := start + _LENGTH_BYTES + int.from_bytes(data[start : start + _LENGTH_BYTES])) <= len(data):
            messages.append(data[start + _LENGTH_BYTES : end])
            start = end
        return messages, data[start:]

    def framed(self, message: bytes) -> bytes:
        return len(message).to_bytes(_LENGTH_BYTES) + message

    def decode(self, message: bytes) -> tuple[str, Object]:
        try:
            return _field(message, 1).decode(), calls.decoded(_field(_field(message, 2), 1))
        except ValueError:
            return "", {}

    def encode(self, kind: str, obj: Object) -> bytes:
        return protobuf_encoding.unframed(protobuf_encoding.frame(kind, self.body(obj)))

    def body(self, obj: Object) -> bytes:
        return protobuf_encoding.encode(obj)


def _field(message: bytes, number: int) -> bytes:
    value = dict(protobuf.fields_of(message)).get(number)
    return value if isinstance(value, bytes) else b""


class _Opaque(Format):
    """CBOR, which only upstream's API server offers. Its pieces are passed on as they come."""

    is_text = False
    is_readable = False

    def split(self, data: bytes) -> tuple[list[bytes], bytes]:
        return [data] if data else [], b""


def of(call: calls.Call) -> Format:
    """Return the format of a request's response. The handshake of a WebSocket does not name it."""
    first = calls.preferring_json(call.header("accept")).partition(",")[0]
    if "protobuf" in first:
        return _Protobuf()
    return _Opaque() if "cbor" in first else Format()
