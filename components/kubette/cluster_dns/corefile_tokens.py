"""Pure: the lines of a Corefile, as words. Imports and environment variables are resolved here."""

import contextlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

_IMPORT_DEPTH_MAX = 20
_LINES_MAX = 100_000  # A few snippets that import each other twice would otherwise fill the memory.
_TOKEN = re.compile(r'(?P<newline>\n)|#[^\n]*|"(?P<quoted>(?:\\.|[^"\\])*)"?|(?P<bare>[^\s#]+)', re.S)
_VARIABLE = re.compile(r"\{\$([^}]+)\}|\{%([^%]+)%\}")


class CorefileError(Exception):
    """The text is not a Corefile this server can run."""


class Line(list[str]):
    """The words of one line. A brace that opens or closes a block is a line of its own."""

    def __init__(self, words: Iterable[str], place: str) -> None:
        super().__init__(words)
        self.place = place

    def error(self, message: str) -> CorefileError:
        return error_at(self.place, message)


@dataclass(frozen=True, slots=True)
class File:
    path: str
    text: str


# Returns the files that a pattern names. Raises ValueError.
Importer = Callable[[str], Sequence[File]]


def error_at(place: str, message: str) -> CorefileError:
    return CorefileError(f"{place} - Error during parsing: {message}")


@contextlib.contextmanager
def reading(place: str) -> Iterator[None]:
    """Add the current file and line to a ValueError."""
    try:
        yield
    except ValueError as error:
        raise error_at(place, str(error)) from error


def wrong_count(words: Sequence[str]) -> ValueError:
    return ValueError(f"Wrong argument count or unexpected line ending after '{words[-1]}'")


def expanded(file: File, environment: Mapping[str, str], importer: Importer) -> list[Line]:
    """Return the lines of a file, with each `import` replaced by its snippet or its files. Raises CorefileError."""
    expansion = _Expansion(environment, importer)
    expansion.add(_lines(file, environment), depth=0)
    return expansion.lines


def block_of(opener: Line, rest: Iterator[Line]) -> list[Line]:
    """Take the lines up to the brace that closes `opener`."""
    inside: list[Line] = []
    nesting = 1
    for line in rest:
        nesting += (line == ["{"]) - (line == ["}"])
        if nesting == 0:
            return inside
        inside.append(line)
    raise opener.error("Unexpected EOF: the block that opens here has no '}'")


class _Expansion:
    def __init__(self, environment: Mapping[str, str], importer: Importer) -> None:
        self.lines: list[Line] = []
        self._environment = environment
        self._importer = importer
        self._snippets: dict[str, list[Line]] = {}
        self._count = 0

    def add(self, lines: Iterable[Line], depth: int) -> None:
        rest = iter(lines)
        for line in rest:
            self._count += 1
            if line[0] == "import":
                self._import(line, depth + 1)
            elif len(line) == 1 and line[0].startswith("(") and line[0].endswith(")"):
                self._define(line, rest)
            else:
                self.lines.append(line)

    def _define(self, line: Line, rest: Iterator[Line]) -> None:
        name = line[0][1:-1]
        if name in self._snippets:
            raise line.error(f"redeclaration of previously declared snippet {name}")
        if next(rest, None) != ["{"]:
            raise line.error(f"expecting '{{' after '{line[0]}'")
        self._snippets[name] = block_of(line, rest)

    def _import(self, line: Line, depth: int) -> None:
        if len(line) != 2:
            raise line.error("Import takes only one argument (glob pattern or file)")
        if depth > _IMPORT_DEPTH_MAX or self._count > _LINES_MAX:
            raise line.error(f"maximum import depth ({_IMPORT_DEPTH_MAX}) exceeded")
        if line[1] in self._snippets:
            self.add(self._snippets[line[1]], depth)
            return
        with reading(line.place):
            files = self._importer(line[1])
        for file in files:
            self.add(_lines(file, self._environment), depth)


def _lines(file: File, environment: Mapping[str, str]) -> list[Line]:
    lines = []
    current: Line | None = None
    number = 1
    for token in _TOKEN.finditer(file.text):
        place = f"{file.path}:{number}"
        number += token[0].count("\n")
        if token["newline"]:
            current = None
        elif token["bare"] in ("{", "}"):
            lines.append(Line([token["bare"]], place))
            current = None
        elif token.lastgroup:
            if current is None:
                current = Line([], place)
                lines.append(current)
            word = token["bare"] or token["quoted"].replace('\\"', '"')
            current.append(_VARIABLE.sub(lambda found: environment.get(found[1] or found[2], ""), word))
    return lines
