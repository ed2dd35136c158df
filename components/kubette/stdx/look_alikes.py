"""Pure: names the invisible or look-alike character that makes a YAML file wrong.

Text from a web page or a word processor has no-break spaces, typographic quotes and the like. An editor shows nothing
odd, and the parser complains about something else, often on another line.

Such characters are also legitimate, for example in a comment or a title. So only a file that has been refused is
searched, and a character is blamed only if the file reads better with the plain character in its place.
"""

import bisect
import json
import math
import re
import unicodedata
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, TypeVar

from kubette.stdx import go_yaml, saved_text

BYTES_MAX = 1 << 20  # A file is read up to thirty times here, so a larger one keeps its error.
_UNUSUAL = re.compile(r"[^\n -~]")
_WORD_START = re.compile(r"[\w./-]*\Z", re.ASCII)
_WORD_END = re.compile(r"[\w./-]*", re.ASCII)
_WORD_LENGTH_MAX = 100
_INDENT = "  "
_PLAIN = {
    "\t": _INDENT,
    "\N{MINUS SIGN}": "-",
    **dict.fromkeys("\u201c\u201d\u201e\u201f\u00ab\u00bb\u2033", '"'),
    **dict.fromkeys("\u2018\u2019\u201a\u201b\u00b4\u2032", "'"),
    **dict.fromkeys("\u034f\u2800\u3164\ufe0e\ufe0f", ""),  # These are blank, although their categories are not.
}
_PLAIN_OF_CATEGORY = {"Zs": " ", "Zl": " ", "Zp": " ", "Cc": "", "Cf": "", "Pd": "-"}
# The Cyrillic and Greek letters that look like Latin ones.
_LATIN = dict(
    zip(
        "\u0430\u0441\u0435\u0456\u0458\u043e\u0440\u0455\u0445\u0443\u03bf"
        "\u0410\u0412\u0421\u0415\u041d\u041a\u041c\u041e\u0420\u0422\u0425",
        "aceijopsxyoABCEHKMOPTX",
        strict=True,
    )
)
_USUAL_NAMES = {"\t": "tab", "\ufeff": "byte order mark"}
_ADVICE = {"": "delete it", " ": "replace it with an ordinary space", _INDENT: "replace it with spaces"}

Result = TypeVar("Result")
Read = Callable[[str], object]  # reads a file's text, without effects, and raises if it is wrong


class _Suspect(NamedTuple):
    at: int
    plain: str


class _Outcome(NamedTuple):
    """How a reading has ended. `reach` is the line of a syntax error, and infinite without one."""

    reach: float
    error: str = ""


def parse(content: bytes, read: Callable[[str | bytes], Result]) -> Result:
    """Return what `read` makes of a file. Its ValueError is raised again with the character that causes it."""
    try:
        return read(content)
    except ValueError as error:
        raise ValueError(explain(str(error), content, read)) from error


def explain(error: str, content: bytes, read: Read) -> str:
    """Return a file's error, with the character that causes it if there is one."""
    text = _text(content)
    suspects = list(_suspects(text))
    if not suspects:
        return error
    before = _outcome(text, (), read)
    culprit = _culprit(text, suspects, before, read)
    if culprit is None:
        return explain_quoted(error, content)
    # The parser's own words would point to another line.
    return _described(text, culprit) if before.reach < math.inf else f"{error}; {_described(text, culprit)}"


def explain_quoted(error: str, content: bytes, file: str = "") -> str:
    """Do the same for an error that cannot be tried again. It must quote a word that has such a character.

    `file` says which file is meant, if the error does not.
    """
    text = _text(content)
    for suspect in _suspects(text):
        word = _word_around(text, suspect.at)
        spellings = (word, repr(word)[1:-1], json.dumps(word)[1:-1])
        if len(word) > 1 and any(spelling in error for spelling in spellings):
            where = f"in {file}, " if file else ""
            return f"{error}; {where}{_described(text, suspect)}"
    return error


