"""Writes trees into tar archives, piece by piece.

`tarfile` makes the headers. Its own writer would keep every header in memory, fill holes and drop attributes.
"""

import errno
import os
import stat
import tarfile
from collections.abc import Iterator

from kubette.stdx import _holes

PIECE_BYTES = 1 << 20
END = bytes(2 * tarfile.BLOCKSIZE)
_TYPES = {
    stat.S_IFREG: tarfile.REGTYPE,
    stat.S_IFDIR: tarfile.DIRTYPE,
    stat.S_IFLNK: tarfile.SYMTYPE,
    stat.S_IFIFO: tarfile.FIFOTYPE,
    stat.S_IFCHR: tarfile.CHRTYPE,
    stat.S_IFBLK: tarfile.BLKTYPE,
}
_ATTRIBUTES_OF_THE_HOST = ("trusted.overlay.", "user.overlay.", "security.selinux")


def walk(root: str, path: str = "") -> Iterator[str]:
    """Yield the paths of a tree, each directory before its contents. The root is "", and the others begin with "/"."""
    is_directory = stat.S_ISDIR(os.lstat(root + path).st_mode)
    yield path
    if is_directory:
        for name in sorted(os.listdir(root + path)):
            yield from walk(root, f"{path}/{name}")


def plain_header(name: str, size: int) -> bytes:
    """Return the header of an ordinary file. Its length does not depend on `size`, so it can be corrected later."""
    member = tarfile.TarInfo(name)
    member.size = size
    return member.tobuf(tarfile.GNU_FORMAT)


def padding(size: int) -> bytes:
    return bytes(-size % tarfile.BLOCKSIZE)


class Packer:
    """Packs the files of one archive, which nobody may change meanwhile. Owners are stored as numbers."""

    def __init__(self, keeps_holes: bool) -> None:
        self._keeps_holes = keeps_holes
        self._first_names: dict[int, str] = {}

    def entry(self, file: str, name: str) -> Iterator[bytes]:
        """Yield the header and the contents of `file`, which is called `name` in the archive."""
        found = os.lstat(file)
        member = _member(file, name, found)
        if found.st_ino in self._first_names:
            member.type = tarfile.LNKTYPE
            member.linkname = self._first_names[found.st_ino]
        elif found.st_nlink > 1 and not member.isdir():
            self._first_names[found.st_ino] = name
        if not member.isreg():
            yield _header(member)
            return
        with open(file, "rb", buffering=0) as source:
            yield from self._regular(source.fileno(), member, found.st_size)

    def _regular(self, fd: int, member: tarfile.TarInfo, size: int) -> Iterator[bytes]:
        extents = list(_holes.extents(fd, 0, size)) if self._keeps_holes else [range(size)]
        data_bytes = sum(map(len, extents))
        table = _make_sparse(member, extents, size) if data_bytes < size else b""
        member.size = len(table) + data_bytes
        yield _header(member) + table
        for extent in extents:
            for at in extent[::PIECE_BYTES]:
                yield os.pread(fd, min(PIECE_BYTES, extent.stop - at), at)
        yield padding(data_bytes)


def _member(file: str, name: str, found: os.stat_result) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.type = _TYPES[stat.S_IFMT(found.st_mode)]
    member.mode = stat.S_IMODE(found.st_mode)
    member.uid = found.st_uid
    member.gid = found.st_gid
    member.mtime = found.st_mtime_ns // 10**9
    member.devmajor = os.major(found.st_rdev)
    member.devminor = os.minor(found.st_rdev)
    if member.issym():
        member.linkname = os.readlink(file)
    else:
        member.pax_headers = dict(_attributes(file))
    return member


def _header(member: tarfile.TarInfo) -> bytes:
    return member.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")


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


def _make_sparse(member: tarfile.TarInfo, extents: list[range], size: int) -> bytes:
    """Give a header GNU tar's sparse format 1.0, and return the table that precedes the data."""
    member.pax_headers = {
        **member.pax_headers,
        "GNU.sparse.major": "1",
        "GNU.sparse.minor": "0",
        "GNU.sparse.name": member.name,
        "GNU.sparse.realsize": str(size),
    }
    # A tar that does not know the format must not take the table for the file's contents.
    member.name = "GNUSparseFile.0/data"
    listed = [*extents, range(size, size)]
    table = f"{len(listed)}\n" + "".join(f"{extent.start}\n{len(extent)}\n" for extent in listed)
    return table.encode() + padding(len(table))
