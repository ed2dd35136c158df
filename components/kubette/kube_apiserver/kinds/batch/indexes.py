"""Pure: sets of completion indexes, written `1,3-5`."""

import re

from kubette.stdx.go_quoting import quoted


def intervals(text: str, completions: int) -> list[range]:
    """Read a set of indexes. Raises ValueError in upstream's words."""
    found: list[range] = []
    for interval in text.split(",") if text else ():
        ends = interval.split("-")
        if len(ends) > 2:
            raise ValueError(
                f'the fragment "{interval}" violates the requirement that an index interval can have at most two '
                "parts separated by '-'"
            )
        numbers = [_index(end, completions) for end in ends]
        if len(numbers) == 2 and numbers[0] >= numbers[1]:
            raise ValueError(f"non-increasing order, previous: {numbers[0]}, current: {numbers[-1]}")
        if found and numbers[0] <= found[-1][-1]:
            raise ValueError(f"non-increasing order, previous: {found[-1][-1]}, current: {numbers[0]}")
        found.append(range(numbers[0], numbers[-1] + 1))
    return found


def count(text: str, completions: int) -> int:
    return sum(map(len, intervals(text, completions)))


def first_in_both(some: list[range], others: list[range]) -> int | None:
    reached = 0  # the intervals of one set do not overlap each other
    for interval in sorted(some + others, key=lambda one: one.start):
        if interval.start < reached:
            return interval.start
        reached = interval.stop
    return None


def _index(text: str, completions: int) -> int:
    if not re.fullmatch("[-+]?0{0,99}[0-9]{1,19}", text):
        raise ValueError(f"cannot convert string to integer for index: {quoted(text)}")
    if int(text) >= completions:
        raise ValueError(f'too large index: "{text}"')
    return int(text)
