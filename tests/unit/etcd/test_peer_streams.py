"""The streams between members: upstream's bytes, in whatever pieces they come."""

import random
import struct

import pytest

from kubette.etcd.peers import peer_streams
from kubette.etcd.peers.peer_streams import APPENDS, KINDS, MESSAGE
from kubette.etcd.storage import raft_codec
from kubette.raft.messages import Entry, Message, MessageType

SENDER, RECEIVER = 1, 2


def append(index: int, *terms: int, term: int = 5, log_term: int = 5, commit: int = 3) -> Message:
    entries = tuple(Entry(each, index + place, b"x" * place) for place, each in enumerate(terms, 1))
    return Message(MessageType.APP, RECEIVER, SENDER, term, log_term, index, entries, commit)


MESSAGES = [
    append(7, 4, 5, log_term=4),
    append(9, 5, 5),
    append(11),
    append(11, 5),
    append(12, 6, term=6),
    append(13, 6, 6, term=6, log_term=6),
    append(9, 5),
]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("size", [1, 7, 100, 1 << 20])
def test_messages_arrive_whole_whatever_the_pieces(kind: str, size: int) -> None:
    writer, reader = peer_streams.writer(kind), peer_streams.reader(kind, SENDER, RECEIVER)
    data = b"".join(writer.heartbeat + writer.encode(message) for message in MESSAGES)
    found = [message for at in range(0, len(data), size) for message in reader.feed(data[at : at + size])]
    assert found == MESSAGES


def test_an_append_that_goes_on_is_its_entries_alone() -> None:
    """As upstream's msgappv2 has it: a kind of one byte, and numbers of eight."""
    writer = peer_streams.writer(APPENDS)
    first, following = append(7, 5), append(8, 5, 5, commit=8)
    whole = raft_codec.message_bytes(first)
    assert writer.encode(first) == b"\x02" + struct.pack(">Q", len(whole)) + whole
    entries = [raft_codec.entry_bytes(entry) for entry in following.entries]
    framed = b"".join(struct.pack(">Q", len(entry)) + entry for entry in entries)
    assert writer.encode(following) == b"\x01" + struct.pack(">Q", 2) + framed + struct.pack(">Q", 8)
    assert writer.heartbeat == b"\x00"


@pytest.mark.parametrize("kind", [MessageType.READ_INDEX, MessageType.READ_INDEX_RESP])
def test_a_read_is_known_by_an_entry(kind: MessageType) -> None:
    """Upstream's members look for its context there, and there alone."""
    message = Message(kind, RECEIVER, SENDER, index=4, context=b"12345678")
    data = raft_codec.message_bytes(message)
    wire = raft_codec.pb.Message.FromString(data)
    assert ([entry.Data for entry in wire.entries], wire.context) == ([b"12345678"], b"")
    assert raft_codec.message_from(data) == message


@pytest.mark.parametrize("kind", KINDS)
def test_damage_is_an_error_or_a_message_and_nothing_else(kind: str) -> None:
    rng = random.Random(1)
    for _ in range(300):
        writer, reader = peer_streams.writer(kind), peer_streams.reader(kind, SENDER, RECEIVER)
        data = bytearray(b"".join(writer.encode(message) for message in MESSAGES))
        data[rng.randrange(len(data))] = rng.randrange(256)
        try:
            reader.feed(bytes(data))
        except ValueError:
            continue


@pytest.mark.parametrize(
    ("kind", "data"), [(MESSAGE, b"\xff" * 8), (APPENDS, b"\x02" + b"\xff" * 8), (APPENDS, b"\x03")]
)
def test_what_cannot_be_is_refused_at_once(kind: str, data: bytes) -> None:
    with pytest.raises(ValueError, match=r"message of \d+ bytes|failed to parse type 3"):
        peer_streams.reader(kind, SENDER, RECEIVER).feed(data)
