"""Pure: what a plan has a machine do, line by line."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Call:
    """One of our programs. What it prints goes `into` a file."""

    words: Sequence[str]
    into: str = ""


@dataclass(frozen=True, slots=True)
class Until:
    """A call that is made again until it succeeds."""

    call: Call


@dataclass(frozen=True, slots=True)
class Beside:
    """A program that runs as long as the lines after it need; its output goes to `log`."""

    words: Sequence[str]
    log: str


Line = str | Call | Until | Beside  # a text is for the shell
