"""Yields the files of an input, which may be a pipe, a directory, an archive, or any of them compressed.

Everything is unpacked in memory. Links, devices and pipes within a directory or an archive are never opened.
"""

import contextlib
import io
import itertools
import json
import os
import re
import stat
import zlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import IO, Any

from kubette.importer.reading import limits, microk8s
from kubette.importer.reading.errors import InputError, LimitError, too_large, unreadable
from kubette.stdx import system_errors

STANDARD_INPUT = "-"
SQLITE_COMPANIONS = ("-wal", "-shm")  # the suffixes of a database's write-ahead log, and of the log's index
_CHUNK_BYTES = 1 << 20
_ZSTD_CHUNK_BYTES = 2048  # zstandard cannot limit its output, and this much may unpack to 64 MiB.
_TAR_BLOCK_BYTES = 512
_BBOLT_MAGIC = b"\xed\xda\x0c\xed"
_FIRST_META_OFFSET = 16
_SECOND_META_OFFSET = 4096 + 16  # It shows a database whose first page is damaged.
_CONTROL = re.compile(r"[\x00-\x06\x0e-\x1a\x1c-\x1f]")
_MARKED_ENCODINGS = ("utf-8-sig", "utf-16", "utf-32")  # These begin with a byte order mark.
_SNIFFED_BYTES = 64  # Logs further on in a dump may contain anything.


class Form(Enum):
    """What the first bytes of a file show."""

    GZIP = auto()
    BZIP2 = auto()
    XZ = auto()
    ZSTD = auto()
    TAR = auto()
    ZIP = auto()
    DATABASE = auto()  # etcd's
    SQLITE = auto()
    PART = auto()  # a part of a database, which only its name shows
    TEXT = auto()
    RECODED = auto()  # a binary file that a shell has saved as text
    BINARY = auto()
    SPECIAL = auto()  # a link, a device, a socket or a pipe
    UNREADABLE = auto()  # a member that cannot be opened or unpacked


