"""Deletes UDP flows from the kernel's connection tracking over netlink, as `conntrack -D -p udp` does.

The kernel translates a flow's addresses once, and remembers the result for as long as the client keeps sending. So a
new NAT rule reaches such a client only after its flow is deleted. The numbers are from `nfnetlink_conntrack.h`.
"""

import contextlib
import os
import socket
import struct
from collections.abc import Callable, Iterator

from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, Family

Address = tuple[str, int]

_NETLINK_NETFILTER = 12
_GET = 0x101
_DELETE = 0x102
_ERROR = 2
_DONE = 3
_REQUEST = 1
_ACK = 4
_DUMP = 0x300
_TUPLE_ORIGINAL = 1
_TUPLE_REPLY = 2
_TUPLE_IP = 1
_TUPLE_PROTOCOL = 2
_SOURCE = 1
_DESTINATION = 2
_PROTOCOL_NUMBER = 1
_SOURCE_PORT = 2
_DESTINATION_PORT = 3
_KIND_MASK = 0x3FFF
_HEADER = struct.Struct("=IHHII")
_FAMILY = struct.Struct("=Bxxx")
_IPV6_OFFSET = 2  # The attributes for IPv6 addresses follow the two for IPv4.
_TIMEOUT_S = 5.0


def delete_udp_flows(is_stale: Callable[[Address, Address], bool], family: Family = IPV4) -> None:
    """Delete one family's flows of this network namespace that `is_stale` selects. Raises OSError.

    `is_stale` gets the address that the client sends to, and the address that its packets really reach.
    """
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as netlink:
        netlink.settimeout(_TIMEOUT_S)
        # The whole list is read first, because the responses to deletions would arrive in the middle of it.
        for entry in _call(netlink, family, _GET, _DUMP):
            addresses = _udp_addresses(entry)
            if addresses is not None and is_stale(*addresses):
                with contextlib.suppress(FileNotFoundError):  # The flow may have expired since it was listed.
                    _call(netlink, family, _DELETE, _ACK, entry)


def _udp_addresses(entry: bytes) -> tuple[Address, Address] | None:
    tuples = _attributes(entry)
    original = _attributes(tuples[_TUPLE_ORIGINAL])
    if _attributes(original[_TUPLE_PROTOCOL])[_PROTOCOL_NUMBER][0] != socket.IPPROTO_UDP:
        return None
    reply = _attributes(tuples[_TUPLE_REPLY])
    return _address(original, _DESTINATION, _DESTINATION_PORT), _address(reply, _SOURCE, _SOURCE_PORT)


def _address(direction: dict[int, bytes], ip_kind: int, port_kind: int) -> Address:
    ips = _attributes(direction[_TUPLE_IP])
    ip = ips.get(ip_kind) or ips[ip_kind + _IPV6_OFFSET]
    port = _attributes(direction[_TUPLE_PROTOCOL])[port_kind]
    return ip_family.unpacked(ip), int.from_bytes(port, "big")


def _attributes(data: bytes) -> dict[int, bytes]:
    found = {}
    offset = 0
    while offset < len(data):
        length, kind = struct.unpack_from("=HH", data, offset)
        found[kind & _KIND_MASK] = data[offset + 4 : offset + length]
        offset += length + -length % 4
    return found


def _call(netlink: socket.socket, family: Family, kind: int, flags: int, attributes: bytes = b"") -> list[bytes]:
    """Send one request, and return the entries in its response."""
    request = _FAMILY.pack(family.number) + attributes
    netlink.send(_HEADER.pack(_HEADER.size + len(request), kind, _REQUEST | flags, 0, 0) + request)
    entries: list[bytes] = []
    while True:
        for message_kind, body in _messages(netlink.recv(1 << 16)):
            if message_kind in (_ERROR, _DONE):
                if code := -struct.unpack_from("=i", body)[0]:
                    raise OSError(code, os.strerror(code))
                return entries
            entries.append(body[_FAMILY.size :])


def _messages(data: bytes) -> Iterator[tuple[int, bytes]]:
    offset = 0
    while offset < len(data):
        length, kind, *_ = _HEADER.unpack_from(data, offset)
        yield kind, data[offset + _HEADER.size : offset + length]
        offset += length + -length % 4
