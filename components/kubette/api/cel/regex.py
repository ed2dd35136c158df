"""Pure: regular expressions as Go has them: RE2's syntax, in time that is linear in the text whatever the pattern."""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import re2

from kubette.api.cel import regex_syntax

_LONG_CLASS_NAMES_SINCE_MINOR = 34  # They came with Go 1.25, with which the real 1.34 of our tests is built.
_PROGRAM_BYTES_MAX = 2 << 20
_LARGE_PROGRAM_BYTES_MAX = 64 << 20
_TOO_LARGE = "error parsing regexp: expression too large"
_ASCII = "".join(map(chr, range(128)))
_ANYTHING = re.compile(".*", re.DOTALL)
_GO_WORDS = {
    "missing )": "missing closing )",
    "missing ]": "missing closing ]",
    "no argument for repetition operator": "missing argument to repetition operator",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid repetition size": "invalid repeat count",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid named capture group": "invalid named capture",
    "trailing \\": "trailing backslash at end of expression",
    "pattern too large - compile failed": "expression too large",
}


@lru_cache(maxsize=512)
def compile_pattern(pattern: str, captures: bool = False) -> Any:
    """Compile a pattern to an object with `search` and `finditer`. Raises ValueError with Go's regexp message."""
    replacements = _newer_classes(pattern)
    translated = regex_syntax.with_classes_replaced(pattern, replacements) if replacements else pattern
    try:
        return _compile(translated, _LARGE_PROGRAM_BYTES_MAX if captures else _PROGRAM_BYTES_MAX, captures)
    except ValueError as error:
        if captures or not str(error).startswith(_TOO_LARGE):
            raise ValueError(str(error).replace(translated, pattern)) from None
    return _LargePattern(translated)


def check_new_pattern(pattern: str, minor: int) -> None:
    """Raise ValueError unless that release's Go accepts the pattern. A stored pattern needs only to compile."""
    compile_pattern(pattern)
    if minor < _LONG_CLASS_NAMES_SINCE_MINOR:
        for escape in _newer_classes(pattern):
            raise _error("invalid character class range", escape)
    if r"\C" in pattern or not pattern.isascii():
        for kind, text in regex_syntax.tokens(pattern):
            if text == r"\C":
                raise _error("invalid escape sequence", text)
            if kind == "open" and not text.isascii():
                raise _error("invalid named capture", text)


def _error(problem: str, place: str) -> ValueError:
    return ValueError(f"error parsing regexp: {problem}: `{place}`")


def _compile(pattern: str, bytes_max: int = _PROGRAM_BYTES_MAX, captures: bool = False) -> Any:
    options = re2.Options()
    options.log_errors = False
    options.never_capture = not captures
    options.max_mem = bytes_max
    try:
        return re2.compile(pattern, options)
    except re2.error as error:
        problem, _, place = error.args[0].decode(errors="replace").partition(": ")
        if place in ("(?<=", "(?<!"):
            # Go takes a lookbehind for the beginning of a group's name.
            name, end, _ = pattern[pattern.index(place) :].partition(">")
            raise _error("invalid named capture", name + end) from None
        raise _error(_GO_WORDS.get(problem, problem), place) from None


def _compiles(pattern: str) -> bool:
    try:
        _compile(pattern)
    except ValueError:
        return False
    return True


def _newer_classes(pattern: str) -> dict[str, str]:
    """Return the pattern's Unicode classes that Go knows and RE2 does not, with their translations."""
    if r"\p" not in pattern.lower():
        return {}
    found = {}
    for escape in dict.fromkeys(regex_syntax.unicode_classes(pattern)):
        if not _compiles(escape):
            members = regex_syntax.class_members(escape)
            if _compiles(f"[{members}]"):
                found[escape] = members
    return found


class _LargePattern:
    r"""A pattern that repeats large classes, such as `\pL{1,512}`.

    Go needs one instruction for a class. RE2 matches bytes, and needs over a thousand for each repetition of `\pL`.
    So this class shrinks the alphabet. Characters beyond ASCII that match the same atoms of the pattern form a group,
    and one stand-in replaces them all in the text. Each atom then lists just its ASCII characters and its stand-ins.
    """

    def __init__(self, pattern: str) -> None:
        self._parts = list(_self_contained_parts(pattern))
        self._atoms = {text: _compile(f"{text}+") for text, is_atom in self._parts if is_atom}
        self._program = lru_cache(maxsize=8)(self._compile_for)
        try:
            # Stand-ins make the program larger, so it must fit with room to spare.
            self._compile_for((), _LARGE_PROGRAM_BYTES_MAX // 8)
        except ValueError:
            raise ValueError(f"{_TOO_LARGE}: `{pattern}`") from None

    def search(self, text: str | bytes) -> re.Match[str] | None:
        return next(self.finditer(text if isinstance(text, str) else text.decode()), None)

    def finditer(self, text: str) -> Iterator[re.Match[str] | None]:
        group_of = self._groups("".join(set(text).difference(_ASCII)))
        groups = tuple(sorted(set(group_of.values())))
        stand_ins = {ord(char): len(_ASCII) + groups.index(group) for char, group in group_of.items()}
        for match in self._program(groups).finditer(text.translate(stand_ins)):
            yield _ANYTHING.match(text, *match.span())

    def _members(self, atom: str, chars: str) -> str:
        return "".join(self._atoms[atom].findall(chars))

    def _groups(self, chars: str) -> dict[str, tuple[str, ...]]:
        """Return the atoms that each of the characters matches."""
        groups: dict[str, tuple[str, ...]] = dict.fromkeys(chars, ())
        for atom in self._atoms:
            for char in self._members(atom, chars):
                groups[char] += (atom,)
        return groups

    def _compile_for(self, groups: tuple[tuple[str, ...], ...], bytes_max: int = _LARGE_PROGRAM_BYTES_MAX) -> Any:
        classes = {}
        for atom in self._atoms:
            codes = list(map(ord, self._members(atom, _ASCII)))
            codes += [code for code, group in enumerate(groups, len(_ASCII)) if atom in group]
            members = "".join(rf"\x{{{code:x}}}" for code in codes) or r"^\s\S"
            classes[atom] = f"(?-i:[{members}])"
        return _compile("".join(classes[text] if is_atom else text for text, is_atom in self._parts), bytes_max)


def _self_contained_parts(pattern: str) -> Iterator[tuple[str, bool]]:
    """Yield the parts of a valid pattern, and whether each is an atom. An atom comes with the flags of its place."""
    flags = [""]  # There is one entry for each open group.
    for kind, text in regex_syntax.tokens(pattern):
        if kind == "atom":
            yield f"(?{flags[-1]}:{text})", True
        elif kind == "quoted":
            for char in text[2:].removesuffix(r"\E"):
                yield rf"(?{flags[-1]}:\x{{{ord(char):x}}})", True
        else:
            yield text, False
        if kind == "open" or (kind == "flags" and text.endswith(":")):
            flags.append(flags[-1])
        if kind == "flags":
            added, _, removed = text[2:-1].partition("-")
            flags[-1] = "".join(sorted(set(flags[-1] + added) - set(removed)))
        elif kind == "close":
            flags.pop()
