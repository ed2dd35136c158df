"""A small rtnetlink client: bridges, veth pairs, addresses and routes, for the networks of machines and pods.

Counterpart of vishvananda/netlink in upstream's CNI plugins. pyroute2 does all of this and more, but its import would
slow every boot and cost 15 MB. A `Netlink` speaks to the network namespace it was opened in, wherever the thread goes
after.
"""

import contextlib
import errno
import socket
import struct
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from types import TracebackType

from kubette.stdx import ip_family, netlink_messages, system_errors
from kubette.stdx.ip_family import IPV6
from kubette.stdx.netlink_messages import (
    ACK,
    CREATE,
    DUMP,
    EXCL,
    REPLACE,
    attribute,
    attributes,
    nested,
    text_attribute,
)

_RTM_NEWLINK = 16
_RTM_DELLINK = 17
_RTM_GETLINK = 18
_RTM_NEWADDR = 20
_RTM_DELADDR = 21
_RTM_NEWROUTE = 24
_RTM_DELROUTE = 25
_RTM_GETROUTE = 26
_RTM_SETLINK = 19
_RTM_GETADDR = 22
_RTM_NEWNEIGH = 28
_RTM_DELNEIGH = 29
_RTM_GETNEIGH = 30
_RTM_NEWQDISC = 36
_RTM_DELQDISC = 37
_RTM_NEWTFILTER = 44
_RTM_DELTFILTER = 45
_RTM_GETTFILTER = 46
_RTM_NEWRULE = 32
_RTM_DELRULE = 33
_IFF_UP = 1
_IFF_NOARP = 0x80
_IFLA_ADDRESS = 1
_IFLA_IFNAME = 3
_IFLA_LINK = 5
_IFLA_MASTER = 10
_IFLA_LINKINFO = 18
_IFLA_NET_NS_FD = 28
_IFLA_STATS64 = 23
_IFLA_PROTINFO = 12
_IFLA_BRPORT_STATE = 1
_IFLA_BRPORT_MODE = 4
_BR_STATE_DISABLED = b"\0"
_BR_STATE_FORWARDING = b"\3"
_INFO_KIND = 1
_INFO_DATA = 2
_VETH_INFO_PEER = 1
_IFLA_BR_AGEING_TIME = 4
_IFA_ADDRESS = 1
_IFA_LOCAL = 2
_IFA_BROADCAST = 4
_IFA_CACHEINFO = 6
_IFA_F_NODAD = 2  # IPv6 would spend a second on looking for a duplicate.
_RTA_DST = 1
_RTA_OIF = 4
_RTA_GATEWAY = 5
_RTA_TABLE = 15
_AF_BRIDGE = 7
_TABLE_MAIN = 254
TABLE_LOCAL = 255
_FRA_DST = 1
_FRA_IIFNAME = 3
_FRA_PRIORITY = 6
_FRA_FWMARK = 10
_FRA_TABLE = 15
_FRA_FWMASK = 16
_RULE_LOOKUP = 1
_RULE_BLACKHOLE = 6
_PROTOCOL_STATIC = 4
_UNICAST = 1
_LOCAL = 2
_BLACKHOLE = 6
_UNREACHABLE = 7
_ON_LINK = 4
_SCOPE_UNIVERSE = 0
_SCOPE_LINK = 253
_SCOPE_HOST = 254
_SCOPE_ANY = 255
_NDA_DST = 1
_NDA_LLADDR = 2
_NUD_REACHABLE = 2
_NUD_NOARP = 0x40  # In a bridge's table, this is a static entry.
_NUD_PERMANENT = 0x80
_NTF_MASTER = 4
_TCA_KIND = 1
_TCA_OPTIONS = 2
_TCA_BPF_ACT = 1
_TCA_BPF_OPS_LEN = 4
_TCA_BPF_OPS = 5
_TCA_BPF_FLAGS = 8
_TCA_BPF_FLAG_ACT_DIRECT = 1
_BPF_LOAD_WORD = 0x20
_BPF_IF_EQUAL = 0x15
_BPF_RETURN = 0x06
_SKF_AD_MARK = 0xFFFFF014  # A load from this offset gives the frame's mark.
_SELECTED = 0xFFFFFFFF
_NOT_SELECTED = 0
_TCA_MIRRED_PARMS = 2
_TC_ACT_UNSPEC = 0xFFFFFFFF
_TC_ACT_SHOT = 2
_TC_ACT_STOLEN = 4
_TCA_EGRESS_REDIR = 1
_TCA_INGRESS_REDIR = 3
_CLSACT_HANDLE = 0xFFFF0000
_CLSACT = 0xFFFFFFF1
_CLSACT_INGRESS = 0xFFFFFFF2
_CLSACT_EGRESS = 0xFFFFFFF3
_ETH_P_ALL = 3
_EVERY_PROTOCOL = socket.htons(_ETH_P_ALL)
_FOREVER = 0xFFFFFFFF
# These are the kernel's structs. An `x` stands for a field that we always leave zero, or for padding.
_LINK_HEADER = struct.Struct("=BxHiII")  # ifinfomsg
_ADDRESS_HEADER = struct.Struct("=BBBBi")  # ifaddrmsg
_LIFETIMES = struct.Struct("=II8x")  # ifa_cacheinfo
_ROUTE_HEADER = struct.Struct("=BB3xBBBI")  # rtmsg
_RULE_HEADER = struct.Struct("=BB2xB2xB4x")  # fib_rule_hdr
_NEIGHBOUR_HEADER = struct.Struct("=B3xiHBx")  # ndmsg
_MIRRED = struct.Struct("=8xi8xiI")  # tc_mirred
_TRAFFIC_HEADER = struct.Struct("=4xiIII")  # The link, the handle, the parent, and a filter's priority and protocol.
_TIMEOUT_S = 5.0
LOOPBACK = 1  # The index of `lo` is the same in every network namespace.


