"""Pure: applies SQLite's write-ahead log to its database (sqlite.org/fileformat2.html, §4).

A running kine has its latest writes only in this log. SQLite could apply it, but only to files on a disk, and it takes
damage for the end of the log without a word. A check of a backup must tell the two apart.

The log has a header and then frames, each with one page. A frame counts if it has the header's salt, and if its
checksum continues that of the frame before. When SQLite restarts the log, it changes the salt and overwrites the old
frames, so frames with another salt are normal at the end.
"""

import struct
from dataclasses import dataclass, field

_HEADER = struct.Struct(">I4xI4x8sII")  # magic, page size, salt, checksum
_FRAME = struct.Struct(">II8sII")  # page number, the database's pages if this frame commits, salt, checksum
_WORDS = {0x377F0682: struct.Struct("<II"), 0x377F0683: struct.Struct(">II")}  # by the magic
# The index in the file `-shm` (sqlite.org/walformat.html): committed frames, salt, and frames that the database has.
_INDEX = struct.Struct("=16xI12x8s56xI")
_MASK = 0xFFFFFFFF

Checksum = tuple[int, int]


@dataclass(slots=True)
class Log:
    """What a log has committed."""

    pages: dict[int, memoryview] = field(default_factory=dict, repr=False)  # by their number, which counts from 1
    database_pages: int = 0
    frames: int = 0
    salt: bytes = b""
    is_damaged: bool = False  # Committed writes may be lost.


def read(content: bytes, page_bytes: int) -> Log:
    """Read the log of a database with this size of pages."""
    if not content:
        return Log()
    if len(content) < _HEADER.size:
        return Log(is_damaged=True)
    magic, own_page_bytes, salt, *stored = _HEADER.unpack_from(content)
    if magic not in _WORDS or own_page_bytes != page_bytes:
        return Log(is_damaged=True)
    words = _WORDS[magic]
    view = memoryview(content)
    checksum = _continued((0, 0), view[:24], words)
    if list(checksum) != stored:
        return Log(is_damaged=True)
    frame_bytes = _FRAME.size + page_bytes
    log = Log(salt=salt, is_damaged=(len(content) - _HEADER.size) % frame_bytes != 0)
    starts = range(_HEADER.size, len(content) - frame_bytes + 1, frame_bytes)
    uncommitted = {}
    for count, at in enumerate(starts, 1):
        number, database_pages, own_salt, *stored = _FRAME.unpack_from(content, at)
        page = view[at + _FRAME.size : at + frame_bytes]
        checksum = _continued(_continued(checksum, view[at : at + 8], words), page, words)
        if own_salt != salt or list(checksum) != stored:
            has_more = any(_FRAME.unpack_from(content, later)[2] == salt for later in starts[count - 1 :])
            log.is_damaged |= has_more or list(checksum) == stored  # The checksum does not cover the salt.
            break
        uncommitted[number] = page
        if database_pages:
            log.pages |= uncommitted
            log.database_pages = database_pages
            log.frames = count
            uncommitted = {}
    return log


def _continued(checksum: Checksum, data: memoryview, words: struct.Struct) -> Checksum:
    first, second = checksum
    for even, odd in words.iter_unpack(data):
        first = (first + even + second) & _MASK
        second = (second + odd + first) & _MASK
    return first, second


def is_behind(log: Log, index: bytes) -> bool:
    """Return whether the index knows of writes that neither the log nor the database has."""
    if len(index) < _INDEX.size:
        return False
    committed, salt, copied = _INDEX.unpack_from(index)
    # With another salt, the log was restarted between the moments at which the two files were copied.
    return bool(log.salt in (salt, b"") and committed > max(log.frames, copied))


def applied(database: bytes, log: Log, page_bytes: int) -> bytearray:
    """Return the database as a checkpoint would leave it."""
    image = bytearray(database)
    if not log.pages:
        return image
    # Each new page is in the log, so a larger size cannot be true. SQLite then finds the database cut off.
    size = min(log.database_pages * page_bytes, len(database) + len(log.pages) * page_bytes)
    del image[size:]
    image += bytes(size - len(image))
    for number, page in log.pages.items():
        if 0 < number * page_bytes <= size:
            image[(number - 1) * page_bytes : number * page_bytes] = page
    return image
