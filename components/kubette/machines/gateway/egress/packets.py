"""Pure: the two IPv4 packets that the relay reads and writes itself: the first of a connection, and its refusal."""

import errno
import struct
from ipaddress import IPv4Address

Address = tuple[str, int]

_ICMP = 1
_TCP = 6
_HEADER_BYTES = 20  # the minimum size of an IP or TCP header
# RFC 792
_UNREACHABLE = 3
_HOST = 1
_CODES = {errno.ENETUNREACH: 0, errno.ECONNREFUSED: 3}


def _with_checksum(message: bytes, at: int, before: bytes = b"") -> bytes:
    """Insert the checksum of RFC 1071. A sum of 16-bit words with end-around carry is the remainder by 0xFFFF."""
    summed = before + message[:at] + message[at + 2 :] + bytes(len(message) % 2)
    return message[:at] + (-int.from_bytes(summed) % 0xFFFF).to_bytes(2) + message[at + 2 :]


class Syn:
    """The first packet of a TCP connection. Raises ValueError for one that is too short."""

    def __init__(self, packet: bytes) -> None:
        start = 4 * (int.from_bytes(packet[:1]) & 0xF)
        end = int.from_bytes(packet[2:4])
        self._header = packet[:start]
        self._segment = packet[start:end]
        if min(len(self._header), len(self._segment)) < _HEADER_BYTES:
            raise ValueError(f"no TCP segment in {len(packet)} bytes")
        self.source: Address = str(IPv4Address(packet[12:16])), int.from_bytes(self._segment[:2])
        self.destination: Address = str(IPv4Address(packet[16:20])), int.from_bytes(self._segment[2:4])

    def again(self) -> bytes:
        """Return the packet with a valid checksum. Its sender left that to a network card, and there was none."""
        return self._header + _with_checksum(
            self._segment, 16, self._header[12:20] + struct.pack("!HH", _TCP, len(self._segment))
        )

    def refusal(self, error: int | None) -> bytes:
        """Return the ICMP packet that fails the sender's `connect`. The kernel completes its IP header."""
        message = struct.pack("!BB6x", _UNREACHABLE, _CODES.get(error or 0, _HOST)) + self._header + self._segment[:8]
        return (
            struct.pack("!B7xBB2x", 0x45, 64, _ICMP)
            + self._header[16:20]
            + self._header[12:16]
            + _with_checksum(message, 2)
        )
