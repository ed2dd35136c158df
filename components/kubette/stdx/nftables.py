"""The kernel's packet filter by netlink, without a program: tables, chains, sets and rules of nf_tables, written in one
transaction.

Counterpart of libnftnl, for what our processes write: who may talk to whom, and ports that lead elsewhere.
A rule is a list of expressions that load something into a register, compare it, and end in a verdict; the functions
here make one each. What is written shows in `nft list ruleset`. pyroute2 can do this too, for 15 MB resident in
processes that live as long as their machine. It works in every network namespace whose owner one is, so for an ordinary
user too.
"""

import contextlib
import errno
import hashlib
import socket
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from kubette.stdx import ip_family, netlink_messages, system_errors
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.stdx.netlink_messages import (
    ACK,
    APPEND,
    CREATE,
    DUMP,
    NETFILTER,
    NETFILTER_HEADER,
    attribute,
    attribute_list,
    attributes,
    nested,
    text_attribute,
)

_NFNL_SUBSYS_NFTABLES = 10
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
_GETTABLE = 1
_GETCHAIN = 4
_GETRULE = 7
_GETSET = 10
_GETSETELEM = 13
_SET_INTERVAL = 4
_SET_MAP = 8
_SET_TIMEOUT = 16
_SET_FROM_PACKETS = 32
_ELEMENT_IS_END = 1
# nft's names for keys: shown by the program, of no meaning to the kernel
_TYPE_ADDRESS = {IPV4: 7, IPV6: 8}
_TYPE_PROTOCOL = 12
_TYPE_PORT = 13
_DATA_VERDICT = 0xFFFFFF00
# registers
_VERDICT = 0
_REGISTER = 1
_FIRST_WORD = 8  # The registers can also be addressed in words of four bytes.
# of `meta`
_MARK = 3
_INPUT_DEVICE = 6
_OUTPUT_DEVICE = 7
_FAMILY_OF_PACKET = 15
_PROTOCOL = 16
_ELEMENTS_MAX = 1000  # a message: an attribute ends at 64 KB
_SO_SNDBUFFORCE = 32
_SEND_BYTES = 8 << 20  # asked for; the kernel grants an ordinary user some 400 KB
_TIMEOUT_S = 10.0
_SOURCE_OFFSET = {IPV4: 12, IPV6: 8}  # The destination follows the source in both headers.
_CONNECTION_SOURCE = {IPV4: 19, IPV6: 21}  # NFT_CT_SRC_IP and NFT_CT_SRC_IP6
_PORT_UNREACHABLE = {IPV4: b"\3", IPV6: b"\4"}
_RENEWED = ("counter", "lookup")
_FAMILY = 0  # No attribute has this type, so a dump gives it to the family in a message's header.
_FILLED_BY_PACKETS = 0x10 | 0x20  # A set with one of these flags has timeouts, or is updated by rules.
_OF_ELEMENT = (1, 2, 3, 10)  # The key, value, flags and end of an element. The rest are counters and times.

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
# priorities: where the kernel's own chains of iptables are
FILTER = 0
DESTINATION_NAT = -100
SOURCE_NAT = 100
PROTOCOLS = {"TCP": b"\x06", "UDP": b"\x11", "SCTP": b"\x84"}

# Keys of maps, each with nft's name for it and its length: every part fills four bytes.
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


def source_and_destination(family: Family = IPV4) -> Expression:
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
    """Go on for one packet in so many."""
    return _expression("numgen", _number(1, _REGISTER), _number(2, one_in), _number(3, 1)) + equals(bytes(4))


def mark() -> Expression:
    return _expression("meta", _number(2, _MARK), _number(1, _REGISTER))


def connection_state() -> Expression:
    return _expression("ct", _number(2, 0), _number(1, _REGISTER))


def led_elsewhere() -> Expression:
    """Load a value that is not zero if DNAT has changed the connection's destination."""
    return _expression("ct", _number(2, 2), _number(1, _REGISTER)) + masked(1 << 5)


def is_masqueraded() -> Expression:
    """Passes the packets of a connection whose source this machine has changed."""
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
    """Put the register's value into a set with a timeout, or begin its time anew."""
    return _expression("dynset", text_attribute(1, name), _number(3, 1), _number(4, _REGISTER))


def refuse(family: Family = IPV4) -> Expression:
    """Drop, and tell the sender: port unreachable."""
    return _expression("reject", _number(1, 0), attribute(2, _PORT_UNREACHABLE[family]))


def _compare(operator: int, value: bytes) -> Expression:
    return _expression("cmp", _number(1, _REGISTER), _number(2, operator), nested(3, attribute(1, value)))


def equals(value: bytes) -> Expression:
    """Go on with the rule only if the register begins with this value: the first bytes of an address are a network."""
    return _compare(0, value)


def differs(value: bytes) -> Expression:
    return _compare(1, value)


def between(first: bytes, last: bytes) -> Expression:
    """Go on only from `first` to `last`, in the order of the network's bytes."""
    return equals(first) if first == last else _compare(5, first) + _compare(3, last)


