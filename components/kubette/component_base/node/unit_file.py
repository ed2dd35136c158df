"""Pure: the syntax of unit files (systemd.syntax(7), systemd.unit(5), the command lines of systemd.service(5)).

A unit is read from one fragment and any number of drop-ins; assignments simply follow one another. `UnitFile` keeps
them in order and answers two questions: the `value` of a setting that is given once (the last assignment wins) and the
`values` of a list (assignments append, an empty one resets). init interprets the keys, and chooses the files
(`init/unit_files/`).
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from syslog import LOG_ERR, LOG_WARNING
from typing import NamedTuple

WHITESPACE = " \t\n\r"
INVALID_BYTE = re.compile(r"[\udc80-\udcff]")  # `surrogateescape` decodes invalid bytes to these characters.
NAME_PATTERN = re.compile(
    r"[A-Za-z0-9:_.\\@-]{1,250}\.(service|target|scope|slice|socket|timer|mount|path|device|swap|automount)"
)
_ESCAPES = {
    "a": "\a",
    "b": "\b",
    "f": "\f",
    "n": "\n",
    "r": "\r",
    "t": "\t",
    "v": "\v",
    "\\": "\\",
    '"': '"',
    "'": "'",
    "s": " ",
}


class UnitFileError(ValueError):
    """A value cannot be read; the text is the part after `Failed to parse …: `."""

    def __init__(self, *args: object, warnings: Iterable[str] = ()) -> None:
        super().__init__(*args)
        self.warnings = tuple(warnings)


class Remark(str):
    """A message for the journal about one line of a file. It keeps its place, so that remarks can be sorted."""

    path = ""
    line = 0
    priority = LOG_WARNING

    @classmethod
    def at(cls, path: str, line: int, text: str, priority: int = LOG_WARNING) -> "Remark":
        remark = cls(f"{path}:{line}: {text}" if path else text)
        remark.path = path
        remark.line = line
        remark.priority = priority
        return remark


@dataclass(frozen=True, slots=True)
class Assignment:
    """Holds one `Key=value` with its section and its place."""

    section: str
    key: str
    value: str
    path: str = ""
    line: int = 0


@dataclass(slots=True)
class UnitFile:
    """Holds the assignments of a unit's fragment and then its drop-ins, and the warnings about their text."""

    assignments: list[Assignment] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    sections: list[tuple[str, int, str]] = field(default_factory=list)  # path, line, name
    syntax_error: str = ""  # If the file could not be read to its end, this is the text of systemd's errno.

    def values(self, section: str, key: str) -> list[str]:
        """Return the assignments of a list setting since the last empty one, which resets it."""
        found: list[str] = []
        for entry in self.assignments:
            if entry.section == section and entry.key == key:
                found = [*found, entry.value] if entry.value else []
        return found

    def value(self, section: str, key: str, default: str = "") -> str:
        """Return the last assignment of a single setting. An empty assignment restores the default."""
        result = default
        for entry in self.assignments:
            if entry.section == section and entry.key == key:
                result = entry.value or default
        return result

    def words(self, section: str, key: str) -> list[str]:
        """Return the distinct words of a setting such as `After=`, in the order of their first mention."""
        return list(dict.fromkeys(word for value in self.values(section, key) for word in split_words(value)))

    def extend(self, other: "UnitFile") -> None:
        """Append a drop-in."""
        self.assignments.extend(other.assignments)
        self.warnings.extend(other.warnings)
        self.sections.extend(other.sections)


def _logical_lines(text: str) -> Iterable[tuple[int, str]]:
    """Yield the lines with their continuations joined, each with the number of its last part. Comments are skipped."""
    pending = ""
    number = 0
    for number, raw in enumerate(text.split("\n"), 1):
        if raw.lstrip(WHITESPACE)[:1] in ("#", ";"):
            continue
        line = raw.removesuffix("\r")  # As in systemd, a backslash that a space follows does not continue the line.
        backslashes = len(line) - len(line.rstrip("\\"))
        if backslashes % 2:  # In a pair, the first one escapes the second.
            pending += line[:-1] + " "
            continue
        yield number, (pending + raw).strip(WHITESPACE)
        pending = ""
    if pending:
        yield number, pending.strip(WHITESPACE)