_COMPRESSIONS = (Form.GZIP, Form.BZIP2, Form.XZ, Form.ZSTD)
_SIGNATURES = (
    (Form.SQLITE, rb"SQLite format 3\x00"),
    (Form.GZIP, rb"\x1f\x8b"),
    (Form.BZIP2, rb"BZh[1-9](1AY&SY|\x17rE8P)"),
    (Form.XZ, rb"\xfd7zXZ\x00"),
    (Form.ZSTD, rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18"),
    (Form.ZIP, rb"PK\x03\x04|PK\x05\x06"),
    (Form.TAR, rb"(?s).{257}ustar(\x0000|  \x00)"),
)


@dataclass(frozen=True, slots=True)
class File:
    """A file that is neither compressed nor an archive. Only databases, their parts and texts have content."""

    name: str  # An archive appears in it like a directory.
    form: Form
    is_member: bool  # of a directory or an archive
    content: bytes = field(default=b"", repr=False)
    error: InputError | None = None  # why it is unreadable


def shown_name(path: str) -> str:
    return "standard input" if path == STANDARD_INPUT else path


def files(path: str, budget: limits.Budget) -> Iterator[File]:
    """Yield the files of an input in a fixed order. Raises InputError."""
    name = shown_name(path)
    with _system_errors(name):
        if path != STANDARD_INPUT and os.path.isdir(path):
            yield from _directory(path, budget)
            return
        with open(os.dup(0) if path == STANDARD_INPUT else path, "rb") as file:
            if file.isatty():
                raise unreadable(name, "it is a terminal")
            yield from _unpacked(name, _input_chunks(name, file), budget, 0, is_member=False)
    # Whoever names an SQLite database means its log too, as SQLite itself takes it.
    for suffix in SQLITE_COMPANIONS:
        companion = os.path.realpath(path) + suffix
        if path != STANDARD_INPUT and os.path.isfile(companion):
            with _system_errors(companion), open(companion, "rb") as file:
                yield from _unpacked(name + suffix, _input_chunks(companion, file), budget, 0)


def form_of(head: bytes) -> Form:
    """Tell the form of a file from its first chunk."""
    if head.startswith(_BBOLT_MAGIC, _FIRST_META_OFFSET):
        return Form.DATABASE
    for form, signature in _SIGNATURES:
        if re.match(signature, head):
            return form
    start = head[:_SNIFFED_BYTES]
    encoding = json.detect_encoding(start)
    if not _CONTROL.search(start.decode(encoding, "replace")):
        return Form.TEXT
    if encoding in _MARKED_ENCODINGS or "\ufffd".encode() in start:
        return Form.RECODED
    return Form.DATABASE if head.startswith(_BBOLT_MAGIC, _SECOND_META_OFFSET) else Form.BINARY


@contextlib.contextmanager
def _system_errors(name: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise unreadable(name, system_errors.cause(error)) from None


def _directory(top: str, budget: limits.Budget) -> Iterator[File]:
    waiting = _children(top)
    while waiting:
        path = waiting.pop()
        yield from _member(path, _entry(path, waiting, budget))


def _entry(path: str, waiting: list[str], budget: limits.Budget) -> Iterator[File]:
    """Yield the files of a directory's entry. If it is a directory too, add its entries to `waiting` instead."""
    with _system_errors(path):
        mode = os.lstat(path).st_mode
        if stat.S_ISDIR(mode):
            waiting += _children(path)
        elif stat.S_ISREG(mode):
            with open(path, "rb") as file:
                yield from _unpacked(path, _input_chunks(path, file), budget, 0)
        else:
            yield _special(path, budget)


def _member(name: str, found: Iterator[File]) -> Iterator[File]:
    """Yield the files of one member. If it cannot be read, the other members are still of use."""
    try:
        yield from found
    except LimitError:
        raise
    except InputError as error:
        yield File(name, Form.UNREADABLE, is_member=True, error=error)


def _children(directory: str) -> list[str]:
    """Return the paths in a directory, with the first name last."""
    return [os.path.join(directory, name) for name in sorted(os.listdir(directory), reverse=True)]


def _special(name: str, budget: limits.Budget) -> File:
    budget.add_file(name, 0)
    return File(name, Form.SPECIAL, is_member=True)


def _chunks(file: IO[bytes]) -> Iterator[bytes]:
    while chunk := file.read(_CHUNK_BYTES):
        yield chunk


def _input_chunks(name: str, file: IO[bytes]) -> Iterator[bytes]:
    known_size = os.fstat(file.fileno()).st_size  # A pipe has none.
    size = 0
    for chunk in _chunks(file):
        size += len(chunk)
        if max(size, known_size) > limits.INPUT_BYTES_MAX:
            raise too_large(name, f"it is larger than the limit of {limits.shown(limits.INPUT_BYTES_MAX)}")
        yield chunk


def _unpacked(
    name: str, chunks: Iterator[bytes], budget: limits.Budget, depth: int, is_member: bool = True
) -> Iterator[File]:
    if depth > limits.NESTING_MAX:
        raise too_large(name, f"it is packed more than the limit of {limits.NESTING_MAX} times")
    head = b""
    for chunk in chunks:
        head += chunk
        if len(head) >= _CHUNK_BYTES:
            break
    is_part = is_member and (name.endswith(SQLITE_COMPANIONS) or microk8s.MEMBER.fullmatch(name))
    form = Form.PART if is_part else form_of(head)
    if form in (Form.BINARY, Form.RECODED):
        if depth:  # The checksum of a compression comes last, and damage may be why the content looks binary.
            _discard(name, chunks, budget)
        budget.add_file(name, len(head))
        yield File(name, form, is_member)
        return
    content = _joined(name, itertools.chain([head], chunks), budget)
    if form in (Form.DATABASE, Form.SQLITE, Form.PART, Form.TEXT):
        budget.add_file(name, len(content))
        yield File(name, form, is_member, content)
        return
    budget.add_archive(name, len(content))
    if form in _COMPRESSIONS:
        yield from _unpacked(name, _decompressed(name, form, content), budget, depth + 1, is_member)
    elif form is Form.TAR:
        yield from _tar(name, content, budget, depth + 1)
    else:
        yield from _zip(name, content, budget, depth + 1)


def _discard(name: str, chunks: Iterable[bytes], budget: limits.Budget) -> None:
    for chunk in chunks:
        budget.add_bytes(name, len(chunk))


def _joined(name: str, chunks: Iterable[bytes], budget: limits.Budget) -> bytes:
    joined = io.BytesIO()  # Unlike `join`, this never holds the content twice.
    for chunk in chunks:
        budget.check_room(name, joined.tell() + len(chunk))
        joined.write(chunk)
    return joined.getvalue()


def _decompressed(name: str, form: Form, content: bytes) -> Iterator[bytes]:
    import bz2
    import gzip
    import lzma

    what = f"its {form.name.lower()} data"
    openers: dict[Form, Callable[[IO[bytes]], Any]] = {Form.GZIP: gzip.open, Form.BZIP2: bz2.open, Form.XZ: lzma.open}
    file = io.BytesIO(content)
    try:
        yield from _zstd_chunks(file) if form is Form.ZSTD else _chunks(openers[form](file))
    except EOFError:
        raise unreadable(name, f"{what} is cut off") from None
    except (OSError, zlib.error, lzma.LZMAError):
        raise unreadable(name, f"{what} is damaged") from None


def _zstd_chunks(file: IO[bytes]) -> Iterator[bytes]:
    """Decompress frame by frame, because zstandard's own reader takes a cut frame for the end."""
    import zstandard

    decompressor = zstandard.ZstdDecompressor(max_window_size=1 << 31)  # as `zstd --long=31` writes it
    frame = decompressor.decompressobj()
    while data := file.read(_ZSTD_CHUNK_BYTES):
        if frame.eof:
            frame = decompressor.decompressobj()
        try:
            yield frame.decompress(data)
        except zstandard.ZstdError as error:
            raise OSError(str(error)) from error
        file.seek(-len(frame.unused_data), os.SEEK_CUR)
    if not frame.eof:
        raise EOFError


def _tar(name: str, content: bytes, budget: limits.Budget, depth: int) -> Iterator[File]:
    import tarfile

    damaged = unreadable(name, "the tar archive is cut off or damaged")
    try:
        with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
            for member in archive:
                inner = f"{name}/{member.name.removeprefix('./')}"
                if member.isdir():
                    budget.add_file(inner, 0)
                elif member.isreg() and member.size >= 0 and (file := archive.extractfile(member)):
                    yield from _member(inner, _unpacked(inner, _chunks(file), budget, depth))
                else:
                    yield _special(inner, budget)
            end = archive.offset
    except (tarfile.TarError, ValueError, OverflowError, RecursionError):
        raise damaged from None
    # tarfile takes a missing or damaged header for the end. The true end is marked by blocks of zeros.
    rest = len(content) - end
    if rest < _TAR_BLOCK_BYTES or content.count(0, end) != rest:
        raise damaged


def _lacks_members(content: bytes, found: int) -> bool:
    """Compare with the number in a zip archive's end record, which zipfile ignores (APPNOTE.TXT 4.3.16)."""
    at = content.rfind(b"PK\x05\x06") + 10
    return found < int.from_bytes(content[at : at + 2], "little") < 0xFFFF  # The highest number stands for Zip64.


def _zip(name: str, content: bytes, budget: limits.Budget, depth: int) -> Iterator[File]:
    import zipfile

    try:
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            if _lacks_members(content, len(archive.infolist())):
                raise zipfile.BadZipFile
            for member in archive.infolist():
                inner = name + "/" + member.filename.replace("\\", "/")  # Windows PowerShell writes backslashes.
                if member.flag_bits & 1:
                    raise unreadable(inner, "it is protected by a password")
                if inner.endswith("/"):
                    budget.add_file(inner, 0)
                elif stat.S_IFMT(member.external_attr >> 16) in (stat.S_IFLNK, stat.S_IFCHR, stat.S_IFBLK):
                    yield _special(inner, budget)
                elif member.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                    # zipfile would unpack the other methods without any limit.
                    raise unreadable(inner, "its method of compression is not deflate; unpack the archive first")
                else:
                    budget.check_room(inner, member.file_size)
                    with archive.open(member) as file:
                        yield from _member(inner, _unpacked(inner, _chunks(file), budget, depth))
    except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, OverflowError, NotImplementedError):
        raise unreadable(name, "the zip archive is cut off or damaged") from None
