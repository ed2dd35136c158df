"""Gathers the facts about the calling thread's network namespace.

The kernel is asked for whole tables, and every attribute counts except those that are listed here as changing by
themselves. The numbers are those of linux/rtnetlink.h, if_link.h, if_addr.h, fib_rules.h and neighbour.h.
"""

import collections
import contextlib
import os
import re
import shutil
import socket
import struct
import subprocess
from collections.abc import Collection, Iterator, Mapping

from kubette.component_base.node import iptables
from kubette.stdx import ip_family, netlink, netlink_messages, nftables_reading
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.tools.checkpoints.processes import read_proc

Fact = tuple[str, str]
Names = Mapping[int, str]  # interface names by index

_GET_LINKS = 18
_GET_ADDRESSES = 22
_GET_ROUTES = 26
_GET_NEIGHBOURS = 30
_GET_RULES = 34
_GET_QDISCS = 38

_LINK = struct.Struct("=BxHiII")
_LINK_NAME = 3
_LINK_INFO = 18  # It has a bridge's timers, so only the kind in it is compared.
_LINK_KIND = 1
# These are the statistics, the carrier and its counters, and the settings that are compared as sysctls.
_LINK_VOLATILE = (7, 23, 16, 33, 35, 47, 48, 26, _LINK_INFO)
_CARRIER_FLAGS = 0x40 | 0x10000

_ADDRESS = struct.Struct("=BBBBI")
_ADDRESS_VALUE = 1
_ADDRESS_VOLATILE = (6,)  # lifetimes

_ROUTE = struct.Struct("=BBBBBBBBI")  # A rule has the same header.
_ROUTE_DESTINATION = 1
_ROUTE_INTERFACE = 4
_ROUTE_GATEWAY = 5
_ROUTE_PRIORITY = 6
_ROUTE_TABLE = 15
_ROUTE_VOLATILE = (12, 23)  # the use of the route, and its expiry
_ROUTE_CACHED = 0x200
_ROUTE_CARRIER_FLAGS = 0x1 | 0x10
_BY_KERNEL = 2

_NEIGHBOUR = struct.Struct("=BxxxiHBB")
_NEIGHBOUR_ADDRESS = 1
_NEIGHBOUR_HARDWARE = 2
_PERMANENT = 0x80  # The kernel learns and forgets all other neighbours.

_QDISC = struct.Struct("=BxxxiIII")
_QDISC_KIND = 1
_QDISC_OPTIONS = 2  # All other attributes are statistics.

# The kernel makes link-local addresses and their routes some time after an interface has got its carrier.
_LINK_LOCAL = ("fe80:", "ff00:")
_LEGACY_TABLES = {IPV4: "ip_tables_names", IPV6: "ip6_tables_names"}
_COUNTERS = re.compile(r" \[\d+:\d+\]$")


def gather() -> Iterator[Fact]:
    """Yield the interfaces, addresses, routes, rules, neighbours, queueing disciplines and firewall rules."""
    with netlink.Netlink() as kernel:
        names: dict[int, str] = {}
        for (_, _, index, flags, _), attributes in kernel.dump(_GET_LINKS, _LINK):
            names[index] = _text(attributes[_LINK_NAME])
            kind = netlink_messages.attributes(attributes.get(_LINK_INFO, b"")).get(_LINK_KIND, b"")
            state = f"{index} {_text(kind)} {flags & ~_CARRIER_FLAGS} {_encoded(attributes, _LINK_VOLATILE)}"
            yield f"interface {names[index]}", state
        yield from _addresses(kernel, names)
        yield from _routes(kernel, names)
        yield from _rules(kernel)
        yield from _neighbours(kernel, names)
        yield from _qdiscs(kernel, names)
    yield from _firewall()


def _addresses(kernel: netlink.Netlink, names: Names) -> Iterator[Fact]:
    for (_, prefix_length, flags, scope, index), attributes in kernel.dump(_GET_ADDRESSES, _ADDRESS):
        address = _address(attributes.get(_ADDRESS_VALUE))
        if not address.startswith(_LINK_LOCAL):
            state = f"{flags} {scope} {_encoded(attributes, _ADDRESS_VOLATILE)}"
            yield f"address {address}/{prefix_length} dev {names.get(index)}", state