def parse(text: str, path: str = "") -> UnitFile:
    """Parse one file. As in systemd, most bad lines become warnings, but a bad header or encoding ends the file."""
    unit = UnitFile()
    section = ""
    for number, line in _logical_lines(text):
        if not line:
            continue
        if INVALID_BYTE.search(line):
            shown = INVALID_BYTE.sub("\ufffd", line)
            unit.warnings.append(Remark.at(path, number, f"String is not UTF-8 clean, ignoring assignment: {shown}"))
            unit.syntax_error = "Invalid argument"
            break
        if line.startswith("[") and not line.endswith("]"):
            unit.warnings.append(Remark.at(path, number, f"Invalid section header '{line}'", LOG_ERR))
            unit.syntax_error = "Bad message"
            break
        key, separator, value = line.partition("=")
        if line.startswith("["):
            section = line[1:-1]
            unit.sections.append((path, number, section))
        elif not section:
            unit.warnings.append(Remark.at(path, number, "Assignment outside of section. Ignoring."))
        elif not separator:
            unit.warnings.append(Remark.at(path, number, "Missing '=', ignoring line."))
        else:
            unit.assignments.append(Assignment(section, key.strip(WHITESPACE), value.strip(WHITESPACE), path, number))
    return unit


def _byte(number: int) -> str:
    return bytes([number]).decode(errors="surrogateescape")


def _joined_bytes(text: str) -> str:
    """Turn the single bytes in a text into the characters of UTF-8 that they spell."""
    return re.sub(f"{INVALID_BYTE.pattern}+", lambda run: _decoded_again(run[0]), text)


def _decoded_again(text: str) -> str:
    return text.encode(errors="surrogateescape").decode(errors="surrogateescape")


def _unescape(text: str, at: int) -> tuple[str, int]:
    """Return the character written by the backslash sequence at `at` (just behind the backslash), and where it ends."""
    letter = text[at : at + 1]
    if letter in _ESCAPES and letter:
        return _ESCAPES[letter], at + 1
    for pattern, base in (
        (r"x([0-9a-fA-F]{2})", 16),
        (r"([0-3][0-7]{2})", 8),
        (r"u([0-9a-fA-F]{4})", 16),
        (r"U([0-9a-fA-F]{8})", 16),
    ):
        match = re.compile(pattern).match(text, at)
        if match and int(match[1], base) <= 0x10FFFF:
            number = int(match[1], base)
            return chr(number) if letter in "uU" else _byte(number), match.end()
    # An unknown escape is kept as it stands (EXTRACT_CUNESCAPE_RELAX): "\." in a pattern stays "\.".
    return "\\" + letter, at + 1


class Word(NamedTuple):
    text: str
    written: str
    has_unknown_escape: bool


def split_words(text: str) -> list[str]:
    """Split at white space; '…' and "…" quote, backslash sequences are C's. Raises UnitFileError for an open quote."""
    return [word.text for word in scan_words(text)]


def scan_words(text: str) -> Iterator[Word]:
    """Yield the words one by one, so that those before an open quote count. Raises UnitFileError at that quote."""
    at = 0
    while at < len(text):
        if text[at] in WHITESPACE:
            at += 1
            continue
        word = _word_at(text, at)
        at += len(word.written)
        yield word


def _word_at(text: str, start: int) -> Word:
    word = ""
    quote = ""
    has_unknown_escape = False
    at = start
    while at < len(text) and (quote or text[at] not in WHITESPACE):
        letter = text[at]
        at += 1
        if letter == "\\":
            piece, end = _unescape(text, at)
            has_unknown_escape |= piece == text[at - 1 : end]
            word += piece
            at = end
        elif letter == quote:
            quote = ""
        elif not quote and letter in "'\"":
            quote = letter
        else:
            word += letter
    if quote:
        raise UnitFileError("Unbalanced quoting")
    return Word(_joined_bytes(word), text[start:at], has_unknown_escape)


