"""Pure: the kinds of line in the script that a plan gives to a machine."""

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
    """A program that runs in the background while the following lines run. Its output goes to `log`."""

    words: Sequence[str]
    log: str


Line = str | Call | Until | Beside  # A string is a shell command.