def _routes(kernel: netlink.Netlink, names: Names) -> Iterator[Fact]:
    for header, attributes in kernel.dump(_GET_ROUTES, _ROUTE):
        family, prefix_length, _, _, _, protocol, _, _, flags = header
        destination = _address(attributes.get(_ROUTE_DESTINATION)) or ("::" if family == socket.AF_INET6 else "0.0.0.0")
        if flags & _ROUTE_CACHED or (protocol == _BY_KERNEL and destination.startswith(_LINK_LOCAL)):
            continue
        words = [f"route {destination}/{prefix_length} table {_number(attributes, _ROUTE_TABLE)}"]
        if _ROUTE_GATEWAY in attributes:
            words.append(f"via {_address(attributes[_ROUTE_GATEWAY])}")
        if protocol == _BY_KERNEL:
            words.append("proto kernel")
        if _ROUTE_INTERFACE in attributes:
            words.append(f"dev {names.get(_number(attributes, _ROUTE_INTERFACE))}")
        yield " ".join(words), f"{header[:-1]} {flags & ~_ROUTE_CARRIER_FLAGS} {_encoded(attributes, _ROUTE_VOLATILE)}"


def _rules(kernel: netlink.Netlink) -> Iterator[Fact]:
    for header, attributes in kernel.dump(_GET_RULES, _ROUTE):
        yield f"routing rule {_number(attributes, _ROUTE_PRIORITY)}", f"{header} {_encoded(attributes)}"


def _neighbours(kernel: netlink.Netlink, names: Names) -> Iterator[Fact]:
    for (_, index, state, _, _), attributes in kernel.dump(_GET_NEIGHBOURS, _NEIGHBOUR):
        if state & _PERMANENT:
            address = _address(attributes.get(_NEIGHBOUR_ADDRESS))
            yield f"neighbour {address} dev {names.get(index)}", attributes.get(_NEIGHBOUR_HARDWARE, b"").hex()


def _qdiscs(kernel: netlink.Netlink, names: Names) -> Iterator[Fact]:
    for (_, index, handle, parent, _), attributes in kernel.dump(_GET_QDISCS, _QDISC):
        kind = _text(attributes[_QDISC_KIND])
        if kind != "noqueue":  # A virtual interface without a qdisc reports noqueue.
            options = attributes.get(_QDISC_OPTIONS, b"")
            yield f"qdisc {kind} dev {names.get(index)}", f"{handle} {parent} {options.hex()}"


def _firewall() -> Iterator[Fact]:
    with contextlib.suppress(OSError):  # A kernel without nf_tables has no such rules.
        for (table, chain), digest in nftables_reading.read_digests(_has_fixed_order).items():
            yield f"firewall chain {chain} of table {table}", digest
        for table, digest in nftables_reading.read_set_digests(_is_foreign):
            yield f"a firewall set of table {table}", digest
    for family, tables in _LEGACY_TABLES.items():
        if read_proc(f"/proc/thread-self/net/{tables}"):
            yield from _legacy_rules(family)


def _is_foreign(table: str) -> bool:
    """Return whether a table belongs to neither kube-proxy nor the runtime.

    Those two derive their tables from the API, and write them in no fixed order.
    """
    return not table.startswith(("kube-proxy", "kubette-"))


def _has_fixed_order(table: str, chain: str) -> bool:
    return _is_foreign(table) and not chain.startswith("KUBE-")


def _legacy_rules(family: Family) -> Iterator[Fact]:
    search_path = os.pathsep.join([*os.get_exec_path(), "/usr/sbin", "/sbin"])
    found = (shutil.which(iptables.program_name(family, verb), path=search_path) for verb in ("legacy-save", "save"))
    program = next(filter(None, found), None)
    if program is None:
        return
    saved = subprocess.run([program], capture_output=True, text=True, errors="replace", check=False).stdout
    table = ""
    positions = collections.Counter[tuple[str, str]]()
    for line in saved.splitlines():
        if line.startswith("*"):
            table = line.removeprefix("*")
        elif line.startswith(("-A", ":")):
            chain = line.removeprefix("-A ").removeprefix(":").partition(" ")[0]
            positions[table, chain] += _has_fixed_order(table, chain)
            rule = _COUNTERS.sub("", line)
            yield f"firewall rule {rule} of table {table} for {family.name}", str(positions[table, chain])


def _encoded(attributes: Mapping[int, bytes], volatile: Collection[int] = ()) -> str:
    return " ".join(f"{kind}={value.hex()}" for kind, value in attributes.items() if kind not in volatile)


def _address(packed: bytes | None) -> str:
    if packed is None:
        return ""
    return ip_family.unpacked(packed) if len(packed) in (4, 16) else packed.hex()


def _number(attributes: Mapping[int, bytes], kind: int) -> int:
    return int(struct.unpack("=I", attributes.get(kind, bytes(4)))[0])


def _text(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="backslashreplace")
