"""Writes tables, chains, sets and rules of the kernel's packet filter over netlink, in one transaction.

This is the counterpart of libnftnl, for the filters and the NAT that our processes need. `nftables_reading.py` reads
the rules back, and so does `nft list ruleset`. pyroute2 could write them too, but would add 15 MB to processes that
live as long as their machine. The caller need only own its network namespace, so this works for an ordinary user.

A rule is a list of expressions that load something into a register, compare it, and end in a verdict. Most functions
here return one expression. Each kind of expression or message numbers its own attributes, and the first argument of an
attribute is that number. It is listed in `linux/netfilter/nf_tables.h`, for example as NFTA_CMP_… for "cmp".
"""

import errno
import socket
import struct
from collections.abc import Iterable, Sequence

from kubette.stdx import ip_family, netlink_messages, system_errors
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.stdx.netlink_messages import (
    ACK,
    APPEND,
    CREATE,
    NETFILTER,
    NETFILTER_HEADER,
    attribute,
    nested,
    text_attribute,
)

NFNL_SUBSYS_NFTABLES = 10
_BATCH_BEGIN = 16
_BATCH_END = 17
_NEWTABLE = 0
_DELTABLE = 2
_NEWCHAIN = 3
_DELCHAIN = 5
_NEWRULE = 6
_DELRULE = 8
_NEWSET = 9
_DELSET = 11
_NEWSETELEM = 12
_DELSETELEM = 14
_SET_INTERVAL = 4
_SET_MAP = 8
SET_TIMEOUT = 16
SET_FROM_PACKETS = 32
_ELEMENT_IS_END = 1
# The kernel ignores the type of a set's keys, but the program nft needs it to print them.
_TYPE_ADDRESS = {IPV4: 7, IPV6: 8}
_TYPE_PROTOCOL = 12
_TYPE_PORT = 13
_DATA_VERDICT = 0xFFFFFF00
# These are registers.
_VERDICT = 0
_REGISTER = 1
_FIRST_WORD = 8  # The registers can also be addressed in words of four bytes.
# These are keys of the expression `meta`.
_MARK = 3
_INPUT_DEVICE = 6
_OUTPUT_DEVICE = 7
_FAMILY_OF_PACKET = 15
_PROTOCOL = 16
_ELEMENTS_MAX = 1000  # One message takes this many, because an attribute's length must fit into 16 bits.
_SO_SNDBUFFORCE = 32
_SEND_BYTES = 8 << 20  # The send buffer limits a transaction. An ordinary user gets only about 400 KB of this.
TIMEOUT_S = 10.0
_SOURCE_OFFSET = {IPV4: 12, IPV6: 8}  # The destination follows the source in both headers.
_CONNECTION_SOURCE = {IPV4: 19, IPV6: 21}  # NFT_CT_SRC_IP and NFT_CT_SRC_IP6
_PORT_UNREACHABLE = {IPV4: b"\3", IPV6: b"\4"}

INET = 1  # NFPROTO_INET: a table of this family sees the packets of both IPv4 and IPv6
NETDEV = 5  # NFPROTO_NETDEV: a table of this family sees frames as they enter a device, at the hook INGRESS
INGRESS = 0
UNSUPPORTED = (errno.EOPNOTSUPP, errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT)  # The kernel lacks a family or a hook.
BRIDGE = 7  # NFPROTO_BRIDGE: a table of this family sees frames as they pass a bridge
ACCEPT = 1
DROP = 0
RETURN = -5
_JUMP = -3
PREROUTING, INPUT, FORWARD, OUTPUT, POSTROUTING = range(5)
ESTABLISHED_OR_RELATED = 2 | 4
LOOPBACK = b"\x7f"  # 127.0.0.0/8
LOCAL = struct.pack("=I", 2)
# These are the priorities that the chains of iptables have.
FILTER = 0
DESTINATION_NAT = -100
SOURCE_NAT = 100
PROTOCOLS = {"TCP": b"\x06", "UDP": b"\x11", "SCTP": b"\x84"}

