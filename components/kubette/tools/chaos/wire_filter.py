"""Pure: compiles the socket filter that picks the frames of a bad link, in classic BPF."""

from collections.abc import Sequence

from kubette.stdx import ip_family
from kubette.stdx.ip_family import Family
from kubette.tools.chaos import frames, sides
from kubette.tools.chaos.frame_bpf import (
    AND,
    IGNORE,
    LOAD,
    LOAD_HALF,
    OUTGOING,
    PACKET_TYPE,
    SENDER,
    SOURCE,
    TAKE,
    TYPE,
    Lines,
    if_among,
    if_equal,
    ignoring_discovery,
)


def program(directions: Sequence[sides.Direction], wire_prefix: bytes) -> Lines:
    """Take each of the link's frames once, as it comes in. Those that a wire has sent are not taken again."""
    lines = [(LOAD, 0, 0, SENDER), (AND, 0, 0, 0xFFFFFF00), *if_equal(int.from_bytes(wire_prefix) << 8, [IGNORE])]
    lines += [(LOAD, 0, 0, PACKET_TYPE), *if_equal(OUTGOING, [IGNORE])]
    for family in ip_family.BOTH:
        own = of_family(directions, family)
        lines += [(LOAD_HALF, 0, 0, TYPE), *if_equal(int.from_bytes(frames.TYPES[family]), own)]
    return [*lines, IGNORE]


def of_family(directions: Sequence[sides.Direction], family: Family) -> Lines:
    source = SOURCE[family]
    lines = ignoring_discovery(family)
    for direction in directions:
        by_destination = if_among(direction.destinations, family, source + family.size, [TAKE])
        lines += if_among(direction.sources, family, source, by_destination)
    return lines
