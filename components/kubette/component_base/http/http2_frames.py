"""Pure: the frames of HTTP/2 (RFC 9113 §4 and §6), and the rules that a frame must obey by itself."""

import struct

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)

END_STREAM = 0x1
ACK = 0x1
END_HEADERS = 0x4
PADDED = 0x8
HAS_PRIORITY = 0x20

NO_ERROR = 0
PROTOCOL_ERROR = 1
INTERNAL_ERROR = 2
FLOW_CONTROL_ERROR = 3
STREAM_CLOSED = 5
FRAME_SIZE_ERROR = 6
REFUSED_STREAM = 7
CANCEL = 8
COMPRESSION_ERROR = 9
CALM = 11
INADEQUATE_SECURITY = 12

HEADER_TABLE_SIZE = 1
ENABLE_PUSH = 2
MAX_CONCURRENT_STREAMS = 3
INITIAL_WINDOW_SIZE = 4
MAX_FRAME_SIZE = 5
MAX_HEADER_LIST_SIZE = 6

MAX_FRAME = 16384  # the protocol's default, for both directions unless the peer allows more
DEFAULT_WINDOW = 65535
MAX_31_BITS = 0x7FFFFFFF  # the largest window, and the largest stream ID

HEAD = struct.Struct(">BHBBI")  # length (24 bits), type, flags, stream
_SETTING = struct.Struct(">HI")
_FIXED_LENGTHS = {PRIORITY: 5, RST_STREAM: 4, PING: 8, WINDOW_UPDATE: 4}


class ConnectionFault(Exception):
    """The peer broke a rule, and loses its connection (§5.4.1)."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class StreamFault(Exception):
    """The peer broke a rule, and loses one stream (§5.4.2)."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    length = len(payload)
    return HEAD.pack(length >> 16, length & 0xFFFF, kind, flags, stream) + payload


def header_frames(stream: int, block: bytes, flags: int) -> bytes:
    """Return a HEADERS frame, followed by as many CONTINUATION frames as the block needs."""
    sent = b""
    kind = HEADERS
    while len(block) > MAX_FRAME:
        sent += frame(kind, flags, stream, block[:MAX_FRAME])
        block = block[MAX_FRAME:]
        kind = CONTINUATION
        flags = 0
    return sent + frame(kind, flags | END_HEADERS, stream, block)


def settings_frame(values: dict[int, int]) -> bytes:
    return frame(SETTINGS, 0, 0, b"".join(_SETTING.pack(key, value) for key, value in values.items()))


def window_frame(stream: int, increment: int) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream, increment.to_bytes(4))


def goaway_frame(last_stream: int, code: int, text: str) -> bytes:
    return frame(GOAWAY, 0, 0, struct.pack(">II", last_stream, code) + text.encode())


def check_control(kind: int, flags: int, stream: int, payload: bytes) -> None:
    """Check the length and the stream of a frame that has neither data nor headers. Raises either fault."""
    if kind == PUSH_PROMISE:
        raise ConnectionFault(PROTOCOL_ERROR, "push from a client")
    if not _has_valid_length(kind, flags, len(payload)):
        raise ConnectionFault(FRAME_SIZE_ERROR, f"frame of type {kind} with {len(payload)} bytes")
    misplaced = (SETTINGS, PING, GOAWAY) if stream else (PRIORITY, RST_STREAM)
    if kind in misplaced:
        raise ConnectionFault(PROTOCOL_ERROR, f"frame of type {kind} on stream {stream}")
    if kind == PRIORITY and first_31_bits(payload) == stream:
        raise StreamFault(PROTOCOL_ERROR, "stream depends on itself")


def _has_valid_length(kind: int, flags: int, length: int) -> bool:
    if kind == SETTINGS:
        return length == 0 if flags & ACK else length % _SETTING.size == 0
    if kind == GOAWAY:
        return length >= 8
    return length == _FIXED_LENGTHS.get(kind, length)


def first_31_bits(payload: bytes) -> int:
    return int.from_bytes(payload[:4]) & MAX_31_BITS


def read_settings(payload: bytes) -> dict[int, int]:
    """Return the last value of each setting in a frame. Raises ConnectionFault."""
    values = {}
    for key, value in _SETTING.iter_unpack(payload):
        if key == ENABLE_PUSH and value > 1:
            raise ConnectionFault(PROTOCOL_ERROR, "enable push")
        if key == INITIAL_WINDOW_SIZE and value > MAX_31_BITS:
            raise ConnectionFault(FLOW_CONTROL_ERROR, "initial window")
        if key == MAX_FRAME_SIZE and not MAX_FRAME <= value <= 0xFFFFFF:
            raise ConnectionFault(PROTOCOL_ERROR, "max frame size")
        values[key] = value
    return values


def unpadded(payload: bytes) -> bytes:
    if not payload or payload[0] >= len(payload):
        raise ConnectionFault(PROTOCOL_ERROR, "padding")
    return payload[1 : len(payload) - payload[0]]


def header_fragment(flags: int, stream: int, payload: bytes) -> bytes:
    """Return the payload of a HEADERS frame without its padding and its priority. Raises ConnectionFault."""
    if flags & PADDED:
        payload = unpadded(payload)
    if not flags & HAS_PRIORITY:
        return payload
    if len(payload) < 5:
        raise ConnectionFault(FRAME_SIZE_ERROR, "short priority")
    if first_31_bits(payload) == stream:
        raise ConnectionFault(PROTOCOL_ERROR, "stream depends on itself")
    return payload[5:]
