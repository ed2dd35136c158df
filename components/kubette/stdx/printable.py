"""Pure: makes text that someone else wrote safe to print.

A terminal obeys some characters instead of showing them. With those, the writer of an event or a log could erase or
overwrite lines of a report, fill the clipboard, or make a command read differently from what it does.
"""

import re

# Every command imports this module, so the patterns are compiled only when they are needed.
_COLOUR = r"\x1b\[[0-9;]*m"
_CONTROL = (
    r"[\x00-\x08\x0b-\x1f\x7f-\x9f"  # C0 without the tab and the line feed, DEL, and C1.
    r"\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069"  # These change the direction of the text.
    r"\u2028\u2029"  # Some viewers break the line at these.
    r"\ud800-\udfff]"  # A lone surrogate cannot be encoded, so printing it would fail.
)


def printable(text: str) -> str:
    """Drop the text's colours, and replace each control character by `?`. Tabs and line feeds stay."""
    if text.isprintable():
        return text
    plain = re.sub(_COLOUR, "", text).replace("\r\n", "\n")
    return re.sub(_CONTROL, "?", plain)


def one_line(text: str) -> str:
    """Make a text printable for a report in which a line of its own could pass for advice or for a command."""
    return printable(text).replace("\n", " ")