def outside(first: bytes, last: bytes) -> Expression:
    """Go on only before `first` or after `last`."""
    ends = (nested(kind, attribute(1, value)) for kind, value in ((3, first), (4, last)))
    return _expression("range", _number(1, _REGISTER), _number(2, 1), *ends)


def is_in(name: str) -> Expression:
    """Go on only if the set has the register's value."""
    return _expression("lookup", text_attribute(1, name), _number(2, _REGISTER))


def look_up_verdict(name: str) -> Expression:
    """Do what the map says for the register's value; go on if it says nothing."""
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
    """TPROXY: the packet goes, unchanged, to the transparent socket that listens there."""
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
    """Passes TCP segments in which, among some flags, just these are set."""
    (first_byte,) = struct.unpack("=I", bytes([among, 0, 0, 0]))
    return protocol() + equals(PROTOCOLS["TCP"]) + _payload(2, 13, 1) + masked(first_byte) + equals(bytes([wanted]))


def discovers_neighbours() -> Expression:
    """Passes the solicitations and advertisements that IPv6 has in the place of ARP (RFC 4861)."""
    return protocol() + equals(bytes([socket.IPPROTO_ICMPV6])) + _payload(2, 0, 1) + between(bytes([135]), bytes([136]))


def is_of_family(family: Family) -> Expression:
    """Passes the packets of one address family, in an inet table."""
    return _expression("meta", _number(2, _FAMILY_OF_PACKET), _number(1, _REGISTER)) + equals(bytes([family.number]))


def is_reply(wanted: bool) -> Expression:
    """Passes the packets that go to the end that has opened their connection, or else those that come from it."""
    return _expression("ct", _number(2, 1), _number(1, _REGISTER)) + equals(bytes([wanted]))


def counter() -> Expression:
    return _expression("counter")


def is_new() -> Expression:
    """Passes the first packet of a connection only."""
    return connection_state() + masked(ESTABLISHED_OR_RELATED) + equals(bytes(4))


def intrudes_on_loopback() -> Expression:
    """Passes what others send to this machine's loopback themselves, which `route_localnet` lets in.

    What was led there from a port is not meant.
    """
    from_elsewhere = source() + differs(LOOPBACK) + destination() + equals(LOOPBACK)
    return from_elsewhere + is_new() + led_elsewhere() + equals(bytes(4))


class Batch:
    """Changes to one table that the kernel makes together, or not at all.

    What is referred to must have been made before.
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
        note = [attribute(7, b"\0" + bytes([len(text) + 1]) + text + b"\0")] if (text := comment.encode()[:120]) else []
        self._add(
            _NEWRULE,
            CREATE | APPEND,
            text_attribute(1, self._table),
            text_attribute(2, chain),
            nested(4, *expressions),
            *note,
        )

    def empty(self, maps: Iterable[str]) -> None:
        """Take every rule of the table away, and the elements of these maps.

        Chains stay, and sets with what they remember.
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
            _SET_TIMEOUT | _SET_FROM_PACKETS,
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
        boundary = NETFILTER_HEADER.pack(socket.AF_UNSPEC, _NFNL_SUBSYS_NFTABLES)
        header = NETFILTER_HEADER.pack(self._family, 0)
        parts = [netlink_messages.request(_BATCH_BEGIN, 0, 0, boundary)]
        for sequence, (kind, flags, body) in enumerate(messages, 1):
            if sequence == len(messages):
                flags |= ACK  # Errors come unasked, and an acknowledgement of every message could overflow the socket.
            parts.append(netlink_messages.request(_NFNL_SUBSYS_NFTABLES << 8 | kind, flags, sequence, header + body))
        parts.append(netlink_messages.request(_BATCH_END, 0, len(parts), boundary))
        _exchange(b"".join(parts), len(messages), f"write the packet filter's table {self._table}")


def _exchange(data: bytes, last: int, what: str) -> None:
    """Send, and wait until the last message is answered or any is refused."""
    with netlink_messages.open_socket(NETFILTER, _TIMEOUT_S) as netlink:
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


class Leads(NamedTuple):
    """Lists where a chain's rules may send a packet, whatever their conditions."""

    chains: set[str]
    maps: set[str]
    destinations: set[tuple[str, int]]  # of `lead_to`


def has_table(table: str, family: Family = IPV4) -> bool:
    """Return whether the kernel has this table. Raises OSError."""
    return any(_name(each[1]) == table for each in map(dict, _dump(_GETTABLE, b"", family.number)))


