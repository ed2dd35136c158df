"""A client's frames, however they are cut, come out as the same messages."""

import asyncio
import struct

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kubette.runtime.streams import wire


def _frame(opcode: int, data: bytes, final: bool = True, mask: bytes = b"\x01\x02\x03\x04") -> bytes:
    """A client's frame, written independently of the decoder."""
    masked = bytes(b ^ mask[i % 4] for i, b in enumerate(data))
    length = (
        struct.pack("!B", 0x80 | len(data))
        if len(data) < 126
        else struct.pack("!BH", 0x80 | 126, len(data))
        if len(data) < 65536
        else struct.pack("!BQ", 0xFF, len(data))
    )
    return bytes([0x80 * final | opcode]) + length + mask + masked


class Client:
    """Both ends of a connection's bytes."""

    def __init__(self, pieces):
        self.pieces, self.got = list(pieces), b""
        self.has_ended = False

    async def read(self, _):
        return self.pieces.pop(0) if self.pieces else b""

    def write(self, data):
        self.got += data

    def write_eof(self):
        self.has_ended = True

    def is_closing(self):
        return self.has_ended

    async def drain(self):
        pass


def exchange(*pieces):
    """The messages that the server sees, and the bytes that it answers."""
    client = Client(pieces)

    async def messages():
        return [each async for each in wire.Messages(client, client)]

    return asyncio.run(messages()), client.got


@given(st.lists(st.binary(max_size=300), max_size=5), st.integers(1, 64))
def test_messages_survive_any_segmentation(messages: list[bytes], size: int) -> None:
    sent = b"".join(_frame(2, m) for m in messages)
    assert exchange(*(sent[at : at + size] for at in range(0, len(sent), size))) == (messages, b"")


def test_a_ping_between_the_parts_of_a_message_is_answered() -> None:
    assert exchange(_frame(1, b"ab", final=False) + _frame(9, b"?") + _frame(0, b"cd")) == ([b"abcd"], b"\x8a\x01?")


@pytest.mark.parametrize(
    ("sent", "code"),
    [
        (b"\x82\x01a", 1002),
        (_frame(0, b"x"), 1002),
        (_frame(1, b"a", final=False) + _frame(1, b"b"), 1002),
        (_frame(2, b"x" * 11), 1009),
        (_frame(8, b"\x03\xe8"), 1000),
    ],
)
def test_the_end_of_a_connection_is_told_with_its_cause(
    sent: bytes, code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wire, "MESSAGE_BYTES_MAX", 10)
    messages, got = exchange(sent, _frame(2, b"late"))
    assert (messages, got[0], int.from_bytes(got[2:4])) == ([], 0x88, code)
