"""Pure: reads any number of JSON values from one text, and the items of a long list one at a time.

orjson is the fastest parser, but takes only a whole value. In indented text, the end of a value is easy to guess, and
the guess is right if orjson accepts it. Otherwise Python's own parser finds the end.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import orjson

from kubette.apimachinery import codec
from kubette.importer.reading import documents, limits
from kubette.importer.reading.documents import Count, Document, TextError
from kubette.importer.reading.raw import Dumped

WHOLE_BYTES_MAX = 1 << 20  # A longer list is read item by item.
_WINDOW_BYTES_MIN = 1 << 14
_BLANKS = re.compile(rb"[ \t\n]*")
_CUT = "the JSON is cut off"


def read(text: bytes, count: Count) -> Iterator[Document]:
    """Yield the values of a text in UTF-8. Raises TextError."""
    reader = _Reader(text, count)
    while reader.peek():
        yield reader.document()


class _Reader:
    """A position in a text."""

    def __init__(self, text: bytes, count: Count) -> None:
        self._text = text
        self._count = count
        self._at = 0

    def peek(self) -> bytes:
        """Skip blanks, and return the next character, or nothing at the end."""
        blanks = _BLANKS.match(self._text, self._at)
        assert blanks is not None
        self._at = blanks.end()
        return self._text[self._at : self._at + 1]

    def document(self) -> Document:
        value = self._guessed()
        if value is None:
            value = self._line()
        if value is not None:
            return documents.counted(documents.document_of(value), self._count)
        if self.peek() == b"[":
            return Document(documents.encoded(None), self._items())
        start = self._at
        head: dict[str, object] = {}
        items = None
        for _ in self._members(b"{", b"}"):
            if self.peek() != b'"':
                raise self._error(self._at)
            name = self._value()
            self._expect(b":")
            if name == "items" and self.peek() == b"[":
                before = self._at
                items = self._items()
                start += self._at - before
            else:
                head[name] = self._value()
            if self._at - start > limits.OBJECT_BYTES_MAX:
                raise documents.too_large(self._text, self._at)
        if items is None:
            return documents.counted(documents.document_of(head), self._count)
        return documents.joined(head, items)

    def _items(self) -> list[Dumped]:
        items = []
        for _ in self._members(b"[", b"]"):
            item = documents.encoded(self._value())
            self._count(len(item.value))
            items.append(item)
        return items

    def _members(self, opening: bytes, closing: bytes) -> Iterator[None]:
        """Stop before each member of a mapping or a list, which the caller then reads."""
        self._expect(opening)
        if self.peek() != closing:
            yield
            while self.peek() == b",":
                self._at += 1
                yield
        self._expect(closing)

    def _expect(self, character: bytes) -> None:
        if self.peek() != character:
            raise self._error(self._at)
        self._at += 1

    def _value(self) -> Any:
        self.peek()
        guessed = self._guessed()
        if guessed is not None:
            return guessed
        start = self._at
        self._at = self._end()
        try:
            return codec.decode_json(self._text[start : self._at])
        except codec.CodecError:
            raise self._error(start) from None

    def _guessed(self) -> Any:
        """Read an indented mapping, which ends at the next brace in the same column. Return None if that is wrong."""
        if not self._text.startswith(b"{\n", self._at):
            return None
        line_start = self._text.rfind(b"\n", max(self._at - 64, 0), self._at) + 1
        indentation = self._text[line_start : self._at] if line_start else b""
        if indentation.strip():
            return None
        closing = b"\n" + indentation + b"}"
        found = self._text.find(closing, self._at, self._at + WHOLE_BYTES_MAX)
        return self._parsed_until(found + len(closing)) if found >= 0 else None

    def _line(self) -> Any:
        """Read a mapping or a list that fills the rest of its line. Return None if there is none."""
        end = self._text.find(b"\n", self._at, self._at + WHOLE_BYTES_MAX)
        if end < 0 and len(self._text) - self._at <= WHOLE_BYTES_MAX:
            end = len(self._text)
        return self._parsed_until(end) if end >= 0 and self.peek() in b"{[" else None

    def _parsed_until(self, end: int) -> Any:
        try:
            value = orjson.loads(memoryview(self._text)[self._at : end])
        except orjson.JSONDecodeError:
            return None
        self._at = end
        return value

    def _end(self) -> int:
        """Return where the next value ends. In Latin-1, the offsets of characters are those of bytes."""
        size = min(_WINDOW_BYTES_MIN, limits.OBJECT_BYTES_MAX)
        while True:
            window = self._text[self._at : self._at + size].decode("latin-1")
            try:
                return self._at + json.JSONDecoder().raw_decode(window)[1]
            except json.JSONDecodeError as error:
                # A literal or an escape that is cut is reported at its beginning, a few bytes before the end.
                is_cut = error.msg.startswith("Unterminated string") or error.pos >= len(window) - 6
                if not is_cut:
                    raise self._error(self._at + error.pos) from None
            except (RecursionError, ValueError):
                raise self._error(self._at) from None
            if self._at + size >= len(self._text):
                raise TextError(_CUT)
            if size >= limits.OBJECT_BYTES_MAX:
                raise documents.too_large(self._text, self._at)
            size *= 4

    def _error(self, offset: int) -> TextError:
        if offset >= len(self._text):
            return TextError(_CUT)
        return TextError(f"line {documents.line_at(self._text, offset)}: the JSON is damaged")
