"""Pure: frames as a packet socket with PACKET_VNET_HDR hands them over, and what a bad link does to them.

A virtio header precedes the Ethernet header. It says which work the sender has offloaded to the network card: the
checksum and segmentation. Between veth devices neither is ever done, and the receiver checks nothing.
"""

import random
import struct
from dataclasses import dataclass

from kubette.stdx.ip_family import IPV4, IPV6
from kubette.tools.chaos.request import Request

_VIRTIO = struct.Struct("=BBHHHH")
# where these headers begin
_ETHERNET = 10
_IP = 24
_NEEDS_CHECKSUM = 1
_TCP = 6
_UDP = 17
_RST = 0x04
TYPES = {IPV4: b"\x08\x00", IPV6: b"\x86\xdd"}
OVERTAKEN_S = 0.02  # how long a packet that is to be overtaken is held back


def _checksum(data: bytes) -> bytes:
    """Compute the checksum of RFC 1071. A ones' complement sum of 16-bit words equals the remainder modulo 0xFFFF."""
    return (-int.from_bytes(data + bytes(len(data) % 2)) % 0xFFFF).to_bytes(2)


@dataclass(frozen=True, slots=True)
class Frame:
    data: bytes

    @property
    def _is_ipv6(self) -> bool:
        return self.data[_IP - 2 : _IP] == TYPES[IPV6]

    @property
    def _protocol(self) -> int:
        """Return the protocol number, or 0 if this is no IP packet.

        In IPv6, a fragment or another extension header counts as a protocol of its own.
        """
        if self.data[_IP - 2 : _IP] not in TYPES.values():
            return 0
        at = _IP + (6 if self._is_ipv6 else 9)
        return int.from_bytes(self.data[at : at + 1])

    @property
    def _addresses(self) -> bytes:
        return self.data[_IP + 8 : _IP + 40] if self._is_ipv6 else self.data[_IP + 12 : _IP + 20]

    @property
    def is_tcp(self) -> bool:
        return self._protocol == _TCP

    @property
    def _transport(self) -> int:
        if self._is_ipv6:
            return _IP + 40
        return _IP + 4 * (int.from_bytes(self.data[_IP : _IP + 1]) & 0xF)

    @property
    def payload(self) -> range:
        """Return the range of the payload. It is empty for a fragment, and for protocols other than TCP and UDP."""
        is_whole = self._is_ipv6 or not int.from_bytes(self.data[_IP + 6 : _IP + 8]) & 0x3FFF
        if is_whole and self.is_tcp and len(self.data) >= self._transport + 20:
            return range(self._transport + max(20, 4 * (self.data[self._transport + 12] >> 4)), len(self.data))
        if is_whole and self._protocol == _UDP:
            return range(self._transport + 8, len(self.data))
        return range(0)

    @property
    def receiver(self) -> bytes:
        """Return the hardware address to which the frame goes."""
        return self.data[_ETHERNET : _ETHERNET + 6]

    @property
    def destination_port(self) -> int:
        """Return the destination port, or 0 for a fragment and for protocols other than TCP and UDP."""
        return int.from_bytes(self.data[self._transport + 2 : self._transport + 4]) if self.payload.start else 0

    @property
    def ether_type(self) -> int:
        return int.from_bytes(self.data[_IP - 2 : _IP])

    def tagged(self, tag_type: int, tag: int) -> "Frame":
        """Insert a VLAN tag. The offsets in the virtio header move with the packet."""
        inserted = struct.pack("!HH", tag_type, tag)
        flags, kind, headers_end, segment, checksum_start, checksum_offset = _VIRTIO.unpack_from(self.data)
        headers_end += len(inserted) if headers_end else 0
        checksum_start += len(inserted) if flags & _NEEDS_CHECKSUM else 0
        virtio = _VIRTIO.pack(flags, kind, headers_end, segment, checksum_start, checksum_offset)
        return Frame(virtio + self.data[_ETHERNET : _IP - 2] + inserted + self.data[_IP - 2 :])

    def sent_by(self, mac_address: bytes) -> bytes:
        return self.data[: _ETHERNET + 6] + mac_address + self.data[_ETHERNET + 12 :]

    def addressed_to(self, mac_address: bytes) -> "Frame":
        return Frame(self.data[:_ETHERNET] + mac_address + self.data[_ETHERNET + 6 :])

    def with_bit_flipped(self, at: int, bit: int) -> "Frame":
        """Flip a bit and fix the checksum, like a router with bad memory, so the application gets the wrong byte."""
        data = bytearray(self.data)
        data[at] ^= 1 << bit
        if not data[0] & _NEEDS_CHECKSUM:
            field = self._transport + (16 if self.is_tcp else 6)
            data[field : field + 2] = bytes(2)
            pseudo = self._addresses + struct.pack("!HH", self._protocol, len(data) - self._transport)
            checksum = _checksum(bytes(pseudo + data[self._transport :]))
            # In UDP, zero means that there is no checksum, and IPv6 drops such a datagram (RFC 8200 §8.1).
            data[field : field + 2] = checksum if any(checksum) or self.is_tcp else b"\xff\xff"
        return Frame(bytes(data))

    def resets(self) -> tuple["Frame", "Frame"]:
        """Return a TCP reset for each end, from its peer and with the sequence number it expects (RFC 5961 §3.2)."""
        data = self.data
        tcp = self._transport
        to = data[_ETHERNET : _ETHERNET + 6]
        by = data[_ETHERNET + 6 : _ETHERNET + 12]
        size = len(self._addresses) // 2
        source = self._addresses[:size]
        destination = self._addresses[size:]
        return (
            _reset(to + by, source + destination, data[tcp : tcp + 4], data[tcp + 4 : tcp + 8]),
            _reset(
                by + to, destination + source, data[tcp + 2 : tcp + 4] + data[tcp : tcp + 2], data[tcp + 8 : tcp + 12]
            ),
        )


