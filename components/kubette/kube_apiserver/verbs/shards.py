"""Pure: a shard, by which the replicas of a controller divide a list or a watch among them."""

from dataclasses import dataclass
from typing import NamedTuple

from kubette.stdx import fnv

UID = "object.metadata.uid"
NAMESPACE = "object.metadata.namespace"
DIGITS = 16


class Range(NamedTuple):
    field: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class Shard:
    """The objects whose field has its hash in one of the ranges."""

    field: str
    ranges: tuple[Range, ...]

    def has(self, value: str) -> bool:
        hashed = fnv.hash64(value.encode())
        return any(one.start <= hashed < one.end for one in self.ranges)

    def __str__(self) -> str:
        calls = (f"shardRange({field}, '{as_hex(start)}', '{as_hex(end)}')" for field, start, end in self.ranges)
        return " || ".join(calls)


def as_hex(value: int) -> str:
    return f"0x{value:0{DIGITS}x}"