@dataclass(frozen=True, slots=True)
class ExecCommand:
    """One command of an Exec line, variables not yet expanded."""

    argv: tuple[str, ...]
    path: str
    ignore_failure: bool = False  # "-"
    expand_environment: bool = True  # switched off by ":"
    full_privileges: bool = False  # "+", "!" or "!!": User= and Group= do not apply


def parse_exec(line: str) -> list[ExecCommand]:
    """Return the commands of an Exec line (`;` as a word of its own separates them). Raises UnitFileError."""
    groups: list[list[str]] = [[]]
    for word in scan_words(line):
        if word.written == ";":
            groups.append([])
        else:
            groups[-1].append(";" if word.written == "\\;" else word.text)
    commands = []
    for words in filter(None, groups):
        first = words[0]
        prefix = first[: len(first) - len(first.lstrip("@-+!:"))]
        program = first[len(prefix) :]
        rest = words[1:]
        argv0 = program
        if "@" in prefix:
            if not rest:
                raise UnitFileError("No argv[0] behind '@'")
            argv0 = rest[0]
            rest = rest[1:]
        if not program:
            raise UnitFileError("Empty path in command line")
        commands.append(
            ExecCommand(
                (argv0, *rest),
                program,
                ignore_failure="-" in prefix,
                expand_environment=":" not in prefix,
                full_privileges="+" in prefix or "!" in prefix,
            )
        )
    return commands


_VARIABLE = re.compile(r"\$\$|\$\{([A-Za-z_][A-Za-z0-9_]*)\}|\$([A-Za-z_][A-Za-z0-9_]*)")


def expand_environment(words: Iterable[str], environment: Mapping[str, str]) -> list[str]:
    """Expand `${A}` anywhere, and `$$` to a dollar sign. A whole word `$A` becomes the words of its value."""

    def substitute(match: re.Match[str]) -> str:
        if match[0] == "$$":
            return "$"
        name = match[1]
        # "$A" inside a longer word is left alone, as systemd does.
        return environment.get(name, "") if name else match[0]

    expanded: list[str] = []
    for word in words:
        # All the rest of such a word is the name, so `$HOME/bin` becomes nothing.
        if word.startswith("$") and word[1:2] not in ("{", "$"):
            expanded.extend(_split_relaxed(environment.get(word[1:], "")))
        else:
            expanded.append(_VARIABLE.sub(substitute, word))
    return expanded


def _split_relaxed(text: str) -> list[str]:
    """Split a variable's value into words. An unclosed quote is treated as text."""
    try:
        return split_words(text)
    except UnitFileError:
        return text.split()


def expand_specifiers(text: str, specifiers: Mapping[str, str]) -> str:
    """Replace `%x`; an unknown specifier stays as written."""
    return re.sub(r"%(.)", lambda match: "%" if match[1] == "%" else specifiers.get(match[1], match[0]), text)


def has_unknown_specifier(text: str) -> bool:
    """Return whether systemd would refuse a `%` in the text, as in `date +%F` or a URL's `%40`."""
    return any(letter in "DFKOQXZekxz0123456789" for letter in re.findall(r"%(.)", text))


def name_specifiers(unit: str) -> dict[str, str]:
    """Return the specifiers that follow from the unit's name alone."""
    without_suffix = unit.rpartition(".")[0]
    prefix, at, instance = without_suffix.partition("@")
    last = prefix.rpartition("-")[2]
    return {
        "n": unit,
        "N": without_suffix,
        "p": prefix,
        "P": unescape_name(prefix),
        "i": instance if at else "",
        "I": unescape_name(instance) if at else "",
        "j": last,
        "J": unescape_name(last),
        "f": "/" + unescape_name(instance if at else prefix).lstrip("/"),
    }