# A kind of key is a type and a length. Each part takes six bits of the type, and is padded to four bytes.
PORT = (_TYPE_PROTOCOL << 6 | _TYPE_PORT, 8)  # protocol and port


def address_kind(family: Family) -> tuple[int, int]:
    return _TYPE_ADDRESS[family], family.size


def service_kind(family: Family) -> tuple[int, int]:
    """Return the kind of key that has an address, a protocol and a port."""
    return _TYPE_ADDRESS[family] << 12 | PORT[0], family.size + PORT[1]


Expression = bytes  # one or several, one after the other
Range = tuple[int, int]  # of addresses as numbers, both ends included


def _number(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack("!I", value & 0xFFFFFFFF))


def _expression(name: str, *attributes: bytes) -> Expression:
    return nested(1, text_attribute(1, name), nested(2, *attributes))


def _after(size: int) -> int:
    """Return the register that follows a value of `size` bytes in the first one."""
    return _FIRST_WORD + size // 4


def _payload(base: int, offset: int, length: int, register: int = _REGISTER) -> Expression:
    return _expression("payload", _number(1, register), _number(2, base), _number(3, offset), _number(4, length))


def frame_type() -> Expression:
    """Load the frame's EtherType, in a table that sees frames."""
    return _payload(0, 12, 2)


def frame_destination() -> Expression:
    return _payload(0, 0, 6)


def frame_source() -> Expression:
    return _payload(0, 6, 6)


def source(family: Family = IPV4) -> Expression:
    return _payload(1, _SOURCE_OFFSET[family], family.size)


def destination(family: Family = IPV4, register: int = _REGISTER) -> Expression:
    return _payload(1, _SOURCE_OFFSET[family] + family.size, family.size, register)


def source_is(address: str) -> Expression:
    return source(ip_family.of(address)) + equals(ip_family.packed(address))


def destination_is(address: str) -> Expression:
    return destination(ip_family.of(address)) + equals(ip_family.packed(address))


def source_and_destination(family: Family) -> Expression:
    """Load the source and destination addresses side by side, as the key for a set of pairs."""
    return source(family) + destination(family, _after(family.size))


def destination_port() -> Expression:
    """Load the destination port of a TCP, UDP or SCTP packet."""
    return _payload(2, 2, 2)


def protocol(register: int = _REGISTER) -> Expression:
    return _expression("meta", _number(2, _PROTOCOL), _number(1, register))


def protocol_and_port() -> Expression:
    """Load the protocol and the destination port, as a map key of the kind PORT."""
    return protocol() + _payload(2, 2, 2, _after(4))


def service(family: Family = IPV4) -> Expression:
    """Load the destination address, the protocol and the port, as a map key of the kind SERVICE."""
    return destination(family) + protocol(_after(family.size)) + _payload(2, 2, 2, _after(family.size + 4))


def port_key(name: str, port: int) -> bytes:
    return PROTOCOLS[name] + bytes(3) + port.to_bytes(2, "big") + bytes(2)


def service_key(address: str, name: str, port: int) -> bytes:
    return ip_family.packed(address) + port_key(name, port)


def chance(one_in: int) -> Expression:
    """Match one packet in `one_in`, at random."""
    return _expression("numgen", _number(1, _REGISTER), _number(2, one_in), _number(3, 1)) + equals(bytes(4))


def mark() -> Expression:
    return _expression("meta", _number(2, _MARK), _number(1, _REGISTER))


def connection_state() -> Expression:
    return _expression("ct", _number(2, 0), _number(1, _REGISTER))


def led_elsewhere() -> Expression:
    """Load a value that is not zero if DNAT has changed the connection's destination."""
    return _expression("ct", _number(2, 2), _number(1, _REGISTER)) + masked(1 << 5)


def is_masqueraded() -> Expression:
    """Match the packets of a connection whose source this machine has changed."""
    return _expression("ct", _number(2, 2), _number(1, _REGISTER)) + masked(1 << 4) + differs(bytes(4))


