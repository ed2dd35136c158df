"""Pure: what the readers of JSON and of YAML have in common."""

from collections.abc import Callable
from dataclasses import dataclass, field

import orjson

from kubette.importer.reading import limits, raw
from kubette.importer.reading.raw import Dumped

Count = Callable[[int], None]  # It is told the size of each object, and raises InputError at a limit.


class TextError(ValueError):
    """The text cannot be parsed. The message names the place, and never quotes the text, which may be secret."""


@dataclass(frozen=True, slots=True)
class Document:
    """One value at the top of a file. The items of a list are kept apart, and are not in `head`."""

    head: Dumped
    items: list[Dumped] | None = field(default=None, repr=False)

    @property
    def size(self) -> int:
        return len(self.head.value) + sum(len(item.value) for item in self.items or ())


def is_list(value: object) -> bool:
    """Return whether a value is a list of objects, or was one before it was cut. A custom resource may have `items`."""
    if not isinstance(value, dict) or "items" not in value:
        return False
    metadata = value.get("metadata")
    has_name = isinstance(metadata, dict) and "name" in metadata
    return not has_name and isinstance(value["items"], list | None)


def encoded(value: object) -> Dumped:
    """Encode an object. Raises TextError."""
    try:
        return raw.dumped(value)
    except orjson.JSONEncodeError:
        raise TextError("an object is nested too deeply, or has a character that is not in Unicode") from None


def document_of(value: object) -> Document:
    """Encode a value that was parsed whole. Raises TextError."""
    if isinstance(value, list):
        return Document(encoded(None), [encoded(item) for item in value])
    if isinstance(value, dict) and is_list(value):
        items = value.pop("items") or ()
        return Document(encoded(value), [encoded(item) for item in items])
    return Document(encoded(value))


def joined(head: dict[str, object], items: list[Dumped]) -> Document:
    """Return the document of a mapping whose items were parsed one by one."""
    if is_list({**head, "items": []}):
        head.pop("items", None)
        return Document(encoded(head), items)
    return Document(encoded({**head, "items": [orjson.Fragment(item.value) for item in items]}))


def counted(document: Document, count: Count) -> Document:
    for one in [document.head] if document.items is None else document.items:
        count(len(one.value))
    return document


def line_at(text: bytes, offset: int) -> int:
    return text.count(b"\n", 0, offset) + 1


def too_large(text: bytes, offset: int) -> TextError:
    limit = limits.shown(limits.OBJECT_BYTES_MAX)
    return TextError(f"line {line_at(text, offset)}: an object is larger than the limit of {limit}")
