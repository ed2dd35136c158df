"""Pure: the three classes of settings, and the sectioned text in which the tables list them."""

import enum
from collections.abc import Iterator
from dataclasses import dataclass


class Support(enum.Enum):
    """What happens when somebody sets a flag, a feature gate or a field of a configuration file."""

    WORKS = "works"
    IDLE = "idle"  # It tunes something that does not exist here. It is accepted with one log line.
    REFUSED = "refused"  # It asks for a behaviour that we lack.


NO_EFFECT = "This setting has no effect in kubette"
_ONLY_HERE = "valid upstream, but not supported by kubette"


def refusal(reason: str) -> str:
    """Return the message for a setting that is valid upstream, so that nobody looks for a typing mistake."""
    return f"{_ONLY_HERE}: {reason}"


def is_refusal(message: str) -> bool:
    """Return whether an error is about a setting that upstream's program takes."""
    return _ONLY_HERE in message


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a table, with the `[section] reason` heading above it."""

    section: str
    reason: str
    text: str


def lines(table: str) -> Iterator[Line]:
    """Yield the lines of a table. Empty lines and lines that begin with `#` are skipped."""
    section = ""
    reason = ""
    for text in table.splitlines():
        if text.startswith("["):
            section, _, reason = text[1:].partition("]")
        elif text and not text.startswith("#"):
            yield Line(section, reason.strip(), text)
