"""Deletes and adds flows of the kernel's connection tracking over netlink, as the program `conntrack` does.

The kernel translates a flow's addresses once, and remembers the result for as long as the client keeps sending. So a
new NAT rule reaches such a client only after its flow is deleted. The numbers are from `nfnetlink_conntrack.h`.
"""

import contextlib
import socket
from collections.abc import Callable
from typing import NamedTuple

from kubette.stdx import ip_family, netlink_messages
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.netlink_messages import (
    ACK,
    CREATE,
    DUMP,
    NETFILTER,
    NETFILTER_HEADER,
    attribute,
    attributes,
    nested,
)

Address = tuple[str, int]

_NEW = 0x100
_GET = 0x101
_DELETE = 0x102
_STATUS = 3
_LIFETIME = 7
_SEEN_REPLY_AND_CONFIRMED = 2 | 8
_TUPLE_ORIGINAL = 1
_TUPLE_REPLY = 2
_TUPLE_IP = 1
_TUPLE_PROTOCOL = 2
_SOURCE = 1
_DESTINATION = 2
_PROTOCOL_NUMBER = 1
_SOURCE_PORT = 2
_DESTINATION_PORT = 3
_IPV6_OFFSET = 2  # The attributes for IPv6 addresses follow the two for IPv4.
_TIMEOUT_S = 5.0


class Flow(NamedTuple):
    """A TCP or UDP flow. The client sends to `called`, and its packets really go to `reached`."""

    protocol: int
    client: Address
    called: Address
    reached: Address


def delete_udp_flows(is_stale: Callable[[Address, Address], bool], family: Family) -> None:
    """Delete the UDP flows that `is_stale` selects by their `called` and `reached`. Raises OSError."""
    # A busy node has thousands of TCP flows, and kube-proxy writes no rule while they are parsed.
    sign = attribute(_PROTOCOL_NUMBER, bytes([socket.IPPROTO_UDP]))
    _delete(lambda flow: flow.protocol == socket.IPPROTO_UDP and is_stale(flow.called, flow.reached), family, sign)


def delete_flows(is_stale: Callable[[Flow], bool], family: Family, port: int | None = None) -> None:
    """Delete one family's flows of this network namespace that `is_stale` selects. Raises OSError.

    With `port`, flows to other ports may be skipped without being parsed, which saves most of the time.
    """
    sign = b"" if port is None else attribute(_DESTINATION_PORT, port.to_bytes(2))
    _delete(is_stale, family, sign)


def _delete(is_stale: Callable[[Flow], bool], family: Family, sign: bytes) -> None:
    """Parse only the entries that contain the bytes `sign`, and delete the stale ones."""
    with netlink_messages.open_socket(NETFILTER, _TIMEOUT_S) as netlink:
        # The whole list is read first, because the responses to deletions would arrive in the middle of it.
        for entry in _call(netlink, family, _GET, DUMP):
            flow = _flow(entry) if sign in entry else None
            if flow is not None and is_stale(flow):
                with contextlib.suppress(FileNotFoundError):  # The flow may have expired since it was listed.
                    _call(netlink, family, _DELETE, ACK, entry)


def add_established(protocol: int, client: Address, server: Address, lifetime_s: int) -> None:
    """Add a flow without NAT that counts as established, so that firewalls let it pass. Raises OSError."""
    entry = _tuple(_TUPLE_ORIGINAL, protocol, client, server) + _tuple(_TUPLE_REPLY, protocol, server, client)
    entry += attribute(_STATUS, _SEEN_REPLY_AND_CONFIRMED.to_bytes(4)) + attribute(_LIFETIME, lifetime_s.to_bytes(4))
    with netlink_messages.open_socket(NETFILTER, _TIMEOUT_S) as netlink:
        _call(netlink, ip_family.of(client[0]), _NEW, ACK | CREATE, entry)


def _tuple(kind: int, protocol: int, source: Address, destination: Address) -> bytes:
    offset = 0 if ip_family.of(source[0]) == IPV4 else _IPV6_OFFSET
    ips = attribute(_SOURCE + offset, ip_family.packed(source[0]))
    ips += attribute(_DESTINATION + offset, ip_family.packed(destination[0]))
    ports = attribute(_PROTOCOL_NUMBER, bytes([protocol]))
    ports += attribute(_SOURCE_PORT, source[1].to_bytes(2)) + attribute(_DESTINATION_PORT, destination[1].to_bytes(2))
    parts = nested(_TUPLE_IP, ips) + nested(_TUPLE_PROTOCOL, ports)
    return nested(kind, parts)


def _flow(entry: bytes) -> Flow | None:
    tuples = attributes(entry)
    original = attributes(tuples[_TUPLE_ORIGINAL])
    protocol = attributes(original[_TUPLE_PROTOCOL])[_PROTOCOL_NUMBER][0]
    if protocol not in (socket.IPPROTO_UDP, socket.IPPROTO_TCP):
        return None
    client = _address(original, _SOURCE, _SOURCE_PORT)
    called = _address(original, _DESTINATION, _DESTINATION_PORT)
    reached = _address(attributes(tuples[_TUPLE_REPLY]), _SOURCE, _SOURCE_PORT)
    return Flow(protocol, client, called, reached)


def _address(direction: dict[int, bytes], ip_kind: int, port_kind: int) -> Address:
    ips = attributes(direction[_TUPLE_IP])
    ip = ips.get(ip_kind) or ips[ip_kind + _IPV6_OFFSET]
    port = attributes(direction[_TUPLE_PROTOCOL])[port_kind]
    return ip_family.unpacked(ip), int.from_bytes(port, "big")


def _call(netlink: socket.socket, family: Family, kind: int, flags: int, entry: bytes = b"") -> list[bytes]:
    """Send one request, and return the entries in its response."""
    request = NETFILTER_HEADER.pack(family.number, 0) + entry
    return [body[NETFILTER_HEADER.size :] for body in netlink_messages.exchange(netlink, kind, flags, request)]
