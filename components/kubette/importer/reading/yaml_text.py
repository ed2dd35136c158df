"""Reads the documents of a YAML text, and the items of a long list one at a time, on several processes.

The text is cut into pieces at `---` and at the dashes of the list under `items`. Neither can be part of a scalar: a
scalar's further lines are indented more deeply than the entry that it belongs to.
"""

import functools
import itertools
import re
from collections.abc import Iterator
from typing import NamedTuple

import orjson

from kubette.importer.reading import documents, limits, workers
from kubette.importer.reading.documents import Count, Document, TextError
from kubette.importer.reading.raw import Dumped
from kubette.stdx import go_yaml

WHOLE_BYTES_MAX = 1 << 18  # A longer list is read item by item. Its items then cannot share anchors.
_FIRST_KEY = re.compile(rb"(apiVersion|kind): ")
_LANDMARK = re.compile(rb"\n(?:---(?=[ \t\n]|\Z)|(apiVersion|kind): )")
_ITEMS = re.compile(rb"^items: *\n(?: *(?:#.*)?\n)*+( *)-[ \n]", re.MULTILINE)
_DIRECTIVES = re.compile(rb"(?:[ \t]*(?:#.*)?\n)*+(?:%.*\n)+---")
# Other messages of the parser may quote a value.
_HARMLESS = re.compile(
    r"did not find|could not find|found (a tab|character|unexpected)|mapping |control char|invalid UTF"
)


class _Piece(NamedTuple):
    """A part of the text that can be parsed alone."""

    start: int
    end: int
    items_start: int = 0  # A list's head is the part around its items, which are the pieces before it.
    items_end: int = 0
    is_item: bool = False


def read(text: bytes, count: Count) -> Iterator[Document]:
    """Yield the documents of a text in UTF-8 that are not empty. Raises TextError."""
    pieces = list(itertools.islice(_pieces(text), limits.OBJECTS_MAX + 1))
    if len(pieces) > limits.OBJECTS_MAX:
        raise TextError(f"it has more than the limit of {limits.OBJECTS_MAX:,} objects")
    items: list[Dumped] = []
    for piece, found in zip(pieces, workers.mapped(functools.partial(_parse, text), pieces), strict=True):
        for document in found:
            documents.counted(document, count)
            if piece.is_item:
                items += document.items or ()
            elif piece.items_end:
                yield documents.joined(orjson.loads(document.head.value), items)
                items = []
            else:
                yield document


def _pieces(text: bytes) -> Iterator[_Piece]:
    start = 0
    for end in _document_ends(text):
        yield from _pieces_of_document(text, start, end)
        start = end


def _document_ends(text: bytes) -> Iterator[int]:
    """Yield where each document ends.

    Files that were joined by `cat` or `>>` have no `---` between them. YAML would keep only the last one's keys, so a
    repeated `apiVersion` or `kind` begins a new document here.
    """
    keys: list[bytes] = []
    directives = _DIRECTIVES.match(text)  # `%YAML 1.2` belongs to the document after it.
    if first := _FIRST_KEY.match(text):
        keys.append(first[1])
    for found in _LANDMARK.finditer(text, directives.end() if directives else 0):
        key = found[1]
        if key in keys[1:]:
            raise TextError(f"line {documents.line_at(text, found.end())}: two objects need a line `---` between them")
        if key is None or key in keys:
            yield found.start() + 1
            keys = []
        if key is not None:
            keys.append(key)
    yield len(text)


def _pieces_of_document(text: bytes, start: int, end: int) -> Iterator[_Piece]:
    found = _ITEMS.search(text, start, end) if end - start > WHOLE_BYTES_MAX else None
    if found is None or (end - start <= limits.OBJECT_BYTES_MAX and _has_aliases(text[start:end])):
        yield _Piece(start, end)
        return
    # An item ends at the next line that is indented no further than its dash.
    boundaries = re.compile(rb"\n(?= {0,%d}[^ \n#])" % len(found[1]))
    dash = re.compile(found[1] + rb"-(?:[ \n]|\Z)")
    at = found.start(1)
    while dash.match(text, at, end):
        boundary = boundaries.search(text, at, end)
        item_end = boundary.end() if boundary else end
        yield _Piece(at, item_end, is_item=True)
        at = item_end
    yield _Piece(start, end, found.start(1), at)


def _has_aliases(text: bytes) -> bool:
    """Guess whether a document refers to one of its anchors. A wrong yes only costs time."""
    anchors = set(re.findall(rb"[:-] &([\w-]+)\s", text)) if b" &" in text else set()
    return bool(anchors) and not anchors.isdisjoint(re.findall(rb"\*([\w-]+)", text))


def _parse(text: bytes, piece: _Piece) -> list[Document]:
    if piece.end - piece.start - (piece.items_end - piece.items_start) > limits.OBJECT_BYTES_MAX:
        raise documents.too_large(text, piece.start)
    if piece.items_end:
        own = text[piece.start : piece.items_start] + text[piece.items_end : piece.end]
    else:
        own = text[piece.start : piece.end]
    try:
        values = go_yaml.load_generated(own)
    except go_yaml.YamlError as error:
        raise _error(str(error), text, piece) from None
    found = [documents.document_of(value) for value in values]
    # go_yaml limits each document, but a short file may have many.
    size_max = max(len(own) * limits.EXPANSION_FACTOR_MAX, limits.EXPANSION_BYTES_FREE)
    if sum(document.size for document in found) > size_max:
        raise _error("document contains excessive aliasing", text, piece)
    return found


def _error(message: str, text: bytes, piece: _Piece) -> TextError:
    """Word a parser's error with the line in the whole text."""
    found = re.fullmatch(r"(?s)(?:yaml: )?(?:line (\d+): )?(.*)", message)
    assert found is not None
    line = documents.line_at(text, piece.start) + int(found[1] or 1) - 1
    if piece.items_end and line >= documents.line_at(text, piece.items_start):
        line += text.count(b"\n", piece.items_start, piece.items_end)
    if found[2].startswith(("document contains", "exceeded max", "the input")):
        return TextError(f"line {line}: the YAML is beyond a limit: {found[2]}")
    problem = f": {found[2]}" if _HARMLESS.match(found[2]) else ""
    return TextError(f"line {line}: the YAML is cut off or damaged{problem}")
