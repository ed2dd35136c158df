"""The framing that all netlink protocols share: messages, attributes, and the end of a response (netlink(7)).

This is the counterpart of libmnl. A message has a header, then a fixed part that depends on its protocol, and then
attributes. Lengths and types are in the host's byte order. Messages and attributes are padded to four bytes, and their
lengths do not count that padding.
"""

import os
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

NETFILTER = 12  # This is NETLINK_NETFILTER, which the socket module lacks.
# Netfilter's fixed part (struct nfgenmsg) has the address family, a version that is always 0, and a resource ID.
NETFILTER_HEADER = struct.Struct("!BxH")

# These are a request's flags. Some bits have one meaning for reading and another for creating.
ACK = 4
DUMP = 0x300
REPLACE = 0x100
EXCL = 0x200
CREATE = 0x400
APPEND = 0x800
_REQUEST = 1

_ERROR = 2  # An acknowledgement is an error with the code 0.
_DONE = 3
_NESTED = 0x8000
_KIND_MASK = 0x3FFF  # The upper two bits of an attribute's type are flags.
_MESSAGE_HEADER = struct.Struct("=IHHII")  # It has the length, the type, the flags, the sequence number and the sender.
_ATTRIBUTE_HEADER = struct.Struct("=HH")  # It has the length and the type.
_RECEIVE_BYTES = 1 << 16  # What does not fit would be lost. The kernel sends a dump in parts of at most 32 KiB.


class Message(NamedTuple):
    kind: int
    sequence: int
    body: bytes

    @property
    def is_last(self) -> bool:
        """Return whether this message ends a response, and has a result code instead of data."""
        return self.kind in (_ERROR, _DONE)

    def raise_for_error(self) -> None:
        """Raise OSError if this message says that the kernel has refused a request."""
        if not self.is_last:
            return
        code = -struct.unpack_from("=i", self.body)[0]
        if code:
            raise OSError(code, os.strerror(code))


def attribute(kind: int, value: bytes) -> bytes:
    length = _ATTRIBUTE_HEADER.size + len(value)
    return _ATTRIBUTE_HEADER.pack(length, kind) + value + bytes(-length % 4)


def text_attribute(kind: int, value: str) -> bytes:
    return attribute(kind, value.encode() + b"\0")


def nested(kind: int, *inner: bytes) -> bytes:
    """Return an attribute that holds other attributes."""
    return attribute(kind | _NESTED, b"".join(inner))


def attribute_list(data: bytes) -> list[tuple[int, bytes]]:
    """Return the type and the value of each attribute, in order. The items of a list all have the same type."""
    found = []
    offset = 0
    while offset + _ATTRIBUTE_HEADER.size <= len(data):
        length, kind = _ATTRIBUTE_HEADER.unpack_from(data, offset)
        if length < _ATTRIBUTE_HEADER.size:
            break
        found.append((kind & _KIND_MASK, data[offset + _ATTRIBUTE_HEADER.size : offset + length]))
        offset += length + -length % 4
    return found


def attributes(data: bytes) -> dict[int, bytes]:
    """Return the values of the attributes by their type."""
    return dict(attribute_list(data))


def request(kind: int, flags: int, sequence: int, body: bytes) -> bytes:
    """Return a message for the kernel, which repeats `sequence` in its response."""
    return _MESSAGE_HEADER.pack(_MESSAGE_HEADER.size + len(body), kind, _REQUEST | flags, sequence, 0) + body


def open_socket(protocol: int, timeout_s: float | None) -> socket.socket:
    """Open a socket, which stays in the network namespace that the calling thread is in now."""
    opened = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
    opened.settimeout(timeout_s)
    return opened


def receive(netlink: socket.socket) -> Iterator[Message]:
    """Yield the kernel's messages until the caller stops. One datagram may hold many. Raises OSError."""
    while True:
        data = netlink.recv(_RECEIVE_BYTES)
        offset = 0
        while offset + _MESSAGE_HEADER.size <= len(data):
            length, kind, _, sequence, _ = _MESSAGE_HEADER.unpack_from(data, offset)
            yield Message(kind, sequence, data[offset + _MESSAGE_HEADER.size : offset + length])
            offset += length + -length % 4


def exchange(netlink: socket.socket, kind: int, flags: int, body: bytes, sequence: int = 1) -> Iterator[bytes]:
    """Send one request, and yield the body of each message of its response. Raises OSError.

    The flags must have ACK or DUMP, because the kernel marks the end of no other response.
    """
    netlink.send(request(kind, flags, sequence, body))
    for message in receive(netlink):
        if message.sequence != sequence:
            continue  # It is left over from an earlier request that has timed out.
        if message.is_last:
            message.raise_for_error()
            return
        yield message.body
