"""Writes trees into tar archives, piece by piece, with their holes, hard links and extended attributes."""

import errno
import os
import stat
import tarfile
from collections.abc import Iterator

from kubette.stdx import holes, tar

PIECE_BYTES = 1 << 20
_TYPES = {
    stat.S_IFREG: tarfile.REGTYPE,
    stat.S_IFDIR: tarfile.DIRTYPE,
    stat.S_IFLNK: tarfile.SYMTYPE,
    stat.S_IFIFO: tarfile.FIFOTYPE,
    stat.S_IFCHR: tarfile.CHRTYPE,
    stat.S_IFBLK: tarfile.BLKTYPE,
}
_ATTRIBUTES_OF_THE_HOST = ("trusted.overlay.", "user.overlay.", "security.selinux")
# A tar that does not know the sparse format must not take the table for the file's contents.
_SPARSE_NAME = "GNUSparseFile.0/data"


def walk(root: str, path: str = "") -> Iterator[str]:
    """Yield the paths of a tree, each directory before its contents. The root is "", and the others begin with "/"."""
    is_directory = stat.S_ISDIR(os.lstat(root + path).st_mode)
    yield path
    if is_directory:
        for name in sorted(os.listdir(root + path)):
            yield from walk(root, f"{path}/{name}")


def plain_header(name: str, size: int) -> bytes:
    """Return the header of an ordinary file. Its length does not depend on `size`, so it can be corrected later."""
    return tar.header(name, size, tar_format=tarfile.GNU_FORMAT)


class Packer:
    """Packs the files of one archive, which nobody may change meanwhile. Owners are stored as numbers."""

    def __init__(self, keeps_holes: bool) -> None:
        self._keeps_holes = keeps_holes
        self._first_names: dict[int, str] = {}

    def entry(self, file: str, name: str) -> Iterator[bytes]:
        """Yield the header and the contents of `file`, which is called `name` in the archive."""
        found = os.lstat(file)
        kind = _TYPES[stat.S_IFMT(found.st_mode)]
        link = os.readlink(file) if kind == tarfile.SYMTYPE else ""
        records = {} if kind == tarfile.SYMTYPE else dict(_attributes(file))
        if found.st_ino in self._first_names:
            kind = tarfile.LNKTYPE
            link = self._first_names[found.st_ino]
        elif found.st_nlink > 1 and kind != tarfile.DIRTYPE:
            self._first_names[found.st_ino] = name
        if kind != tarfile.REGTYPE:
            yield _header(name, 0, found, records, kind, link)
            return
        with open(file, "rb", buffering=0) as source:
            yield from self._regular(source.fileno(), name, found, records)

    def _regular(self, fd: int, name: str, found: os.stat_result, records: dict[str, str]) -> Iterator[bytes]:
        size = found.st_size
        extents = list(holes.extents(fd, 0, size)) if self._keeps_holes else [range(size)]
        data_bytes = sum(map(len, extents))
        if data_bytes < size:
            table = _sparse_table(extents, size)
            yield _header(_SPARSE_NAME, len(table) + data_bytes, found, records | _sparse_records(name, size)) + table
        else:
            yield _header(name, size, found, records)
        for extent in extents:
            for at in extent[::PIECE_BYTES]:
                yield os.pread(fd, min(PIECE_BYTES, extent.stop - at), at)
        yield tar.padding(data_bytes)


def _header(
    name: str, size: int, found: os.stat_result, records: dict[str, str], kind: bytes = tarfile.REGTYPE, link: str = ""
) -> bytes:
    return tar.header(
        name,
        size,
        kind=kind,
        mode=stat.S_IMODE(found.st_mode),
        link=link,
        owner=(found.st_uid, found.st_gid),
        mtime_s=found.st_mtime_ns // 10**9,
        device=(os.major(found.st_rdev), os.minor(found.st_rdev)),
        pax_records=records,
    )


def _attributes(file: str) -> Iterator[tuple[str, str]]:
    try:
        names = os.listxattr(file)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return
    for name in names:
        if not name.startswith(_ATTRIBUTES_OF_THE_HOST):
            yield f"SCHILY.xattr.{name}", os.getxattr(file, name).decode(errors="surrogateescape")


def _sparse_records(name: str, size: int) -> dict[str, str]:
    """Return the records that announce GNU tar's sparse format 1.0."""
    return {"GNU.sparse.major": "1", "GNU.sparse.minor": "0", "GNU.sparse.name": name, "GNU.sparse.realsize": str(size)}


def _sparse_table(extents: list[range], size: int) -> bytes:
    """Return the table that precedes the data of a sparse file."""
    listed = [*extents, range(size, size)]
    table = f"{len(listed)}\n" + "".join(f"{extent.start}\n{len(extent)}\n" for extent in listed)
    return table.encode() + tar.padding(len(table))