def read_chains(table: str, family: Family = IPV4) -> dict[str, Leads]:
    """Return the targets of each chain that has rules, or nothing if the table does not exist. Raises OSError."""
    chains: dict[str, Leads] = {}
    for rule in map(dict, _dump(_GETRULE, text_attribute(1, table), family.number)):
        leads = chains.setdefault(_name(rule[2]), Leads(set(), set(), set()))
        registers: dict[bytes, bytes] = {}
        for expression in (dict(attribute_list(each)) for _, each in attribute_list(rule.get(4, b""))):
            kind = _name(expression[1])
            fields = dict(attribute_list(expression.get(2, b"")))
            if kind == "immediate":
                registers[fields[1]] = dict(attribute_list(fields[2])).get(1, b"")
                leads.chains.update(_jumps(fields[2]))
            elif kind == "lookup" and 3 in fields:
                leads.maps.add(_name(fields[1]))
            elif kind == "nat" and len(address := registers.get(fields.get(3, b""), b"")) == family.size:
                leads.destinations.add(
                    (ip_family.unpacked(address), int.from_bytes(registers.get(fields.get(5, b""), b"")[:2]))
                )
    return chains


def count_rules(table: str, family: int) -> int:
    """Return how many rules a table has, which is 0 if it does not exist. Raises OSError."""
    return len(list(_dump(_GETRULE, text_attribute(1, table), family)))


def read_packets(table: str, family: int) -> int:
    """Return the sum of the packets that a table's counters have counted. Raises OSError."""
    packets = 0
    for rule in map(dict, _dump(_GETRULE, text_attribute(1, table), family)):
        for _, content in attribute_list(rule.get(4, b"")):
            expression = dict(attribute_list(content))
            if _name(expression[1]) == "counter":
                packets += int.from_bytes(dict(attribute_list(expression[2]))[2])
    return packets


def read_jumps(table: str, name: str, family: Family = IPV4) -> dict[bytes, str]:
    """Read a verdict map, and return the chain that each key jumps to. Raises OSError."""
    messages = map(dict, _dump(_GETSETELEM, text_attribute(1, table) + text_attribute(2, name), family.number))
    elements = (dict(attribute_list(each)) for message in messages for _, each in attribute_list(message.get(3, b"")))
    return {dict(attribute_list(element[1]))[1]: chain for element in elements for chain in _jumps(element.get(2, b""))}


def read_digests(is_ordered: Callable[[str, str], bool] = lambda table, chain: False) -> dict[tuple[str, str], str]:
    """Return a text for every chain of every table, which changes when its policy or its rules do. Raises OSError.

    The order of rules counts only where `is_ordered`. Handles, counters and the names of sets never do, because a
    rewrite renews them. Chains of several families that have the same name share one text.
    """
    contents: dict[tuple[str, str], list[bytes]] = {}
    for chain in map(dict, _dump(_GETCHAIN, b"", socket.AF_UNSPEC)):
        contents.setdefault((_name(chain[1]), _name(chain[3])), []).append(chain[_FAMILY] + chain.get(5, b""))
    for rule in map(dict, _dump(_GETRULE, b"", socket.AF_UNSPEC)):
        expressions = (dict(attribute_list(each)) for _, each in attribute_list(rule.get(4, b"")))
        stable = [each[1] + (b"" if _name(each[1]) in _RENEWED else each.get(2, b"")) for each in expressions]
        contents.setdefault((_name(rule[1]), _name(rule[2])), []).append(rule[_FAMILY] + b"".join(stable))
    return {chain: _digest(parts if is_ordered(*chain) else sorted(parts)) for chain, parts in contents.items()}


def read_set_digests(is_wanted: Callable[[str], bool]) -> Iterator[tuple[str, str]]:
    """Yield the table of each set or map in the wanted tables, and a text that follows its elements. Raises OSError."""
    for found in map(dict, _dump(_GETSET, b"", socket.AF_UNSPEC)):
        table = _name(found[1])
        flags = int.from_bytes(found.get(3, b""))
        if flags & _FILLED_BY_PACKETS or not is_wanted(table):
            continue
        elements = []
        for message in map(
            dict, _dump(_GETSETELEM, text_attribute(1, table) + text_attribute(2, _name(found[2])), found[_FAMILY][0])
        ):
            for _, element in attribute_list(message.get(3, b"")):
                elements.append(b"".join(value for kind, value in attribute_list(element) if kind in _OF_ELEMENT))
        yield table, _digest(sorted(elements))


def _digest(parts: Iterable[bytes]) -> str:
    return hashlib.sha256(b"".join(parts)).hexdigest()


def _jumps(data: bytes) -> list[str]:
    return [_name(value) for kind, value in attribute_list(dict(attribute_list(data)).get(2, b"")) if kind == 2]


def _name(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="replace")


def _dump(kind: int, body: bytes, family: int) -> Iterator[dict[int, bytes]]:
    request = NETFILTER_HEADER.pack(family, 0) + body
    with netlink_messages.open_socket(NETFILTER, _TIMEOUT_S) as netlink, contextlib.suppress(FileNotFoundError):
        for entry in netlink_messages.exchange(netlink, _NFNL_SUBSYS_NFTABLES << 8 | kind, DUMP, request):
            yield {_FAMILY: entry[:1], **attributes(entry[NETFILTER_HEADER.size :])}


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
