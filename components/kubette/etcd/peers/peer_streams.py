"""Pure: encodes and decodes the two kinds of streams between members, exactly as upstream does.

`message` carries any message whole. `msgapp` carries the leader's appends alone, so that a large one holds up no
heartbeat and no vote. An append usually continues the previous one, and then only the entries and the commit index are
sent (upstream calls this encoding msgappv2). A reader is given bytes as they come and returns the complete messages.
Both ends track the stream's position.
"""

import struct
from typing import Protocol

from kubette.etcd.storage import raft_codec
from kubette.raft.messages import Message, MessageType

MAX_MESSAGE_BYTES = 512 << 20
KINDS = MESSAGE, APPENDS = "message", "msgapp"  # the second-to-last segment of a stream's path
_LENGTH = struct.Struct(">Q")
_KIND_AND_LENGTH = struct.Struct(">BQ")
_HEARTBEAT = 0
_CONTINUATION = 1
_WHOLE = 2
_LINK_HEARTBEAT = raft_codec.message_bytes(Message(MessageType.HEARTBEAT))


class Writer(Protocol):
    """Encodes the messages of one connection."""

    heartbeat: bytes  # keeps the link alive, and never reaches Raft

    def encode(self, message: Message) -> bytes: ...


class Reader(Protocol):
    """Decodes the messages of one connection."""

    def feed(self, data: bytes) -> list[Message]:
        """Return the messages that `data` completes. Raises ValueError."""


def writer(kind: str) -> Writer:
    return AppendWriter() if kind == APPENDS else MessageWriter()


def reader(kind: str, sender: int, receiver: int) -> Reader:
    return AppendReader(sender, receiver) if kind == APPENDS else MessageReader()


class MessageWriter:
    heartbeat = _LENGTH.pack(len(_LINK_HEARTBEAT)) + _LINK_HEARTBEAT

    def encode(self, message: Message) -> bytes:
        data = raft_codec.message_bytes(message)
        return _LENGTH.pack(len(data)) + data


class MessageReader:
    def __init__(self) -> None:
        self._buffer = b""

    def feed(self, data: bytes) -> list[Message]:
        buffer = self._buffer + data if self._buffer else data
        messages = []
        at = 0
        while (end := _end(buffer, at)) <= len(buffer):
            message = raft_codec.message_from(buffer[at + 8 : end])
            at = end
            if message.from_:  # otherwise it only kept the link alive
                messages.append(message)
        self._buffer = buffer[at:]
        return messages


class AppendWriter:
    heartbeat = bytes([_HEARTBEAT])

    def __init__(self) -> None:
        self._term = self._index = 0  # the last message's term, and its last entry's index

    def encode(self, message: Message) -> bytes:
        entries = message.entries
        if message.index == self._index and message.log_term == self._term == message.term:
            self._index += len(entries)
            parts = [_KIND_AND_LENGTH.pack(_CONTINUATION, len(entries))]
            for entry in entries:
                data = raft_codec.entry_bytes(entry)
                parts += (_LENGTH.pack(len(data)), data)
            parts.append(_LENGTH.pack(message.commit))
            return b"".join(parts)
        self._term = message.term
        self._index = entries[-1].index if entries else message.index
        data = raft_codec.message_bytes(message)
        return _KIND_AND_LENGTH.pack(_WHOLE, len(data)) + data


class AppendReader:
    def __init__(self, sender: int, receiver: int) -> None:
        self._sender = sender
        self._receiver = receiver
        self._buffer = b""
        self._term = self._index = 0

    def feed(self, data: bytes) -> list[Message]:
        buffer = self._buffer + data if self._buffer else data
        messages = []
        at = 0
        while at < len(buffer):
            kind = buffer[at]
            if kind == _HEARTBEAT:
                at += 1
                continue
            if kind not in (_CONTINUATION, _WHOLE):
                raise ValueError(f"failed to parse type {kind} in msgappv2 stream")
            taken = (self._continuation if kind == _CONTINUATION else self._whole)(buffer, at + 1)
            if taken is None:
                break
            message, at = taken
            messages.append(message)
        self._buffer = buffer[at:]
        if len(self._buffer) > MAX_MESSAGE_BYTES:
            raise ValueError(f"message of more than {MAX_MESSAGE_BYTES} bytes")
        return messages

    def _whole(self, buffer: bytes, at: int) -> tuple[Message, int] | None:
        end = _end(buffer, at)
        if end > len(buffer):
            return None
        message = raft_codec.message_from(buffer[at + 8 : end])
        self._term = message.term
        self._index = message.entries[-1].index if message.entries else message.index
        return message, end

    def _continuation(self, buffer: bytes, at: int) -> tuple[Message, int] | None:
        size = len(buffer)
        if size < at + 8:
            return None
        (count,) = _LENGTH.unpack_from(buffer, at)
        at += 8
        parts: list[bytes] = []  # Decoding costs more than splitting, so it waits until all entries have arrived.
        for _ in range(count):
            end = _end(buffer, at)
            if end > size:
                return None
            parts.append(buffer[at + 8 : end])
            at = end
        if size < at + 8:
            return None
        (commit,) = _LENGTH.unpack_from(buffer, at)
        term = self._term
        index = self._index
        self._index += count
        return Message(
            MessageType.APP, self._receiver, self._sender, term, term, index, raft_codec.entries_of(parts), commit
        ), at + 8


def _end(buffer: bytes, at: int) -> int:
    """Return the end of the length-prefixed item at `at`, past the buffer if it is incomplete. Raises ValueError."""
    if len(buffer) < at + 8:
        return len(buffer) + 1
    length: int = _LENGTH.unpack_from(buffer, at)[0]
    if length > MAX_MESSAGE_BYTES:
        raise ValueError(f"message of {length} bytes")
    return at + 8 + length
