"""Pure: the files from which `fileKeyRef` takes variables (upstream: kubelet/util/env).

A line has the form `NAME='value'`. Between the quotes everything is taken literally, line ends too. The file is read
only as far as the first line with the wanted name, so a mistake further down does no harm.
"""

import re

from kubette.api import changes

_LINE = re.compile(
    r"""[ \t]*
    (?: \#[^\n]*
      | (?P<name>[^=\n\#](?:[^=\n]*[^= \t\n])?|) = (?:'(?P<quoted>[^']*)')? (?P<rest>[^\n]*)
    )?
    (?:\n|\Z)""",
    re.VERBOSE,
)
_BLANKS = (" ", "\t")


class EnvFileError(ValueError):
    """The env file is invalid. The message names the line."""


def value_of(text: str, name: str, minor: int) -> str | None:
    """Return a variable's value, or None if the file lacks it. Raises EnvFileError."""
    text = text.replace("\r\n", "\n")
    at = 0
    while at < len(text):
        line = _LINE.match(text, at)
        value = _value(line, minor) if line else None
        if line is None or value is None:
            raise EnvFileError(f"line {text.count(chr(10), 0, at) + 1} is not of the form NAME='value'")
        if line["name"] == name:
            return value if value or changes.ENV_FILES_ARE_READ_LIKE_A_SHELL.is_in(minor) else None
        at = line.end()
    return None


def _value(line: re.Match[str], minor: int) -> str | None:
    """Return the value of a line, or None if the line is invalid."""
    if line["name"] is None:
        return ""
    if not line["name"].strip():
        return None
    is_like_a_shell = changes.ENV_FILES_ARE_READ_LIKE_A_SHELL.is_in(minor)
    rest = line["rest"]
    has_blank = rest.startswith(_BLANKS)
    has_no_words = rest.lstrip(" \t")[:1] in ("", "#")
    if line["quoted"] is not None:
        is_valid = has_no_words and not (is_like_a_shell and rest.startswith("#"))
        return line["quoted"] if is_valid else None
    if not changes.ENV_FILES_NEED_QUOTES.is_in(minor):
        return rest.strip()
    return "" if has_blank and (has_no_words or not is_like_a_shell) else None
