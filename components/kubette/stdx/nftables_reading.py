"""Reads the packet filter of the calling thread's network namespace over netlink, as `nft list` does.

`nftables.py` writes the rules. The numbers of messages and attributes are from `linux/netfilter/nf_tables.h`.
"""

import contextlib
import hashlib
import socket
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from kubette.stdx import ip_family, netlink_messages, nftables
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.netlink_messages import DUMP, NETFILTER, NETFILTER_HEADER, attribute_list, attributes, text_attribute

_GETTABLE = 1
_GETCHAIN = 4
_GETRULE = 7
_GETSET = 10
_GETSETELEM = 13

_FAMILY = 0  # No attribute has this type, so `_dump` gives it to the family in a message's header.
_TABLE = 1  # Every kind of message names its table in this attribute.
_CHAIN_NAME = 3
_CHAIN_POLICY = 5
_RULE_CHAIN = 2
_RULE_EXPRESSIONS = 4
_EXPRESSION_NAME = 1
_EXPRESSION_DATA = 2
_IMMEDIATE_REGISTER = 1
_IMMEDIATE_DATA = 2
_LOOKUP_SET = 1
_LOOKUP_RESULT_REGISTER = 3  # Only a lookup in a map has a result.
_NAT_ADDRESS_REGISTER = 3
_NAT_PORT_REGISTER = 5
_COUNTER_PACKETS = 2
_DATA_VALUE = 1
_DATA_VERDICT = 2
_VERDICT_CHAIN = 2
_SET_NAME = 2
_SET_FLAGS = 3
_ELEMENTS = 3
_ELEMENT_KEY = 1
_ELEMENT_DATA = 2
_ELEMENT_FLAGS = 3
_ELEMENT_KEY_END = 10

_ELEMENT_CONTENT = (_ELEMENT_KEY, _ELEMENT_DATA, _ELEMENT_FLAGS, _ELEMENT_KEY_END)  # The rest are counters and times.
_RENEWED = ("counter", "lookup")
_FILLED_BY_PACKETS = nftables.SET_TIMEOUT | nftables.SET_FROM_PACKETS

_Attributes = dict[int, bytes]


class Leads(NamedTuple):
    """Lists where a chain's rules may send a packet, whatever their conditions."""

    chains: set[str]
    maps: set[str]
    destinations: set[tuple[str, int]]  # These are the addresses and ports of DNAT.


def has_table(table: str, family: Family = IPV4) -> bool:
    """Return whether the kernel has this table. Raises OSError."""
    return any(_name(each[_TABLE]) == table for each in _dump(_GETTABLE, family.number))


def read_chains(table: str, family: Family) -> dict[str, Leads]:
    """Return the targets of each chain that has rules, or nothing if the table does not exist. Raises OSError."""
    chains: dict[str, Leads] = {}
    for rule in _rules(table, family.number):
        leads = chains.setdefault(_name(rule[_RULE_CHAIN]), Leads(set(), set(), set()))
        registers: dict[bytes, bytes] = {}
        for kind, data in _expressions(rule):
            fields = attributes(data)
            if kind == "immediate":
                registers[fields[_IMMEDIATE_REGISTER]] = attributes(fields[_IMMEDIATE_DATA]).get(_DATA_VALUE, b"")
                if target := _jump_target(fields[_IMMEDIATE_DATA]):
                    leads.chains.add(target)
            elif kind == "lookup" and _LOOKUP_RESULT_REGISTER in fields:
                leads.maps.add(_name(fields[_LOOKUP_SET]))
            elif kind == "nat":
                # This expression only names registers, which the earlier ones of its rule have filled.
                address = registers.get(fields.get(_NAT_ADDRESS_REGISTER, b""), b"")
                port = registers.get(fields.get(_NAT_PORT_REGISTER, b""), b"")
                if len(address) == family.size:
                    leads.destinations.add((ip_family.unpacked(address), int.from_bytes(port[:2])))
    return chains


def count_rules(table: str, family: int) -> int:
    """Return how many rules a table has, which is 0 if it does not exist. Raises OSError."""
    return len(list(_rules(table, family)))


def read_packets(table: str, family: int) -> int:
    """Return the sum of the packets that a table's counters have counted. Raises OSError."""
    packets = 0
    for rule in _rules(table, family):
        for kind, data in _expressions(rule):
            if kind == "counter":
                packets += int.from_bytes(attributes(data)[_COUNTER_PACKETS])
    return packets