def client(family: Family) -> Expression:
    """Load the address that has opened the packet's connection, as it was before this machine's NAT."""
    return _sender(family, is_of_replies=False)


def server(family: Family) -> Expression:
    """Load the address that the packet's connection really reaches, after this machine's NAT."""
    return _sender(family, is_of_replies=True)


def _sender(family: Family, is_of_replies: bool) -> Expression:
    key = _number(2, _CONNECTION_SOURCE[family])
    return _expression("ct", key, _number(1, _REGISTER), attribute(3, bytes([is_of_replies])))


def connection_mark() -> Expression:
    return _expression("ct", _number(2, 3), _number(1, _REGISTER))


def destination_kind() -> Expression:
    """Load the route type of the destination, which is `LOCAL` for an address of this machine."""
    return _expression("fib", _number(1, _REGISTER), _number(2, 3), _number(3, 2))


def source_kind() -> Expression:
    return _expression("fib", _number(1, _REGISTER), _number(2, 3), _number(3, 1))


def masked(bits: int, toggled: int = 0) -> Expression:
    """Keep these bits of a number of the kernel's own (a state, a mark), then toggle others."""
    kept = nested(4, attribute(1, struct.pack("=I", bits)))
    changed = nested(5, attribute(1, struct.pack("=I", toggled)))
    return _expression("bitwise", _number(1, _REGISTER), _number(2, _REGISTER), _number(3, 4), kept, changed)


def add_mark(bits: int) -> Expression:
    """Set these bits of the packet's mark, and leave the others."""
    return mark() + masked(~bits & 0xFFFFFFFF, bits) + set_mark()


def remember_in(name: str) -> Expression:
    """Put the register's value into a set with a timeout, or restart its timeout."""
    return _expression("dynset", text_attribute(1, name), _number(3, 1), _number(4, _REGISTER))


def refuse(family: Family = IPV4) -> Expression:
    """Drop the packet, and tell its sender that the port is unreachable."""
    return _expression("reject", _number(1, 0), attribute(2, _PORT_UNREACHABLE[family]))


def _compare(operator: int, value: bytes) -> Expression:
    return _expression("cmp", _number(1, _REGISTER), _number(2, operator), nested(3, attribute(1, value)))


def equals(value: bytes) -> Expression:
    """Match if the register begins with this value. The first bytes of an address thus match a network."""
    return _compare(0, value)


def differs(value: bytes) -> Expression:
    return _compare(1, value)


def between(first: bytes, last: bytes) -> Expression:
    """Match values from `first` to `last`, in network byte order."""
    return equals(first) if first == last else _compare(5, first) + _compare(3, last)


def outside(first: bytes, last: bytes) -> Expression:
    """Match values below `first` or above `last`."""
    ends = (nested(kind, attribute(1, value)) for kind, value in ((3, first), (4, last)))
    return _expression("range", _number(1, _REGISTER), _number(2, 1), *ends)


def is_in(name: str) -> Expression:
    """Match if the set contains the register's value."""
    return _expression("lookup", text_attribute(1, name), _number(2, _REGISTER))


def look_up_verdict(name: str) -> Expression:
    """Apply the map's verdict for the register's value. Continue if the map has none."""
    return _expression("lookup", text_attribute(1, name), _number(2, _REGISTER), _number(3, _VERDICT))


def number(value: int) -> Expression:
    """Load a number in the kernel's own order, for a mark."""
    return _value(_REGISTER, struct.pack("=I", value))


def set_mark() -> Expression:
    """Set the packet's mark to the register's value."""
    return _expression("meta", _number(2, _MARK), _number(3, _REGISTER))


def set_connection_mark() -> Expression:
    return _expression("ct", _number(2, 3), _number(4, _REGISTER))


def _verdict(code: int, chain: str = "") -> bytes:
    return nested(2, _number(1, code), *([text_attribute(2, chain)] if chain else []))