def unescape_name(text: str) -> str:
    r"""Unescape a name as `systemd-escape --unescape` does: `-` is a slash, and `\xNN` is a byte."""
    text = re.sub(r"-|\\x([0-9a-fA-F]{2})", lambda match: _byte(int(match[1], 16)) if match[1] else "/", text)
    return _joined_bytes(text).partition("\0")[0]


def template_of(unit: str) -> str:
    """Return `foo@.service` for `foo@bar.service`, or an empty string if the name is not an instance."""
    stem, _, suffix = unit.rpartition(".")
    prefix, at, instance = stem.partition("@")
    return f"{prefix}@.{suffix}" if at and instance else ""


TIME_UNITS_S = {
    "us": 1e-6, "usec": 1e-6, "µs": 1e-6,
    "ms": 1e-3, "msec": 1e-3,
    "": 1.0, "s": 1.0, "sec": 1.0, "second": 1.0, "seconds": 1.0,
    "m": 60.0, "min": 60.0, "minute": 60.0, "minutes": 60.0,
    "h": 3600.0, "hr": 3600.0, "hour": 3600.0, "hours": 3600.0,
    "d": 86400.0, "day": 86400.0, "days": 86400.0,
    "w": 604800.0, "week": 604800.0, "weeks": 604800.0,
}  # fmt: skip
INFINITY = float("inf")


def parse_time_span(text: str) -> float:
    """Parse a systemd.time(7) span, such as `1min 30s`, `500ms` or `infinity`, into seconds. Raises UnitFileError."""
    body = text.strip()
    if body == "infinity":
        return INFINITY
    if not re.fullmatch(r"(?>\s*\d+(\.\d*)?\s*[a-zµ]*)+", body):
        raise UnitFileError(f"invalid time span: {text}")
    total = 0.0
    for number, unit in re.findall(r"(\d+(?:\.\d*)?)\s*([a-zµ]*)", body):
        if unit not in TIME_UNITS_S:
            raise UnitFileError(f"invalid time span: {text}")
        total += float(number) * TIME_UNITS_S[unit]
    return total


def parse_boolean(text: str) -> bool:
    """Parse a boolean in any of systemd's spellings. Raises UnitFileError."""
    lowered = text.strip().lower()
    if lowered in ("1", "yes", "y", "true", "t", "on"):
        return True
    if lowered in ("0", "no", "n", "false", "f", "off"):
        return False
    raise UnitFileError(f"invalid boolean: {text}")


# Quotes count only at the beginning of a value, where they may span lines. An open one takes the rest of the file.
_QUOTED = r"""[ \t]*+(?:'(?P<single>[^']*+)'?|"(?P<double>(?:[^"\\]|\\.)*+)"?)"""
_ENVIRONMENT_LINE = re.compile(
    rf"[#;](?:[^\\\n]|\\.)*+|(?P<name>\S[^=\n]*+)(?:=(?P<quoted>(?:{_QUOTED})*)(?P<rest>(?:[^\\\n]|\\.)*+))?", re.DOTALL
)
VARIABLE_NAME = re.compile("[A-Za-z_][A-Za-z0-9_]*")


def parse_environment_file(text: str) -> dict[str, str]:
    """Parse `A=b` lines with quotes, comments and continuations. Other lines are ignored."""
    return {name: value for name, value in environment_assignments(text) if VARIABLE_NAME.fullmatch(name)}


def environment_assignments(text: str) -> Iterator[tuple[str, str]]:
    """Yield the names and values of an environment file, also those with an invalid name such as `export A`."""
    for line in _ENVIRONMENT_LINE.finditer(text):
        if line["rest"] is None:
            continue
        value = ""
        for single, double in re.findall(_QUOTED, line["quoted"], re.DOTALL):
            value += single + re.sub(r'\\(?:\n|(["\\`$]))', r"\1", double)
        value += re.sub(r"\\(?:\n|(.))", r"\1", line["rest"].strip(" \t"))
        yield line["name"].rstrip(), value
