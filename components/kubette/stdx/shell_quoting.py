"""Pure: builds the command lines that kubette prints for a user to paste.

Names and paths may come from anyone who can write to a cluster. Whatever they contain, each must reach the program as
one argument, and must not be taken for a flag.
"""

import shlex
from collections.abc import Iterable, Sequence


def quote(word: str) -> str:
    """Return a word as the shell needs it. The result is printable, and has one line."""
    if word.isprintable():
        return shlex.quote(word)
    # Quotation marks do not keep a terminal from obeying a control character, so the word is spelt in bytes.
    encoded = word.encode(errors="backslashreplace")
    return f"$'{''.join(map(_spelt, encoded))}'"


def _spelt(byte: int) -> str:
    character = chr(byte)
    is_plain = character.isascii() and character.isprintable() and character not in "'\\"
    return character if is_plain else f"\\x{byte:02x}"


def join(words: Iterable[str]) -> str:
    return " ".join(map(quote, words))


def command(start: str, *operands: str, flags: Sequence[str] = ()) -> str:
    """Return a command line, such as `kubectl logs web -n shop`.

    `start` has the program and its verbs. It is our own text, so it is not quoted. `flags` has the flags with their
    values.
    """
    is_like_flag = any(operand.startswith("-") for operand in operands)
    words = [*flags, "--", *operands] if is_like_flag else [*operands, *flags]
    return " ".join([start, *map(quote, words)])