def _name(name: str) -> bytes:
    return text_attribute(_IFLA_IFNAME, name)


def _link(index: int = 0, flags: int = 0, change: int = 0, family: int = socket.AF_UNSPEC) -> bytes:
    any_type = 0
    return _LINK_HEADER.pack(family, any_type, index, flags, change)


def _number(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack("=I", value))


def _rule(family: int, action: int, *, table: int = 0, prefix_length: int = 0) -> bytes:
    return _RULE_HEADER.pack(family, prefix_length, table, action)


def _neighbour(family: int, index: int = 0, *, state: int = 0, flags: int = 0) -> bytes:
    return _NEIGHBOUR_HEADER.pack(family, index, state, flags)


def _traffic(index: int, parent: int, *, handle: int = 0, info: int = 0) -> bytes:
    return _TRAFFIC_HEADER.pack(index, handle, parent, info)


def _instruction(code: int, value: int, *, skip_if_true: int = 0, skip_if_false: int = 0) -> tuple[int, int, int, int]:
    return code, skip_if_true, skip_if_false, value


def split_network(network: str) -> tuple[str, int]:
    """Return the address and the prefix length of a network such as `10.244.1.0/24`."""
    address, _, prefix_length = network.partition("/")
    return address, int(prefix_length)


def _address(index: int, address: str, prefix_length: int) -> bytes:
    packed = ip_family.packed(address)
    family = ip_family.of(address)
    flags = _IFA_F_NODAD if family == IPV6 else 0
    header = _ADDRESS_HEADER.pack(family.number, prefix_length, flags, _SCOPE_UNIVERSE, index)
    return header + attribute(_IFA_LOCAL, packed) + attribute(_IFA_ADDRESS, packed)


def _mark_rule(family: ip_family.Family, mark: int, table: int, priority: int) -> bytes:
    body = _rule(family.number, _RULE_LOOKUP)
    for kind, value in ((_FRA_TABLE, table), (_FRA_PRIORITY, priority), (_FRA_FWMARK, mark), (_FRA_FWMASK, mark)):
        body += _number(kind, value)
    return body


def _route(destination: str, prefix_length: int, table: int, scope: int, kind: int, flags: int = 0) -> bytes:
    family = ip_family.of(destination).number
    body = _ROUTE_HEADER.pack(family, prefix_length, _PROTOCOL_STATIC, scope, kind, flags)
    body += _number(_RTA_TABLE, table)  # The header's own field has only one byte.
    if prefix_length:
        body += attribute(_RTA_DST, ip_family.packed(destination))
    return body


_Program = Sequence[tuple[int, int, int, int]]  # Classic BPF, which returns 0 for a frame that it does not select.