def _text(content: bytes) -> str:
    """Return the text to search, which is empty if the file is too large or has another fault in its encoding."""
    try:
        return saved_text.decode(content) if len(content) <= BYTES_MAX else ""
    except saved_text.TextError:
        return ""


def _suspects(text: str) -> Iterator[_Suspect]:
    for found in _UNUSUAL.finditer(text):
        plain = _plain(text, found.start())
        if plain is not None:
            yield _Suspect(found.start(), plain)


def _plain(text: str, at: int) -> str | None:
    """Return what a character may be mistaken for, or None."""
    character = text[at]
    if character in _PLAIN:
        return _PLAIN[character]
    if character in _LATIN:
        is_in_latin_word = any(map(str.isalpha, _word_around(text, at).replace(character, "")))
        return _LATIN[character] if is_in_latin_word else None
    compatible = unicodedata.normalize("NFKC", character)  # This covers ligatures and full-width forms.
    return _PLAIN_OF_CATEGORY.get(unicodedata.category(character), compatible if compatible.isascii() else None)


def _word_around(text: str, at: int) -> str:
    start = _WORD_START.search(text, max(at - _WORD_LENGTH_MAX, 0), at)
    end = _WORD_END.match(text, at + 1, at + _WORD_LENGTH_MAX)
    assert start is not None, "the pattern matches an empty text"
    assert end is not None, "the pattern matches an empty text"
    return text[start.start() : end.end()]


def _culprit(text: str, suspects: Sequence[_Suspect], before: _Outcome, read: Read) -> _Suspect | None:
    for group in _groups(suspects):
        after = _outcome(text, group, read)
        if after != before and after.reach >= before.reach:
            return _first_needed(text, group, after, read)
    return None


def _groups(suspects: Sequence[_Suspect]) -> Iterator[Sequence[_Suspect]]:
    """Yield all suspects, and then each common kind alone, because replacing a harmless one can break the file."""
    yield suspects
    for plain in (" ", "", _INDENT, '"', "'", "-"):
        group = [suspect for suspect in suspects if suspect.plain == plain]
        if 0 < len(group) < len(suspects):
            yield group


def _first_needed(text: str, group: Sequence[_Suspect], wanted: _Outcome, read: Read) -> _Suspect:
    """Return the first suspect that must be replaced for the outcome that replacing all of them has."""

    def is_needed(index: int) -> bool:
        return _outcome(text, group[index + 1 :], read) != wanted

    return group[bisect.bisect_left(range(len(group) - 1), True, key=is_needed)]


def _outcome(text: str, replaced: Sequence[_Suspect], read: Read) -> _Outcome:
    characters = list(text)
    for suspect in replaced:
        characters[suspect.at] = suspect.plain
    try:
        read("".join(characters))
    except Exception as error:  # Each reader has its own errors, and a wrong guess must not hide the real one.
        return _Outcome(_reach(error), str(error))
    return _Outcome(math.inf)


def _reach(error: Exception) -> float:
    if not isinstance(error, go_yaml.YamlError) or error.__cause__ is None:
        return math.inf
    # The parser's error has no mark for a control character, which stops it before it begins.
    mark = getattr(error.__cause__, "problem_mark", None)
    return mark.line if mark else 0


def _described(text: str, suspect: _Suspect) -> str:
    character = text[suspect.at]
    line = text.count("\n", 0, suspect.at) + 1
    column = suspect.at - text.rfind("\n", 0, suspect.at)
    name = _USUAL_NAMES.get(character) or unicodedata.name(character, "control character").lower()
    advice = _ADVICE.get(suspect.plain, f"replace it with a plain {suspect.plain}")
    count = text.count(character)
    others = f" (the file has {count} of them)" if count > 1 else ""
    return f"line {line}, column {column} has the character U+{ord(character):04X} ({name}): {advice}{others}"