def _reset(mac_addresses: bytes, addresses: bytes, ports: bytes, sequence: bytes) -> Frame:
    if len(addresses) == 2 * IPV6.size:
        header = TYPES[IPV6] + struct.pack("!B3xHBB", 0x60, 20, _TCP, 64)
    else:
        ip = struct.pack("!BxH4xBB", 0x45, 40, 64, _TCP)
        header = TYPES[IPV4] + ip + _checksum(ip + addresses)
    tcp = ports + sequence + struct.pack("!4xBB2x", 5 << 4, _RST)
    tcp += _checksum(addresses + struct.pack("!HH", _TCP, 20) + tcp) + bytes(2)
    return Frame(bytes(_ETHERNET) + mac_addresses + header + addresses + tcp)


def compute_fate(frame: Frame, link: Request, dice: random.Random) -> tuple[list[tuple[float, Frame]], list[str]]:
    """Return the frames that arrive instead of this one, with their delays, and the effects that took place."""
    if dice.random() < link.loss:
        return [], ["loss"]
    delay_s = link.delay + dice.uniform(0, link.jitter)
    effects = [name for name in ("delay", "jitter") if getattr(link, name)]
    if frame.is_tcp and frame.payload and dice.random() < link.reset:
        return [(delay_s, each) for each in frame.resets()], [*effects, "reset"]
    if frame.payload and dice.random() < link.corrupt:
        frame = frame.with_bit_flipped(dice.choice(frame.payload), dice.randrange(8))
        effects.append("corrupt")
    if dice.random() < link.reorder:
        delay_s += dice.uniform(OVERTAKEN_S / 2, OVERTAKEN_S)
        effects.append("reorder")
    if dice.random() < link.duplicate:
        return [(delay_s, frame)] * 2, [*effects, "duplicate"]
    return [(delay_s, frame)], effects