@dataclass(frozen=True, slots=True)
class TrafficFilter:
    """Identifies a filter of the frames that leave or enter a link. A lower priority comes first."""

    index: int
    priority: int
    handle: int = 1
    is_ingress: bool = False

    @property
    def _parent(self) -> int:
        return _CLSACT_INGRESS if self.is_ingress else _CLSACT_EGRESS

    @property
    def _header(self) -> bytes:
        header = _traffic(self.index, self._parent, handle=self.handle, info=self.priority << 16 | _EVERY_PROTOCOL)
        return header + attribute(_TCA_KIND, b"bpf\0")


class Netlink:
    """Configures the network namespace in which its socket was opened. Use it as a context manager."""

    def __init__(self, opened: socket.socket | None = None) -> None:
        self._socket = opened or netlink_messages.open_socket(socket.NETLINK_ROUTE, None)
        self._socket.settimeout(_TIMEOUT_S)
        self._sequence = 0

    def __enter__(self) -> "Netlink":
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def _exchange(self, kind: int, flags: int, body: bytes, what: str) -> Iterator[bytes]:
        """Send a request, and yield the messages of its response."""
        self._sequence += 1
        try:
            yield from netlink_messages.exchange(self._socket, kind, flags, body, self._sequence)
        except OSError as error:
            if error.errno is None:  # The socket has timed out.
                raise
            raise OSError(error.errno, f"cannot {what}: {system_errors.of_number(error.errno)}") from None

    def _call(self, kind: int, flags: int, body: bytes, what: str) -> bytes:
        messages = list(self._exchange(kind, ACK | flags, body, what))
        return messages[-1] if messages else b""

    def dump(self, kind: int, header: struct.Struct) -> list[tuple[tuple[int, ...], dict[int, bytes]]]:
        """Return the header and the attributes of each entry in one of the kernel's tables, for all families."""
        messages = self._exchange(kind, DUMP, bytes(header.size), "read the network's configuration")
        return [(header.unpack_from(message), attributes(message[header.size :])) for message in messages]

    def index(self, name: str) -> int | None:
        """Return the index of a link, or None if it does not exist."""
        try:
            answer = self._call(_RTM_GETLINK, 0, _link() + _name(name), f"find link {name}")
        except OSError as error:
            if error.errno == errno.ENODEV:
                return None
            raise
        _, _, index, _, _ = _LINK_HEADER.unpack_from(answer)
        return int(index)

    def existing_index(self, name: str) -> int:
        """Return the index of a link that must exist."""
        index = self.index(name)
        if index is None:
            raise OSError(errno.ENODEV, f"cannot find link {name}: no such device")
        return index

    def bridges(self) -> list[str]:
        """Return the names of the links that are bridges."""
        return list(self._links_of(["bridge"]).values())

    def _links_of(self, kinds: Collection[str]) -> dict[int, str]:
        """Return the names of the links of these kinds, by their indexes."""
        found = {}
        for (_, _, index, _, _), link in self.dump(_RTM_GETLINK, _LINK_HEADER):
            kind = attributes(link.get(_IFLA_LINKINFO, b"")).get(_INFO_KIND, b"")
            if kind.rstrip(b"\0").decode() in kinds:
                found[index] = link[_IFLA_IFNAME].rstrip(b"\0").decode(errors="surrogateescape")
        return found

    def addresses(self, kinds: Collection[str] = ()) -> list[str]:
        """Return the addresses of all links, or of those of some kinds, in order."""
        entries = self.dump(_RTM_GETADDR, _ADDRESS_HEADER)
        if kinds:
            links = self._links_of(kinds)
            entries = [(header, entry) for header, entry in entries if header[-1] in links]
        return sorted({ip_family.unpacked(entry.get(_IFA_LOCAL) or entry[_IFA_ADDRESS]) for _, entry in entries})

    def neighbours(self) -> dict[bytes, int]:
        """Return the index of the link behind which each known hardware address is."""
        entries = self.dump(_RTM_GETNEIGH, _NEIGHBOUR_HEADER)
        return {entry[_NDA_LLADDR]: index for (_, index, _, _), entry in entries if _NDA_LLADDR in entry}

    def statistics(self, name: str) -> dict[str, int]:
        """Return rtnl_link_stats64's first eight counters of a link."""
        answer = self._call(_RTM_GETLINK, 0, _link() + _name(name), f"find link {name}")
        stats = attributes(answer[_LINK_HEADER.size :]).get(_IFLA_STATS64, b"\0" * 64)
        names = (
            "rx_packets",
            "tx_packets",
            "rx_bytes",
            "tx_bytes",
            "rx_errors",
            "tx_errors",
            "rx_dropped",
            "tx_dropped",
        )
        return dict(zip(names, struct.unpack_from("=8Q", stats), strict=True))

    def add_bridge(self, name: str) -> None:
        info = attribute(_IFLA_LINKINFO, attribute(_INFO_KIND, b"bridge"))
        self._call(_RTM_NEWLINK, CREATE | EXCL, _link() + _name(name) + info, f"add bridge {name}")

    def add_veth(self, name: str, peer: str, peer_namespace: str = "/proc/thread-self/ns/net") -> None:
        """Create a veth pair, with `name` in this namespace and `peer` in the one at that path or in the caller's."""
        with open(peer_namespace, "rb") as namespace:
            other = _link() + _name(peer) + _number(_IFLA_NET_NS_FD, namespace.fileno())
            data = attribute(_INFO_DATA, attribute(_VETH_INFO_PEER, other))
            info = attribute(_IFLA_LINKINFO, attribute(_INFO_KIND, b"veth") + data)
            self._call(_RTM_NEWLINK, CREATE | EXCL, _link() + _name(name) + info, f"add veth {name}")

    def set_up(self, index: int, master: int | None = None) -> None:
        """Bring a link up, enslaved to a bridge when one is given."""
        body = _number(_IFLA_MASTER, master) if master else b""
        self._call(_RTM_NEWLINK, 0, _link(index, _IFF_UP, _IFF_UP) + body, "set link up")

    def set_down(self, index: int) -> None:
        self._call(_RTM_NEWLINK, 0, _link(index, change=_IFF_UP), "set link down")

    def set_forwarding(self, index: int, forwards: bool) -> None:
        """Make a bridge pass or drop the frames of one of its ports, in both directions."""
        state = attribute(_IFLA_BRPORT_STATE, _BR_STATE_FORWARDING if forwards else _BR_STATE_DISABLED)
        self._call(_RTM_SETLINK, 0, _link(index, family=_AF_BRIDGE) + nested(_IFLA_PROTINFO, state), "set port state")

    def disable_arp(self, index: int) -> None:
        self._call(_RTM_NEWLINK, 0, _link(index, _IFF_NOARP, _IFF_NOARP), "disable ARP")

    def set_hairpin(self, index: int) -> None:
        """Enable hairpin mode, in which a bridge may send a frame back through the port that it came from."""
        mode = nested(_IFLA_PROTINFO, attribute(_IFLA_BRPORT_MODE, b"\1"))
        self._call(_RTM_SETLINK, 0, _link(index, family=_AF_BRIDGE) + mode, "set hairpin mode")

    def set_hardware_address(self, index: int, address: bytes) -> None:
        self._call(_RTM_NEWLINK, 0, _link(index) + attribute(_IFLA_ADDRESS, address), "set hardware address")

    def delete(self, name: str) -> None:
        """Delete a link, if it exists."""
        index = self.index(name)
        if index is not None:
            self._call(_RTM_DELLINK, 0, _link(index), f"delete link {name}")

    def add_address(
        self, index: int, address: str, prefix_length: int, broadcast: str = "", *, is_source: bool = True
    ) -> None:
        """Add an address to a link, for immediate use. An existing address is not an error."""
        body = _address(index, address, prefix_length)
        if ip_family.of(address) == IPV6 and not is_source:
            # The kernel avoids a source address whose preferred lifetime is over.
            preferred_s = 0
            body += attribute(_IFA_CACHEINFO, _LIFETIMES.pack(preferred_s, _FOREVER))
        if broadcast:
            body += attribute(_IFA_BROADCAST, ip_family.packed(broadcast))
        try:
            self._call(_RTM_NEWADDR, CREATE | EXCL, body, f"add address {address}")
        except OSError as error:
            if error.errno != errno.EEXIST:
                raise

    def delete_address(self, index: int, address: str, prefix_length: int) -> None:
        """Remove an address from a link. A missing address is not an error."""
        try:
            self._call(_RTM_DELADDR, 0, _address(index, address, prefix_length), f"delete address {address}")
        except OSError as error:
            if error.errno != errno.EADDRNOTAVAIL:
                raise

    def add_route(
        self,
        destination: str,
        prefix_length: int,
        index: int,
        gateway: str = "",
        table: int = _TABLE_MAIN,
        *,
        is_on_link: bool = False,
    ) -> None:
        """Add or replace a route, on the link itself or by a gateway; `0.0.0.0`/0 is the default route.

        With the index 0, the kernel finds the gateway's link. With `is_on_link`, the gateway needs no route of its own.
        """
        scope = _SCOPE_UNIVERSE if gateway else _SCOPE_LINK
        body = _route(destination, prefix_length, table, scope, _UNICAST, _ON_LINK if is_on_link else 0)
        if gateway:
            body += attribute(_RTA_GATEWAY, ip_family.packed(gateway))
        body += _number(_RTA_OIF, index)
        self._call(_RTM_NEWROUTE, CREATE | REPLACE, body, f"add route {destination}/{prefix_length}")

    def add_local_route(self, destination: str, prefix_length: int, table: int = TABLE_LOCAL) -> None:
        """Make the kernel take a network's addresses for its own."""
        body = _route(destination, prefix_length, table, _SCOPE_HOST, _LOCAL)
        body += _number(_RTA_OIF, LOOPBACK)
        self._call(_RTM_NEWROUTE, CREATE | REPLACE, body, f"add route {destination}/{prefix_length}")

    def add_unreachable_route(self, destination: str, prefix_length: int) -> None:
        body = _route(destination, prefix_length, _TABLE_MAIN, _SCOPE_UNIVERSE, _UNREACHABLE)
        self._call(_RTM_NEWROUTE, CREATE | REPLACE, body, f"add route {destination}/{prefix_length}")

    def delete_route(self, destination: str, prefix_length: int) -> None:
        body = _route(destination, prefix_length, _TABLE_MAIN, _SCOPE_ANY, _UNICAST)
        self._call(_RTM_DELROUTE, 0, body, f"delete route {destination}/{prefix_length}")

    def add_blackhole(self, destination: str, prefix_length: int, table: int) -> None:
        body = _route(destination, prefix_length, table, _SCOPE_UNIVERSE, _BLACKHOLE)
        self._call(_RTM_NEWROUTE, CREATE | REPLACE, body, f"add route {destination}/{prefix_length}")

    def delete_blackhole(self, destination: str, prefix_length: int, table: int) -> None:
        body = _route(destination, prefix_length, table, _SCOPE_ANY, _BLACKHOLE)
        self._call(_RTM_DELROUTE, 0, body, f"delete route {destination}/{prefix_length}")

    def destinations_in(self, table: int) -> set[str]:
        """Return the networks that have a route in a table, apart from a default route."""
        found = set()
        for (_, prefix_length, *_), route in self.dump(_RTM_GETROUTE, _ROUTE_HEADER):
            if route.get(_RTA_TABLE) == struct.pack("=I", table) and _RTA_DST in route:
                found.add(f"{ip_family.unpacked(route[_RTA_DST])}/{prefix_length}")
        return found

    def route_by_table(self, interface: str, table: int, priority: int, family: int = socket.AF_INET) -> None:
        """Look up the packets that arrive on an interface in another table; having the rule already is no error."""
        body = _rule(family, _RULE_LOOKUP, table=table)
        body += _number(_FRA_PRIORITY, priority)
        body += text_attribute(_FRA_IIFNAME, interface)
        with contextlib.suppress(FileExistsError):
            self._call(_RTM_NEWRULE, CREATE | EXCL, body, "add routing rule")

    def deliver_marked(self, family: ip_family.Family, mark: int, table: int, priority: int) -> None:
        """Deliver the packets that have this mark locally, whatever their address. This takes a table of its own."""
        self.add_local_route(family.any_address, 0, table)
        with contextlib.suppress(FileExistsError):
            self._call(_RTM_NEWRULE, CREATE | EXCL, _mark_rule(family, mark, table, priority), "add routing rule")

    def stop_delivering_marked(self, family: ip_family.Family, mark: int, table: int, priority: int) -> None:
        """Undo `deliver_marked`, as far as it was done."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            self._call(_RTM_DELROUTE, 0, _route(family.any_address, 0, table, _SCOPE_ANY, _LOCAL), "delete route")
        with contextlib.suppress(FileNotFoundError):
            self._call(_RTM_DELRULE, 0, _mark_rule(family, mark, table, priority), "delete routing rule")

    def block_loopback_from(self, interface: str) -> None:
        """Drop the packets for 127.0.0.0/8 that arrive on an interface, even if it has `route_localnet`."""
        first = _number(_FRA_PRIORITY, 0)
        block = _rule(socket.AF_INET, _RULE_BLACKHOLE, prefix_length=8) + first
        block += attribute(_FRA_DST, ip_family.packed("127.0.0.0"))
        block += text_attribute(_FRA_IIFNAME, interface)
        self._call(_RTM_NEWRULE, CREATE, block, "add routing rule")
        # Rules of one priority apply in the order of their creation, so the kernel's own rule is moved behind ours.
        local = _rule(socket.AF_INET, _RULE_LOOKUP, table=TABLE_LOCAL) + first
        self._call(_RTM_NEWRULE, CREATE, local, "add routing rule")
        self._call(_RTM_DELRULE, 0, local, "delete routing rule")

    def redirect_marked(self, index: int, mark: int, target: int, priority: int) -> None:
        """Send the frames that leave a link with this mark through the link `target` instead, as tc's mirred does."""
        program = [
            _instruction(_BPF_LOAD_WORD, _SKF_AD_MARK),
            _instruction(_BPF_IF_EQUAL, mark, skip_if_false=1),
            _instruction(_BPF_RETURN, _SELECTED),
            _instruction(_BPF_RETURN, _NOT_SELECTED),
        ]
        self.redirect_frames(TrafficFilter(index, priority), program, target)

    def stop_redirecting_marked(self, index: int, priority: int) -> None:
        """Undo `redirect_marked`, if it was done."""
        self.delete_filter(TrafficFilter(index, priority))

    def redirect_frames(self, where: TrafficFilter, program: _Program, target: int, is_received: bool = False) -> None:
        """Make the link `target` send, or else receive, the frames that a program selects."""
        way = _TCA_INGRESS_REDIR if is_received else _TCA_EGRESS_REDIR
        redirect = _MIRRED.pack(_TC_ACT_STOLEN, way, target)
        action = attribute(_TCA_KIND, b"mirred\0")
        action += nested(_TCA_OPTIONS, attribute(_TCA_MIRRED_PARMS, redirect))
        self._replace_filter(where, program, attribute(_TCA_BPF_ACT, attribute(1, action)))

    def drop_frames(self, where: TrafficFilter, program: _Program) -> None:
        """Drop the frames that a program selects. It returns the verdict itself, since some kernels lack act_gact."""
        deciding = []
        for line in program:
            code, _, _, value = line
            verdict = _TC_ACT_UNSPEC if value == _NOT_SELECTED else _TC_ACT_SHOT
            deciding.append(_instruction(_BPF_RETURN, verdict) if code == _BPF_RETURN else line)
        self._replace_filter(where, deciding, _number(_TCA_BPF_FLAGS, _TCA_BPF_FLAG_ACT_DIRECT))

    def _replace_filter(self, where: TrafficFilter, program: _Program, options: bytes) -> None:
        queue = _traffic(where.index, _CLSACT, handle=_CLSACT_HANDLE) + attribute(_TCA_KIND, b"clsact\0")
        with contextlib.suppress(FileExistsError):
            self._call(_RTM_NEWQDISC, CREATE | EXCL, queue, "add the queueing discipline clsact")
        options += attribute(_TCA_BPF_OPS_LEN, struct.pack("=H", len(program)))
        options += attribute(_TCA_BPF_OPS, b"".join(struct.pack("=HBBI", *line) for line in program))
        body = where._header + attribute(_TCA_OPTIONS, options)  # noqa: SLF001
        self._call(_RTM_NEWTFILTER, CREATE | REPLACE, body, "add a traffic filter")

    def delete_filter(self, where: TrafficFilter) -> None:
        """Delete a filter, if it exists. The queueing discipline goes with its last filter."""
        if (where.priority, where.handle) not in self._filters(where.index, where._parent):  # noqa: SLF001
            return
        self._call(_RTM_DELTFILTER, 0, where._header, "delete a traffic filter")  # noqa: SLF001
        if not self._filters(where.index, _CLSACT_EGRESS) and not self._filters(where.index, _CLSACT_INGRESS):
            queue = _traffic(where.index, _CLSACT, handle=_CLSACT_HANDLE)
            self._call(_RTM_DELQDISC, 0, queue, "delete the queueing discipline clsact")

    def has_filter(self, index: int, priority: int) -> bool:
        """Return whether a filter of this priority sees the frames that leave a link."""
        return any(found == priority for found, _ in self._filters(index, _CLSACT_EGRESS))

    def _filters(self, index: int, parent: int) -> set[tuple[int, int]]:
        """Return the priority and the handle of each filter."""
        asked = _traffic(index, parent)
        messages = self._exchange(_RTM_GETTFILTER, DUMP, asked, "list the traffic filters")
        return {(info >> 16, handle) for _, handle, _, info in map(_TRAFFIC_HEADER.unpack_from, messages)}

    def peer_index(self, name: str) -> int:
        """Return the index that the other end of a veth pair has in its own namespace, or 0."""
        answer = self._call(_RTM_GETLINK, 0, _link() + _name(name), f"find link {name}")
        return int(struct.unpack("=I", attributes(answer[_LINK_HEADER.size :]).get(_IFLA_LINK, bytes(4)))[0])

    def bridge_addresses(self) -> dict[int, bytes]:
        """Return the hardware address of its bridge for each link that is a port, by the port's index."""
        links = {index: link for (_, _, index, _, _), link in self.dump(_RTM_GETLINK, _LINK_HEADER)}
        found = {}
        for index, link in links.items():
            (master,) = struct.unpack("=I", link.get(_IFLA_MASTER, bytes(4)))
            if master in links:
                found[index] = links[master][_IFLA_ADDRESS]
        return found

    def set_ageing(self, bridge: int, seconds: int) -> None:
        """Set how long a bridge remembers the port of a hardware address."""
        data = attribute(_INFO_DATA, _number(_IFLA_BR_AGEING_TIME, 100 * seconds))
        info = attribute(_IFLA_LINKINFO, attribute(_INFO_KIND, b"bridge") + data)
        self._call(_RTM_NEWLINK, 0, _link(bridge) + info, "set the bridge's ageing time")

    def pin_to_port(self, port: int, mac_address: bytes) -> None:
        """Add a static entry to the table of a port's bridge."""
        body = _neighbour(_AF_BRIDGE, port, state=_NUD_NOARP, flags=_NTF_MASTER)
        self._call(_RTM_NEWNEIGH, CREATE | REPLACE, body + attribute(_NDA_LLADDR, mac_address), "add a bridge's entry")

    def unpin_from_ports(self) -> None:
        """Delete the static entries of all bridges."""
        asked = _neighbour(_AF_BRIDGE)
        for message in list(self._exchange(_RTM_GETNEIGH, DUMP, asked, "read the bridges' entries")):
            _, port, state, _ = _NEIGHBOUR_HEADER.unpack_from(message)
            if state == _NUD_NOARP:
                address = attributes(message[_NEIGHBOUR_HEADER.size :])[_NDA_LLADDR]
                self._delete_neighbour(_AF_BRIDGE, port, attribute(_NDA_LLADDR, address))

    def confirm_neighbour(self, index: int, address: str, mac_address: bytes) -> None:
        """Record a neighbour as if it had just responded. The entry ages as usual."""
        body = _neighbour(ip_family.of(address).number, index, state=_NUD_REACHABLE)
        body += attribute(_NDA_DST, ip_family.packed(address)) + attribute(_NDA_LLADDR, mac_address)
        self._call(_RTM_NEWNEIGH, CREATE | REPLACE, body, f"add neighbour {address}")

    def flush_neighbours(self) -> None:
        """Forget what ARP and neighbour discovery have found, and what they have failed to find."""
        for (family, index, state, _), entry in self.dump(_RTM_GETNEIGH, _NEIGHBOUR_HEADER):
            if not state & (_NUD_NOARP | _NUD_PERMANENT):
                self._delete_neighbour(family, index, attribute(_NDA_DST, entry[_NDA_DST]))

    def _delete_neighbour(self, family: int, index: int, key: bytes) -> None:
        try:
            self._call(_RTM_DELNEIGH, 0, _neighbour(family, index) + key, "delete a neighbour")
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.ENODEV):
                raise
