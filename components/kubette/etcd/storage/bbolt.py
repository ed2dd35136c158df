"""bbolt files: etcd's database format, written whole or appended to, and read whole.

A file is pages of 4096 bytes: two meta pages (the one with the higher transaction id and a good checksum counts), a
free list, and B+ trees of buckets. This writes what bbolt's `Compact` would: every page full, nothing free, one
transaction. The real etcd and `etcdctl snapshot status` read it.

bbolt's pages carry no checksums. We store the CRCs of all pages after our empty free list, where bbolt does not look.
So corruption is detected in any file that no other program has written to since.

A later transaction appends its pages (`Layout.commit`). Like etcd's own, it has no free list, so bbolt finds the unused
pages by itself. Its checksum is the sum of the CRCs of the pages in use. That stands at the end of its meta page's
data, which bbolt clears when it writes there.
"""

import io
import mmap
import os
import struct
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import BinaryIO

import google_crc32c

from kubette.stdx import fnv

PAGE_BYTES = 4096
MAGIC = 0xED0CDAED
VERSION = 2
BRANCH = 0x01
LEAF = 0x02
META = 0x04
FREELIST = 0x10
BUCKET_LEAF = 0x01
_PAGE = struct.Struct("<QHHI")  # id, flags, count, overflow
_LEAF = struct.Struct("<IIII")  # flags, position (from this element), key size, value size
_BRANCH = struct.Struct("<IIQ")  # position, key size, page id
# magic, version, page size, flags, root page, root sequence, free list, high water mark, transaction
_META = struct.Struct("<IIIIQQQQQ")
_BUCKET = struct.Struct("<QQ")  # root page, sequence
_U64 = struct.Struct("<Q")
_SEAL = struct.Struct("<16sII")  # magic, how many CRCs follow, CRC of them
_SEAL_MAGIC = b"kubette page crc"
_RUN_PAGES = 16  # pages per CRC
_MAX_DEPTH = 64
_LAST_OWN_TRANSACTION = 1  # A new file has transactions 0 and 1. Later writes have higher numbers.
_NO_FREELIST = (1 << 64) - 1
_PAGE_SUM = struct.Struct("<QQ")  # the sum of the pages' CRCs, and a hash that ties it to its meta page

Buckets = Mapping[bytes, Iterable[tuple[bytes, bytes]]]


class BboltError(Exception):
    """The file is not a usable bbolt database."""


@dataclass(slots=True)
class _Tally:
    """The size of some pages in bytes, and the sum of their CRCs."""

    size: int = 0
    crc_sum: int = 0


