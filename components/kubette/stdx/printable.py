"""Pure: keeps text that someone else wrote on its line, and keeps it from controlling a terminal.

A terminal obeys some characters instead of showing them. With those, whoever names an object or writes an event could
erase lines of a report, add lines that pass for advice, or fill the clipboard.

Once lines are joined, nobody can tell our line feeds from theirs. So a report is joined by `printable`, whose result
has a type of its own, and the functions of `terminal` take any other string for one line. If you forget that, your own
line feeds show as `\\n`, and nobody else's get through.

Backslashes stay single, because commands that are meant to be pasted have them. So a name that spells out `\\n` looks
like one that has a line feed.
"""

import re
import unicodedata
from collections.abc import Iterable

_COLOUR = r"\x1b\[[0-9;]*m"  # Every command imports this module, so it is compiled only when it is needed.


class Printable(str):
    """Text whose line feeds are meant. Any string that is made from it is a plain one again."""

    __slots__ = ()

    def __str__(self) -> "Printable":
        """Keep the type, so that it survives as the message of an exception."""
        return self

    def plain(self) -> str:
        """Return an ordinary string, for a serializer that refuses subclasses."""
        return super().__str__()


def printable(*lines: str) -> Printable:
    """Return a line for each argument, with escapes such as `\\x1b` and `\\n`. A `Printable` stays as it is."""
    return Printable("\n".join(line if isinstance(line, Printable) else _escaped(line) for line in lines))


def paragraphs(*texts: str) -> Printable:
    """Like `printable`, but with an empty line between the texts."""
    return Printable("\n\n".join(map(printable, texts)))


def prefixed(prefix: str, text: str) -> Printable:
    """Begin the first line of a text with `prefix`. An f-string would make one line of them all."""
    return Printable(printable(prefix) + printable(text))


def multiline(text: str) -> Printable:
    """Make a text printable whose author may begin lines, such as a log or a help text. Its colours are dropped."""
    plain = re.sub(_COLOUR, "", text).replace("\r\n", "\n")
    return Printable(_escaped(plain, kept="\n\t"))


def with_log(message: str, log: Iterable[str]) -> Printable:
    """Return a message, and below it some indented lines of a log."""
    return printable(message, *(multiline(f"  {line}") for line in log))


def _escaped(text: str, kept: str = "") -> str:
    if text.isprintable():
        return text
    return "".join(char if char in kept or _is_shown(char) else ascii(char)[1:-1] for char in text)


def _is_shown(char: str) -> bool:
    """Python also takes a space of another width for unprintable, though it is harmless."""
    return char.isprintable() or unicodedata.category(char) == "Zs"