def verdict(code: int) -> Expression:
    """Accept, drop, or return to the chain that jumped here."""
    return _expression("immediate", _number(1, _VERDICT), nested(2, _verdict(code)))


def jump(chain: str) -> Expression:
    return _expression("immediate", _number(1, _VERDICT), nested(2, _verdict(_JUMP, chain)))


def lead_to(address: str, port: int) -> Expression:
    """Change the destination (DNAT). This needs a chain of the kind nat."""
    family = ip_family.of(address)
    where = _value(_REGISTER, ip_family.packed(address)) + _value(_after(family.size), struct.pack("!H", port))
    return where + _expression(
        "nat", _number(1, 1), _number(2, family.number), _number(3, _REGISTER), _number(5, _after(family.size))
    )


def hand_to(address: str, port: int) -> Expression:
    """Deliver the packet unchanged to the transparent socket that listens at this address (TPROXY)."""
    family = ip_family.of(address)
    where = _value(_REGISTER, ip_family.packed(address)) + _value(_after(family.size), struct.pack("!H", port))
    return where + _expression(
        "tproxy", _number(1, family.number), _number(2, _REGISTER), _number(3, _after(family.size))
    )


def masquerade() -> Expression:
    """Masquerade with a random source port, so that two flows created at the same time do not pick the same one."""
    return _expression("masq", _number(1, 16))


def _value(register: int, value: bytes) -> Expression:
    return _expression("immediate", _number(1, register), nested(2, attribute(1, value)))


def comes_by(device: str) -> Expression:
    return _expression("meta", _number(2, _INPUT_DEVICE), _number(1, _REGISTER)) + equals(device.encode() + b"\0")


def leaves_by(device: str) -> Expression:
    return _expression("meta", _number(2, _OUTPUT_DEVICE), _number(1, _REGISTER)) + equals(device.encode() + b"\0")


def tcp_flags(among: int, wanted: int) -> Expression:
    """Match TCP segments in which, among some flags, just these are set."""
    (first_byte,) = struct.unpack("=I", bytes([among, 0, 0, 0]))
    return protocol() + equals(PROTOCOLS["TCP"]) + _payload(2, 13, 1) + masked(first_byte) + equals(bytes([wanted]))


def discovers_neighbours() -> Expression:
    """Match the solicitations and advertisements that IPv6 has in the place of ARP (RFC 4861)."""
    return protocol() + equals(bytes([socket.IPPROTO_ICMPV6])) + _payload(2, 0, 1) + between(bytes([135]), bytes([136]))


def is_of_family(family: Family) -> Expression:
    """Match the packets of one address family, in an inet table."""
    return _expression("meta", _number(2, _FAMILY_OF_PACKET), _number(1, _REGISTER)) + equals(bytes([family.number]))


def is_reply(wanted: bool) -> Expression:
    """Match the packets that go to the end that has opened their connection, or else those that come from it."""
    return _expression("ct", _number(2, 1), _number(1, _REGISTER)) + equals(bytes([wanted]))


def counter() -> Expression:
    return _expression("counter")


def is_new() -> Expression:
    """Match the first packet of a connection only."""
    return connection_state() + masked(ESTABLISHED_OR_RELATED) + equals(bytes(4))


def intrudes_on_loopback() -> Expression:
    """Match the packets that other hosts send directly to this machine's loopback, which `route_localnet` lets in.

    A packet that DNAT has sent there does not match.
    """
    from_elsewhere = source() + differs(LOOPBACK) + destination() + equals(LOOPBACK)
    return from_elsewhere + is_new() + led_elsewhere() + equals(bytes(4))


