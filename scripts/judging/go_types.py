"""The types of a Go program, read from what its linker left for reflection (64-bit little-endian ELF; `internal/abi` of
Go 1.21 to 1.27).
"""

import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

BOOL, MAP, POINTER, SLICE, STRING, STRUCT = 1, 21, 22, 23, 24, 25
_HEAD = 48  # the size of the header that all type descriptors share
_TYPES_IN_MODULE = 37 * 8
# The header of a pointer's descriptor: two sizes, a hash and flags, two alignments, and the kind.
_POINTER_HEAD = re.compile(rb"(?s)(\x08\0{7}){2}.{5}\x08\x08\x16")
_NO_BITS = 8  # a section that takes no space in the file


class Program:
    def __init__(self, path: Path) -> None:
        self._data = data = path.read_bytes()
        if not data.startswith(b"\x7fELF\x02\x01"):
            raise ValueError(f"{path} is no 64-bit little-endian ELF program")
        table, size, count, names = struct.unpack_from("<Q10xHHH", data, 40)
        headers = [struct.unpack_from("<II8xQQQ", data, table + index * size) for index in range(count)]
        self._sections = [header[2:] for header in headers if header[2] and header[1] != _NO_BITS]
        texts = data[headers[names][3] :][: headers[names][4]]
        named = {texts[header[0] :].partition(b"\0")[0].rpartition(b".")[2]: header[2:] for header in headers}
        self.base = self._base(named, path)
        if b"typelink" in named:
            _, offset, length = named[b"typelink"]
            self._links = struct.unpack_from(f"<{length // 4}i", data, offset)
        else:
            # From Go 1.27 on, the descriptors that had links come first, and the word after the base is their length.
            length = self.number(named[b"module"][0] + _TYPES_IN_MODULE + 8)
            descriptors = data[self._offset(self.base) :][:length]
            self._links = tuple(found.start() for found in _POINTER_HEAD.finditer(descriptors))

    def _base(self, named: dict[bytes, tuple[int, ...]], path: Path) -> int:
        """Return the address from which all offsets count. It is a field of the runtime's `moduledata`."""
        if b"module" in named:
            return self.number(named[b"module"][0] + _TYPES_IN_MODULE)
        if b"typelink" not in named:
            raise ValueError(f"{path} has no table of Go's types")
        # Before Go 1.26 it has no section, but the field lies seven words before the slice of links.
        address, _, length = named[b"typelink"]
        links = self._data.index(struct.pack("<QQQ", address, length // 4, length // 4))
        return struct.unpack_from("<Q", self._data, links - 56)[0]

    def _offset(self, address: int) -> int:
        return next(
            offset + address - begin for begin, offset, length in self._sections if begin <= address < begin + length
        )

    def number(self, address: int, form: str = "<Q") -> int:
        return struct.unpack_from(form, self._data, self._offset(address))[0]

    def name(self, address: int) -> tuple[str, str, bool]:
        """A name, its tag, and whether the field is embedded."""
        at = self._offset(address)
        name, after = self._text(at + 1)
        return name, self._text(after)[0] if self._data[at] & 2 else "", bool(self._data[at] & 8)

    def _text(self, at: int) -> tuple[str, int]:
        length, at = self._data[at], at + 1
        if length & 0x80:
            length, at = length & 0x7F | self._data[at] << 7, at + 1
        return self._data[at : at + length].decode(), at + length

    def structs(self) -> Iterator["Type"]:
        for link in self._links:
            found = Type(self, self.base + link)
            if found.kind == POINTER and found.element.kind == STRUCT and found.element.package:
                yield found.element


class Field(NamedTuple):
    name: str
    type: "Type"
    json: str  # empty if its fields are inlined into its owner
    omits_empty: bool
    omits_zero: bool


@dataclass(frozen=True)
class Type:
    program: Program
    address: int

    def _at(self, offset: int, form: str = "<Q") -> int:
        return self.program.number(self.address + offset, form)

    def __str__(self) -> str:
        text = self.program.name(self.program.base + self._at(40, "<i"))[0]
        return text[1:] if self._at(20, "B") & 2 else text

    @property
    def name(self) -> str:
        return str(self).rpartition(".")[2]

    @property
    def kind(self) -> int:
        return self._at(23, "B") & 31

    @property
    def element(self) -> "Type":
        return Type(self.program, self._at(_HEAD + 8 * (self.kind == MAP)))

    @property
    def innermost(self) -> "Type":
        return self.element.innermost if self.kind in (MAP, POINTER, SLICE) else self

    @property
    def package(self) -> str:
        """Return a struct's package, or an empty string if the struct has no name."""
        return self.program.name(self.program.base + self._at(_HEAD + 32, "<i"))[0] if self._at(20, "B") & 4 else ""

    def fields(self) -> Iterator[Field]:
        for index in range(self._at(_HEAD + 16)):
            at = self._at(_HEAD + 8) + 24 * index
            name, tag, is_embedded = self.program.name(self.program.number(at))
            json, *options = found[1].split(",") if (found := re.search(r'json:"([^"]*)"', tag)) else [""]
            json = json or ("" if is_embedded else name)
            yield Field(
                name,
                Type(self.program, self.program.number(at + 8)),
                json,
                "omitempty" in options,
                "omitzero" in options,
            )