class _Writer:
    """Appends pages to a file."""

    def __init__(self, file: BinaryIO, next_page: int = 0) -> None:
        self._file = file
        self.next_page = next_page
        self._crcs: list[int] = []  # of each run of pages from 2 on
        self._crc = 0
        self._run_left = _RUN_PAGES * PAGE_BYTES

    def page(self, flags: int, count: int, body: bytes, tally: _Tally | None = None) -> int:
        """Write one page (with overflow pages if need be); returns its id."""
        page_id = self.next_page
        pages = -(-(_PAGE.size + len(body)) // PAGE_BYTES)
        data = _PAGE.pack(page_id, flags, count, pages - 1) + body + bytes(pages * PAGE_BYTES - _PAGE.size - len(body))
        self._file.write(data)
        if tally is not None:
            self._sum(data)
            tally.size += len(data)
            tally.crc_sum += google_crc32c.value(data)
        self.next_page += pages
        return page_id

    def _sum(self, data: bytes) -> None:
        at = 0
        while at < len(data):
            part = data[at : at + self._run_left]
            self._crc = google_crc32c.extend(self._crc, part)
            self._run_left -= len(part)
            at += len(part)
            if not self._run_left:
                self._crcs.append(self._crc)
                self._crc = 0
                self._run_left = _RUN_PAGES * PAGE_BYTES

    def freelist(self) -> int:
        """Write the empty free list with the CRCs of everything written so far, and return its page."""
        if self._run_left != _RUN_PAGES * PAGE_BYTES:
            self._crcs.append(self._crc)
        crcs = struct.pack(f"<{len(self._crcs)}I", *self._crcs)
        return self.page(FREELIST, 0, _SEAL.pack(_SEAL_MAGIC, len(self._crcs), google_crc32c.value(crcs)) + crcs)

    def leaf(self, items: list[tuple[int, bytes, bytes]], tally: _Tally) -> int:
        heads: list[bytes] = []
        data: list[bytes] = []
        position = _LEAF.size * len(items)
        for flags, key, value in items:
            heads.append(_LEAF.pack(flags, position, len(key), len(value)))
            data += (key, value)
            position += len(key) + len(value) - _LEAF.size
        return self.page(LEAF, len(items), b"".join(heads + data), tally)

    def branch(self, children: list[tuple[bytes, int]], tally: _Tally) -> int:
        heads: list[bytes] = []
        data: list[bytes] = []
        position = _BRANCH.size * len(children)
        for key, page_id in children:
            heads.append(_BRANCH.pack(position, len(key), page_id))
            data.append(key)
            position += len(key) - _BRANCH.size
        return self.page(BRANCH, len(children), b"".join(heads + data), tally)


@dataclass(slots=True)
class _Branch:
    """A branch page that is not full yet."""

    children: list[tuple[bytes, int]] = field(default_factory=list)  # first key and page
    size: int = _PAGE.size


class _Tree:
    """A B+ tree that grows at its right edge. A full page is written once, and the edge after each extension."""

    def __init__(self) -> None:
        self.root = 0
        self.full = _Tally()
        self.edge = _Tally()
        self._leaf: list[tuple[int, bytes, bytes]] = []
        self._leaf_size = _PAGE.size
        self._branches: list[_Branch] = []  # of the edge, from the leaf's parent upwards

    def extend(self, writer: _Writer, items: Iterable[tuple[bytes, bytes]], flags: int = 0) -> None:
        """Add ascending items whose keys follow all earlier ones."""
        has_grown = False
        for key, value in items:
            weight = _LEAF.size + len(key) + len(value)
            if self._leaf and self._leaf_size + weight > PAGE_BYTES:
                self._link(writer, 0, self._leaf[0][1], writer.leaf(self._leaf, self.full))
                self._leaf = []
                self._leaf_size = _PAGE.size
            self._leaf.append((flags, key, value))
            self._leaf_size += weight
            has_grown = True
        if has_grown or not self.root:
            self._write_edge(writer)

    def _link(self, writer: _Writer, level: int, key: bytes, page: int) -> None:
        """Enter a full page into the branch above it."""
        if level == len(self._branches):
            self._branches.append(_Branch())
        branch = self._branches[level]
        weight = _BRANCH.size + len(key)
        # A branch has at least two children, however long the keys are. bbolt panics when it rebalances an only child.
        if len(branch.children) >= 2 and branch.size + weight > PAGE_BYTES:
            self._link(writer, level + 1, branch.children[0][0], writer.branch(branch.children, self.full))
            branch = self._branches[level] = _Branch()
        branch.children.append((key, page))
        branch.size += weight

    def _write_edge(self, writer: _Writer) -> None:
        self.edge = _Tally()
        page = writer.leaf(self._leaf, self.edge)
        key = self._leaf[0][1] if self._leaf else b""
        for branch in self._branches:
            page = writer.branch([*branch.children, (key, page)], self.edge)
            key = branch.children[0][0]
        self.root = page


class Layout:
    """Writes a file, and remembers enough of its trees to append transactions to it."""

    def __init__(self) -> None:
        self.size = 0  # of all pages
        self._transaction = _LAST_OWN_TRANSACTION
        self._root = _Tree()
        self._trees: dict[bytes, _Tree] = {}
        self._committed: dict[bytes, list[tuple[bytes, bytes]]] = {}  # the items of the buckets that are replaced

    @property
    def size_in_use(self) -> int:
        return sum(tree.full.size + tree.edge.size for tree in (self._root, *self._trees.values()))

    def write(self, file: BinaryIO, buckets: Buckets) -> int:
        """Write a whole database, as the function `write` does."""
        writer = _Writer(file)
        for _ in range(2):
            writer.page(META, 0, bytes(_META.size + _U64.size))
        for name in sorted(buckets):
            self._replace(writer, name, buckets[name])
        self._write_root(writer)
        freelist = writer.freelist()
        self.size = writer.next_page * PAGE_BYTES
        for transaction in range(_LAST_OWN_TRANSACTION + 1):
            file.seek(transaction * PAGE_BYTES)
            file.write(self._meta_page(transaction, freelist))
        file.seek(0, os.SEEK_END)
        return self.size

    def commit(self, buckets: Buckets, growing: bytes) -> list[tuple[int, bytes]]:
        """Return the writes of a transaction, as offsets and data. Each must be durable before the next one begins.

        The items of the bucket `growing` are added at its end. Those of any other bucket replace its content.
        """
        start = self.size
        pages = io.BytesIO()
        writer = _Writer(pages, start // PAGE_BYTES)
        self._trees[growing].extend(writer, buckets[growing])
        for name in sorted(buckets.keys() - {growing}):
            items = list(buckets[name])
            if items != self._committed.get(name):
                self._replace(writer, name, items)
                self._committed[name] = items
        self._write_root(writer)
        self.size = writer.next_page * PAGE_BYTES
        self._transaction += 1
        meta = self._meta_page(self._transaction, _NO_FREELIST)
        crc_sum = sum(tree.full.crc_sum + tree.edge.crc_sum for tree in (self._root, *self._trees.values()))
        meta += _PAGE_SUM.pack(crc_sum, fnv.hash64(meta + _U64.pack(crc_sum)))
        return [(start, pages.getvalue()), (self._transaction % 2 * PAGE_BYTES, meta)]

    def _replace(self, writer: _Writer, name: bytes, items: Iterable[tuple[bytes, bytes]]) -> None:
        self._trees[name] = _Tree()
        self._trees[name].extend(writer, items)

    def _write_root(self, writer: _Writer) -> None:
        headers = [(name, _BUCKET.pack(self._trees[name].root, 0)) for name in sorted(self._trees)]
        self._root = _Tree()
        self._root.extend(writer, headers, BUCKET_LEAF)

    def _meta_page(self, transaction: int, freelist: int) -> bytes:
        pages = self.size // PAGE_BYTES
        meta = _META.pack(MAGIC, VERSION, PAGE_BYTES, 0, self._root.root, 0, freelist, pages, transaction)
        return _PAGE.pack(transaction % 2, META, 0, 0) + meta + _U64.pack(fnv.hash64(meta))


def write(file: BinaryIO, buckets: Buckets) -> int:
    """Write a database at the start of an empty seekable file; the items of each bucket must ascend.

    Returns its size.
    """
    return Layout().write(file, buckets)


class Database:
    """A database that is read or mapped into memory. Raises BboltError on anything that cannot be right."""

    def __init__(self, content: bytes | mmap.mmap) -> None:
        self._content = content
        # `size` covers all pages, but not any data after them.
        transaction, self._page_bytes, self._root, self.size = self._meta()
        self._check_page_sum(transaction % 2 * PAGE_BYTES)

    def _meta(self) -> tuple[int, int, int, int]:
        """Return the transaction ID, the page size, the root page and the total size of all pages."""
        best: tuple[int, int, int, int] | None = None
        freelist = 0
        for start in (0, PAGE_BYTES):
            meta = self._content[start + _PAGE.size : start + _PAGE.size + _META.size + _U64.size]
            if len(meta) < _META.size + _U64.size:
                continue
            magic, version, page_bytes, _, root, _, listed, high_water, transaction = _META.unpack_from(meta)
            (checksum,) = _U64.unpack_from(meta, _META.size)
            if magic != MAGIC or version != VERSION or checksum != fnv.hash64(meta[: _META.size]):
                continue
            if high_water * page_bytes > len(self._content):
                raise BboltError(
                    f"bbolt: file is shorter ({len(self._content)}) than its pages ({high_water * page_bytes})"
                )
            if best is None or transaction > best[0]:
                best = (transaction, page_bytes, root, high_water * page_bytes)
                freelist = listed
        if best is None:
            raise BboltError("bbolt: invalid database")
        if best[0] <= _LAST_OWN_TRANSACTION and best[1] == PAGE_BYTES:
            self._check_seal(freelist * PAGE_BYTES)
        return best

    def _check_seal(self, at: int) -> None:
        """Compare the pages with the CRCs behind the free list, if there are any (a file of bbolt's own has none)."""
        content = self._content
        body = at + _PAGE.size
        if content[body : body + len(_SEAL_MAGIC)] != _SEAL_MAGIC:
            return
        _, count, crc = _SEAL.unpack_from(content, body)
        start = body + _SEAL.size
        crcs = content[start : start + 4 * count]
        if len(crcs) != 4 * count or google_crc32c.value(crcs) != crc:
            raise BboltError(f"bbolt: crc mismatch at offset {body}")
        for run, expected in enumerate(struct.unpack(f"<{count}I", crcs)):
            first = (2 + run * _RUN_PAGES) * PAGE_BYTES
            if google_crc32c.value(content[first : min(first + _RUN_PAGES * PAGE_BYTES, at)]) != expected:
                raise BboltError(f"bbolt: crc mismatch in the pages from offset {first} on")

    def _check_page_sum(self, meta_start: int) -> None:
        """Compare the pages in use with the sum in the meta page, if it is that of a transaction which we appended."""
        content = self._content
        at = meta_start + _PAGE.size + _META.size + _U64.size
        if at + _PAGE_SUM.size > len(content):
            return
        expected, tie = _PAGE_SUM.unpack_from(content, at)
        if tie != fnv.hash64(content[meta_start : at + _U64.size]):
            return
        roots = [int.from_bytes(header[: _U64.size], "little") for _, _, header in self._elements(self._root)]
        crc_sum = 0
        for root in (self._root, *roots):
            for start, _, _ in self._pages(root):
                *_, overflow = _PAGE.unpack_from(content, start)
                crc_sum += google_crc32c.value(content[start : start + (1 + overflow) * PAGE_BYTES])
        if crc_sum != expected:
            raise BboltError("bbolt: crc mismatch in the pages of the last transaction")

    def buckets(self) -> list[bytes]:
        """Return the names of the top-level buckets in ascending order."""
        return [name for flags, name, _ in self._elements(self._root) if flags & BUCKET_LEAF]

    def items(self, bucket: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield the items of a top-level bucket in ascending order, or nothing if the bucket does not exist."""
        for flags, name, header in self._elements(self._root):
            if name == bucket and flags & BUCKET_LEAF:
                if len(header) < _BUCKET.size:
                    raise BboltError(f"bbolt: bucket header of {len(header)} bytes")
                root, _ = _BUCKET.unpack_from(header)
                # A small bucket stands inline behind its header.
                elements = self._elements(root) if root else _leaf(header, _BUCKET.size, *_page(header, _BUCKET.size))
                for _, key, value in elements:
                    yield key, value

    def _elements(self, root: int) -> Iterator[tuple[int, bytes, bytes]]:
        """Yield the flags, key and value of each element in the tree at `root`."""
        for start, flags, count in self._pages(root):
            if flags & LEAF:
                yield from _leaf(self._content, start, flags, count)

    def _pages(self, root: int) -> Iterator[tuple[int, int, int]]:
        """Yield the offset, flags and element count of each page in the tree at `root`, in the order of its keys."""
        left = self.size // self._page_bytes + 1
        levels = [iter((root,))]  # the pages still to visit, from the root down
        while levels:
            page_id = next(levels[-1], None)
            if page_id is None:
                levels.pop()
                continue
            left -= 1
            if left < 0:
                raise BboltError(f"bbolt: page at {page_id * self._page_bytes} belongs to two trees")
            start = page_id * self._page_bytes
            flags, count = _page(self._content, start)
            yield start, flags, count
            if flags & LEAF:
                continue
            if flags & BRANCH and len(levels) <= _MAX_DEPTH:
                at = start + _PAGE.size
                levels.append(
                    iter([child for _, _, child in _BRANCH.iter_unpack(self._content[at : at + count * _BRANCH.size])])
                )
            else:
                raise BboltError(f"bbolt: page at {start} has type {flags:#x}")


def _page(content: bytes | mmap.mmap, start: int) -> tuple[int, int]:
    """Return the flags and element count of the page at `start`, after checking that its elements are complete."""
    if start + _PAGE.size > len(content):
        raise BboltError(f"bbolt: invalid page at {start}")
    _, flags, count, _ = _PAGE.unpack_from(content, start)
    if start + _PAGE.size + count * _LEAF.size > len(content):
        raise BboltError(f"bbolt: invalid page at {start}: {count} elements")
    return flags, count


def _leaf(content: bytes | mmap.mmap, start: int, flags: int, count: int) -> list[tuple[int, bytes, bytes]]:
    """Return the elements of a leaf page."""
    if not flags & LEAF:
        raise BboltError(f"bbolt: page at {start} has type {flags:#x}")
    elements: list[tuple[int, bytes, bytes]] = []
    size = len(content)
    at = start + _PAGE.size
    for kind, position, key_size, value_size in _LEAF.iter_unpack(content[at : at + count * _LEAF.size]):
        key = at + position
        value = key + key_size
        end = value + value_size
        if end > size:
            raise BboltError(f"bbolt: element beyond the end at {at}")
        elements.append((kind, content[key:value], content[value:end]))
        at += _LEAF.size
    return elements