class Batch:
    """Changes to one table that the kernel makes together, or not at all.

    Add a chain or a set before the rules that refer to it.
    """

    def __init__(self, table: str, family: int = socket.AF_INET) -> None:
        self._table = table
        self._family = family
        self._addresses = IPV6 if family == IPV6.number else IPV4
        self._messages: list[tuple[int, int, bytes]] = []

    def _add(self, kind: int, flags: int, *attributes: bytes) -> None:
        self._messages.append((kind, flags, b"".join(attributes)))

    def replace_table(self) -> None:
        """Begin with an empty table, whether there is one or not."""
        self.delete_table()
        self._add(_NEWTABLE, CREATE, text_attribute(1, self._table))

    def delete_table(self) -> None:
        """Delete the table. It is created first, so that a missing table is no error."""
        self._add(_NEWTABLE, CREATE, text_attribute(1, self._table))
        self._add(_DELTABLE, 0, text_attribute(1, self._table))

    def chain(self, name: str) -> None:
        """Add a regular chain that rules can jump to."""
        self._add(_NEWCHAIN, CREATE, text_attribute(1, self._table), text_attribute(3, name))

    def hooked_chain(self, name: str, hook: int, priority: int, kind: str = "filter", device: str = "") -> None:
        """Add a base chain that every packet passes at a hook, and that accepts by default. NETDEV needs a `device`."""
        where = nested(4, _number(1, hook), _number(2, priority), text_attribute(3, device) if device else b"")
        self._add(
            _NEWCHAIN,
            CREATE,
            text_attribute(1, self._table),
            text_attribute(3, name),
            where,
            _number(5, ACCEPT),
            text_attribute(7, kind),
        )

    def rule(self, chain: str, *expressions: Expression, comment: str = "") -> None:
        note = b""
        if text := comment.encode()[:120]:
            # The kernel only stores a rule's user data. nft expects a type, a length and the text in it.
            note = attribute(7, bytes([0, len(text) + 1]) + text + bytes(1))
        self._add(
            _NEWRULE,
            CREATE | APPEND,
            text_attribute(1, self._table),
            text_attribute(2, chain),
            nested(4, *expressions),
            note,
        )

    def empty(self, maps: Iterable[str]) -> None:
        """Take every rule of the table away, and the elements of these maps.

        The chains stay, and so do the other sets with their elements.
        """
        self._add(_DELRULE, 0, text_attribute(1, self._table))
        for name in maps:
            self._add(_DELSETELEM, 0, text_attribute(1, self._table), text_attribute(2, name))

    def delete_chain(self, name: str) -> None:
        """Delete a chain. Nothing may still jump to it."""
        self._add(_DELCHAIN, 0, text_attribute(1, self._table), text_attribute(3, name))

    def delete_set(self, name: str) -> None:
        self._add(_DELSET, 0, text_attribute(1, self._table), text_attribute(2, name))

    def addresses_for(self, name: str, seconds: int) -> None:
        """Add a set that rules fill with addresses. Each address expires after `seconds`."""
        self._set(
            name,
            SET_TIMEOUT | SET_FROM_PACKETS,
            *address_kind(self._addresses),
            attribute(11, struct.pack("!Q", seconds * 1000)),
        )

    def _set(self, name: str, flags: int, key_type: int, key_length: int, *more: bytes) -> None:
        kind = (
            text_attribute(1, self._table),
            text_attribute(2, name),
            _number(3, flags),
            _number(4, key_type),
            _number(5, key_length),
        )
        self._add(_NEWSET, CREATE, *kind, *more, _number(10, len(self._messages)))

    def _elements(self, name: str, elements: Sequence[bytes]) -> None:
        for start in range(0, len(elements), _ELEMENTS_MAX):
            self._add(
                _NEWSETELEM,
                CREATE,
                text_attribute(1, self._table),
                text_attribute(2, name),
                nested(3, *elements[start : start + _ELEMENTS_MAX]),
            )

    def address_ranges(self, name: str, ranges: Iterable[Range], family: Family | None = None) -> None:
        """Add a set of address ranges, which must neither touch nor overlap. Some tables have both families."""
        kind, size = address_kind(family or self._addresses)
        self._set(name, _SET_INTERVAL, kind, size)
        elements = []
        for first, last in ranges:
            elements.append(nested(1, nested(1, attribute(1, first.to_bytes(size)))))
            if last + 1 < 1 << 8 * size:
                elements.append(
                    nested(1, nested(1, attribute(1, (last + 1).to_bytes(size))), _number(3, _ELEMENT_IS_END))
                )
        self._elements(name, elements)

    def address_pairs(self, name: str, pairs: Iterable[tuple[str, str]]) -> None:
        """Add a set of pairs of source and destination addresses."""
        kind, size = address_kind(self._addresses)
        self._set(name, 0, kind << 6 | kind, 2 * size)
        self._elements(
            name, [nested(1, nested(1, attribute(1, ip_family.packed(a) + ip_family.packed(b)))) for a, b in pairs]
        )

    def verdict_map(self, name: str, key: tuple[int, int]) -> None:
        """Add a map from keys of one kind (ADDRESS, PORT or SERVICE) to chains."""
        self._set(name, _SET_MAP, *key, _number(6, _DATA_VERDICT))

    def add_jumps(self, name: str, jumps: Iterable[tuple[bytes, str]]) -> None:
        """Add entries to a verdict map. Each makes its key jump to a chain."""
        self._elements(
            name, [nested(1, nested(1, attribute(1, key)), nested(2, _verdict(_JUMP, chain))) for key, chain in jumps]
        )

    def commit(self) -> None:
        """Apply the batch in the calling thread's network namespace. If this raises OSError, nothing has changed."""
        self._commit(self._messages)

    def commit_in_parts(self) -> None:
        """Like `commit`, but a batch that is too long for the socket becomes several transactions.

        Packets see the states between them, and an error leaves such a state.
        """
        waiting = [self._messages]
        while waiting:
            messages = waiting.pop()
            try:
                self._commit(messages)
            except OSError as error:
                if error.errno != errno.EMSGSIZE or len(messages) == 1:
                    raise
                half = len(messages) // 2
                waiting += [messages[half:], messages[:half]]

    def _commit(self, messages: Sequence[tuple[int, int, bytes]]) -> None:
        # A transaction must reach the kernel in one datagram, between two messages that name the subsystem.
        boundary = NETFILTER_HEADER.pack(socket.AF_UNSPEC, NFNL_SUBSYS_NFTABLES)
        header = NETFILTER_HEADER.pack(self._family, 0)
        parts = [netlink_messages.request(_BATCH_BEGIN, 0, 0, boundary)]
        for sequence, (kind, flags, body) in enumerate(messages, 1):
            if sequence == len(messages):
                flags |= ACK  # Errors come unasked, and an acknowledgement of every message could overflow the socket.
            parts.append(netlink_messages.request(NFNL_SUBSYS_NFTABLES << 8 | kind, flags, sequence, header + body))
        parts.append(netlink_messages.request(_BATCH_END, 0, len(parts), boundary))
        _exchange(b"".join(parts), len(messages), f"write the packet filter's table {self._table}")


def _exchange(data: bytes, last: int, what: str) -> None:
    """Send, and wait until the last message is answered or any is refused."""
    with netlink_messages.open_socket(NETFILTER, TIMEOUT_S) as netlink:
        try:
            netlink.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, _SEND_BYTES)
        except PermissionError:  # Only the host's root may exceed net.core.wmem_max.
            netlink.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SEND_BYTES)
        try:
            netlink.send(data)
            for message in netlink_messages.receive(netlink):
                message.raise_for_error()
                if message.sequence == last:
                    return
        except OSError as error:
            raise OSError(error.errno, f"cannot {what}: {system_errors.cause(error)}") from None


def refusal() -> str:
    """Return why this process cannot write rules in its network namespace, or an empty string. Nothing is changed."""
    batch = Batch("kubette-probe")
    batch.replace_table()
    batch.hooked_chain("forward", FORWARD, 0)
    batch.rule("forward", connection_state(), masked(ESTABLISHED_OR_RELATED), differs(b"\0" * 4), verdict(ACCEPT))
    batch.delete_table()
    try:
        batch.commit()
    except OSError as error:
        return f"the kernel's packet filter (nf_tables) is not available: {error.strerror}"
    return ""
