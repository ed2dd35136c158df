"""Reads and writes files of cases, and compares a server's responses with them."""

import difflib
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

# A response has its lines by the alternatives that led to them. A row without alternatives has only the key "".
Response = dict[str, list[str]]

FOLDER = Path(__file__).parents[3] / "unit" / "kube_apiserver" / "cases"
LINE_LENGTH_MAX = 120
LINE_BREAK = "↵"
_CONTINUED = " " * 8
_DIFFERS = "kubette differs: "
# The names are listed because rows also hold random text: one token in 4,096 has a signature that begins with `x-`.
_SHORT_EXTENSION = re.compile(
    r"x-(?=embedded-resource|int-or-string|list-map-keys|list-type|map-type|preserve-unknown-fields|validations)"
)
_BREAKABLE = re.compile(rf"(?<=[^ |{LINE_BREAK}]) (?=[^ ])|(?<=[^ |]\|)(?=[^ |])")


@dataclass
class Row:
    text: str
    line_number: int
    written: list[str]  # The row's lines as they are in the file, after the title and the comments above it.
    upstream: Response = field(default_factory=dict)
    difference: str = ""
    kubette: Response = field(default_factory=dict)  # It has only the alternatives to which we respond otherwise.

    @property
    def word(self) -> str:
        return self.text.partition(" ")[0]

    @property
    def has_comment(self) -> bool:
        """Whether a comment stands right above the row."""
        lines = [line for line in self.written if not line.startswith(_CONTINUED)]
        return len(lines) > 1 and lines[-2].startswith("#")

    @property
    def argument(self) -> str:
        return self.text.partition(" ")[2]


@dataclass
class CaseFile:
    path: Path
    sections: list[list[Row]]

    @property
    def rows(self) -> list[Row]:
        return [row for section in self.sections for row in section]

    def arguments_of(self, word: str) -> list[str]:
        return [row.argument for row in self.rows if row.word == word]


def names() -> list[str]:
    """Return the names of all files, such as `objects/pods`."""
    return sorted(str(path.relative_to(FOLDER).with_suffix("")) for path in FOLDER.rglob("*.txt"))


def load(name: str) -> CaseFile:
    return read(FOLDER / f"{name}.txt")


def read(path: Path) -> CaseFile:
    sections: list[list[Row]] = []
    above: list[str] = []
    for number, text, written, response in _paragraphs(path.read_text()):
        if text.startswith("== "):
            sections.append([])
        if not text or text.startswith(("== ", "#")):
            assert not response, f"{path}:{number}: a response needs a row"
            above += written
        elif text.startswith(_DIFFERS):
            sections[-1][-1].difference = text.removeprefix(_DIFFERS)
            sections[-1][-1].kubette = _parsed(response)
        else:
            sections[-1].append(Row(text, number, above + written, _parsed(response)))
            above = []
    assert not any(above), f"{path}: no row follows {above}"
    return CaseFile(path, sections)


def mismatches(file: CaseFile, responses: list[Response], *, is_upstream: bool) -> str:
    """Return the rows to which a server has not given the one response that the file demands of it."""
    found = []
    for row, response in zip(file.rows, responses, strict=True):
        wanted = row.upstream if is_upstream else row.upstream | row.kubette
        if response != wanted:
            found.append(f"{file.path.name}:{row.line_number}: {row.text}")
            found += list(difflib.unified_diff(list(_lines(wanted)), list(_lines(response)), lineterm=""))[2:]
    return "\n".join(found)


def rewrite(file: CaseFile, upstreams_responses: list[Response]) -> None:
    """Record upstream's responses.

    This never adds a known difference. It drops one if upstream's side of it has changed, because nobody has accepted
    the new difference. Our server then fails the case.
    """
    lines = []
    for row, response in zip(file.rows, upstreams_responses, strict=True):
        lines += row.written + _wrapped_lines(response)
        kept = {label: ours for label, ours in row.kubette.items() if response.get(label) == row.upstream.get(label)}
        if kept:
            lines += [_DIFFERS + row.difference, *_wrapped_lines(kept)]
    file.path.write_text("\n".join(lines) + "\n")


def one_line(text: str) -> str:
    return text.rstrip(" ").replace("\n", LINE_BREAK)


def expanded(text: str) -> str:
    """Write out the repetitions: `<3*a>` stands for `aaa`, and `<3 of a#>` for `a1, a2, a3`."""

    def items(found: re.Match[str]) -> str:
        return ", ".join(found[2].replace("#", str(number + 1)) for number in range(int(found[1])))

    text = re.sub(r"<(\d+)\*([^<>]+)>", lambda found: int(found[1]) * found[2], text)
    return re.sub(r"<(\d+) of ([^<>]+)>", items, text)


def value_of(text: str) -> Any:
    """Read the YAML of a row. `x-` stands for `x-kubernetes-` in the name of a schema's extension."""
    return yaml.load(_SHORT_EXTENSION.sub("x-kubernetes-", expanded(text)) or "{}", yaml.CSafeLoader)


def wrapped(line: str) -> list[str]:
    """Break a line after each `↵`, and wherever it is too long and has a place to break."""
    lines: list[str] = []
    for piece in re.split(f"(?<={LINE_BREAK})(?=.)", line):
        rest = _CONTINUED + piece if lines else piece
        while len(rest) > LINE_LENGTH_MAX and (places := list(_BREAKABLE.finditer(rest))):
            fitting = [place for place in places if place.start() <= LINE_LENGTH_MAX]
            place = fitting[-1] if fitting else places[0]
            lines.append(rest[: place.start()])
            rest = _CONTINUED + rest[place.end() :]
        lines.append(rest)
    return lines


def _paragraphs(text: str) -> Iterator[tuple[int, str, list[str], list[str]]]:
    """Yield each line that is not indented: its number, its whole text, its lines as written, and its response."""
    number = 1
    for paragraph in re.finditer(r"(.*(?:\n {8}.*)*)\n((?: .*\n)*)", text.removesuffix("\n") + "\n"):
        head, response = paragraph.groups()
        yield number, _joined(head), head.split("\n"), _joined(response).split("\n")[:-1]
        number += paragraph[0].count("\n")


def _joined(text: str) -> str:
    for end in ("|", LINE_BREAK):
        text = text.replace(f"{end}\n{_CONTINUED}", end)
    return text.replace(f"\n{_CONTINUED}", " ")


def _parsed(lines: list[str]) -> Response:
    if not any(line.startswith("    ") for line in lines):
        return {"": [line[2:] for line in lines]} if lines else {}
    response: Response = {}
    labels: list[str] = []
    for line in lines:
        if line.startswith("    "):
            for label in labels:
                response.setdefault(label, []).append(line[4:])
        else:
            labels = line.removeprefix("  for ").split(" | ")
    return response


def _lines(response: Response) -> Iterator[str]:
    labels_by_lines: dict[tuple[str, ...], list[str]] = {}
    for label, lines in response.items():
        labels_by_lines.setdefault(tuple(lines), []).append(label)
    for same_lines, labels in labels_by_lines.items():
        if labels == [""]:
            yield from (f"  {line}" for line in same_lines)
        else:
            yield f"  for {' | '.join(labels)}"
            yield from (f"    {line}" for line in same_lines)


def _wrapped_lines(response: Response) -> list[str]:
    return [piece for line in _lines(response) for piece in wrapped(line)]
