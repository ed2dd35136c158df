"""Pure: the pieces from which the filters of frames are built, in classic BPF."""

from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.tools.chaos import sides

Lines = list[tuple[int, int, int, int]]  # the operation, the lines to skip if true and if false, and the operand

LOAD = 0x20
LOAD_HALF = 0x28
LOAD_BYTE = 0x30
AND = 0x54
_SKIP = 0x05
_IF_EQUAL = 0x15
_IF_ABOVE = 0x25
_RETURN = 0x06
IGNORE = (_RETURN, 0, 0, 0)
TAKE = (_RETURN, 0, 0, 0xFFFFFFFF)
# Offsets in a frame, and one that stands for what the kernel knows about it.
SENDER = 6
TYPE = 12
_NEXT_HEADER = 20
SOURCE = {IPV4: 26, IPV6: 22}
_ICMP_TYPE = 54
PACKET_TYPE = 0xFFFFF004
OUTGOING = 4
_ICMP6 = 58
_NEIGHBOUR_DISCOVERY = (135, 136)


def ignoring_discovery(family: Family) -> Lines:
    lines = []
    for kind in _NEIGHBOUR_DISCOVERY if family == IPV6 else ():
        is_discovery = [(LOAD_BYTE, 0, 0, _ICMP_TYPE), *if_equal(kind, [IGNORE])]
        lines += [(LOAD_BYTE, 0, 0, _NEXT_HEADER), *if_equal(_ICMP6, is_discovery)]
    return lines


def if_equal(value: int, then: Lines) -> Lines:
    # A conditional jump reaches only 255 lines.
    return [(_IF_EQUAL, 1, 0, value), (_SKIP, 0, 0, len(then)), *then]


def if_among(ranges: sides.Ranges, family: Family, offset: int, then: Lines) -> Lines:
    """Run `then` if the address at `offset` is in a range. Building backwards gives each jump's length."""
    lines = [(_SKIP, 0, 0, len(then))]
    for low, high in sides.of_family(ranges, family):
        lines = _if_within(low.to_bytes(family.size), high.to_bytes(family.size), offset, len(lines)) + lines
    return lines + then


def _if_within(low: bytes, high: bytes, offset: int, skipped: int) -> Lines:
    """Skip that many lines if the address at `offset` is in a range. It is compared one word at a time."""
    words = range(0, len(low), 4)
    part = 3 * len(words)  # Each of the two comparisons has this many lines.
    lines = []
    for index, start in enumerate(words):
        rest = part - 3 * (index + 1)
        word = int.from_bytes(low[start : start + 4])
        lines += [(LOAD, 0, 0, offset + start), (_IF_ABOVE, rest + 1, 0, word), (_IF_EQUAL, 0, rest + part + 1, word)]
    for index, start in enumerate(words):
        rest = part - 3 * (index + 1)
        word = int.from_bytes(high[start : start + 4])
        lines += [(LOAD, 0, 0, offset + start), (_IF_ABOVE, rest + 2, 0, word), (_IF_EQUAL, 0, rest, word)]
    return [*lines, (_SKIP, 0, 0, skipped)]