def read_jumps(table: str, name: str, family: Family) -> dict[bytes, str]:
    """Read a verdict map, and return the chain that each key jumps to. Raises OSError."""
    jumps = {}
    for element in _elements(table, name, family.number):
        if target := _jump_target(element.get(_ELEMENT_DATA, b"")):
            key = attributes(element[_ELEMENT_KEY])[_DATA_VALUE]
            jumps[key] = target
    return jumps


def read_digests(is_ordered: Callable[[str, str], bool] = lambda table, chain: False) -> dict[tuple[str, str], str]:
    """Return a text for every chain of every table, which changes when its policy or its rules do. Raises OSError.

    The order of rules counts only where `is_ordered`. Handles, counters and the names of sets never do, because a
    rewrite renews them. Chains of several families that have the same name share one text.
    """
    contents: dict[tuple[str, str], list[bytes]] = {}
    for chain in _dump(_GETCHAIN, socket.AF_UNSPEC):
        key = (_name(chain[_TABLE]), _name(chain[_CHAIN_NAME]))
        contents.setdefault(key, []).append(chain[_FAMILY] + chain.get(_CHAIN_POLICY, b""))
    for rule in _dump(_GETRULE, socket.AF_UNSPEC):
        key = (_name(rule[_TABLE]), _name(rule[_RULE_CHAIN]))
        contents.setdefault(key, []).append(_lasting_content(rule))
    return {key: _digest(parts if is_ordered(*key) else sorted(parts)) for key, parts in contents.items()}


def read_set_digests(is_wanted: Callable[[str], bool]) -> Iterator[tuple[str, str]]:
    """Yield the table of each set or map in the wanted tables, and a digest of its elements. Raises OSError."""
    for found in _dump(_GETSET, socket.AF_UNSPEC):
        table = _name(found[_TABLE])
        flags = int.from_bytes(found.get(_SET_FLAGS, b""))
        if flags & _FILLED_BY_PACKETS or not is_wanted(table):
            continue
        contents = []
        for element in _elements(table, _name(found[_SET_NAME]), found[_FAMILY][0]):
            contents.append(b"".join(value for kind, value in element.items() if kind in _ELEMENT_CONTENT))
        yield table, _digest(sorted(contents))


def _lasting_content(rule: _Attributes) -> bytes:
    """Return the parts of a rule that stay the same when it is written again."""
    content = rule[_FAMILY]
    for kind, data in _expressions(rule):
        content += kind.encode() + b"\0"
        if kind not in _RENEWED:
            content += data
    return content


def _digest(parts: Iterable[bytes]) -> str:
    return hashlib.sha256(b"".join(parts)).hexdigest()


def _jump_target(data: bytes) -> str:
    """Return the chain that a verdict jumps to, or an empty string for any other data."""
    verdict = attributes(attributes(data).get(_DATA_VERDICT, b""))
    return _name(verdict.get(_VERDICT_CHAIN, b""))


def _name(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="replace")


def _expressions(rule: _Attributes) -> Iterator[tuple[str, bytes]]:
    """Yield the name and the data of each expression of a rule."""
    for _, item in attribute_list(rule.get(_RULE_EXPRESSIONS, b"")):
        expression = attributes(item)
        yield _name(expression[_EXPRESSION_NAME]), expression.get(_EXPRESSION_DATA, b"")


def _rules(table: str, family: int) -> Iterator[_Attributes]:
    return _dump(_GETRULE, family, text_attribute(_TABLE, table))


def _elements(table: str, name: str, family: int) -> Iterator[_Attributes]:
    for message in _dump(_GETSETELEM, family, text_attribute(_TABLE, table) + text_attribute(_SET_NAME, name)):
        for _, item in attribute_list(message.get(_ELEMENTS, b"")):
            yield attributes(item)


def _dump(kind: int, family: int, selection: bytes = b"") -> Iterator[_Attributes]:
    """Yield the kernel's entries of one kind. A table or a set that does not exist has none."""
    request = NETFILTER_HEADER.pack(family, 0) + selection
    # A socket carries one dump at a time, and a caller may begin another in the middle of this one.
    with netlink_messages.open_socket(NETFILTER, nftables.TIMEOUT_S) as netlink, contextlib.suppress(FileNotFoundError):
        for entry in netlink_messages.exchange(netlink, nftables.NFNL_SUBSYS_NFTABLES << 8 | kind, DUMP, request):
            yield {_FAMILY: entry[:1], **attributes(entry[NETFILTER_HEADER.size :])}
