"""Unpacks one layer's archive independently of the others, so layers unpack in parallel and only once (containerd's
pkg/archive).

The archive is read while it arrives, before its digest is known to be right. `tarfile` reads the headers; every path is
resolved here, inside the tree.
"""

import contextlib
import errno
import functools
import os
import posixpath
import shutil
import stat
import tarfile
from collections.abc import Iterator
from typing import Any

from kubette.oci import layers, streams
from kubette.oci.errors import ImageError
from kubette.stdx import id_maps, system_errors

HEADER_BYTES_MAX = 1 << 20  # of all headers of one entry. Go has this limit for each long name or set of PAX records.
DEPTH_MAX = 256  # deeper trees could not be removed again
BLOCK_BYTES = 4096
_WHITEOUT = ".wh."
_OPAQUE = ".wh..wh..opq"
_ATTRIBUTE = "SCHILY.xattr."
_NOT_AN_IMAGES_TO_SET = ("trusted.", "user.overlay.", "security.selinux")
_FULL = (errno.ENOSPC, errno.EDQUOT)


def bytes_allowed(packed: int) -> int:
    """Return the largest size to which a blob may unpack.

    Programs and text compress to a tenth at best, but data that was made to fill a disk compresses to a thousandth.
    """
    return (2 << 30) + 100 * packed


def unpack(archive: streams.Pieces, root: str, bytes_max: int) -> layers.Description:
    """Unpack an uncompressed archive into the new directory `root`, and read it to its end. Raises ImageError."""
    source = _Source(archive, bytes_max)
    tree = _Tree(root, bytes_max)
    for entry in source.entries():
        try:
            tree.add(entry, source)
        except (OSError, ValueError, OverflowError) as error:
            raise ImageError(f"write {entry.name}: {system_errors.of_transfer(error)}") from error
    return tree.finish()


def _too_big(bytes_max: int) -> ImageError:
    return ImageError(f"the layer unpacks to more than {bytes_max} bytes, which is all that a blob of its size may")


class _Source:
    """Presents the archive as a file that can only be read forwards."""

    def __init__(self, pieces: streams.Pieces, bytes_max: int) -> None:
        self._file = streams.as_file(pieces)
        self._bytes_max = bytes_max
        self._position = 0
        self._entry_start = 0
        self._last = b""

    def tell(self) -> int:
        return self._position

    def read(self, count: int) -> bytes:
        """Read a part of a header for `tarfile`. Newer Pythons read a long one in pieces, so their sum is limited."""
        if count < 0 or self._position + count - self._entry_start > HEADER_BYTES_MAX:
            raise ImageError("archive/tar: header field too long")
        return self._take(count)

    def _take(self, count: int) -> bytes:
        self._last = self._file.read(count)
        self._position += len(self._last)
        if self._position > self._bytes_max:
            raise _too_big(self._bytes_max)
        return self._last

    def entries(self) -> Iterator[tarfile.TarInfo]:
        if not self._file.peek(1):
            return
        try:
            archive: Any = tarfile.TarFile(fileobj=self)  # type: ignore[arg-type]
            while (entry := archive.next()) is not None:
                archive.members.clear()
                yield entry
                # Some tools end an archive with its last byte of content, without padding.
                while archive.offset > self._position and self._take(
                    min(archive.offset - self._position, streams.PIECE_BYTES)
                ):
                    pass
                archive.offset = self._position
                self._entry_start = self._position
        except (tarfile.TarError, ValueError, IndexError, RecursionError) as error:
            raise ImageError(f"archive/tar: invalid tar header: {error}") from error
        if any(self._last):  # tarfile takes a damaged header for the end
            raise ImageError("archive/tar: invalid tar header")
        while self._take(streams.PIECE_BYTES):
            pass

    def copy(self, fd: int, offset: int, count: int) -> None:
        end = offset + count
        while offset < end:
            piece = self._take(min(end - offset, streams.PIECE_BYTES))
            if not piece:
                raise ImageError("archive/tar: unexpected EOF")
            while piece:
                written = os.pwrite(fd, piece, offset)
                offset = offset + written
                piece = piece[written:]


class _Tree:
    """The tree that is being made."""

    def __init__(self, root: str, bytes_max: int) -> None:
        os.mkdir(root)
        os.chmod(root, 0o755)  # a home with the setgid bit would hand its group down
        self._root = root
        self._bytes_max = bytes_max
        self._description = layers.Description()
        # All directories, each with its archive entry unless it is only implied. None of their paths contains a link.
        self._directories: dict[str, tarfile.TarInfo | None] = {"": None}
        self._whiteouts: set[str] = set()
        self._opaque: set[str] = set()
        self._notes: dict[str, str] = {}  # what happened, and to which path first
        self._nearest = functools.cache(id_maps.nearest)
        self._own = (os.geteuid(), os.getegid())

    def add(self, entry: tarfile.TarInfo, source: _Source) -> None:
        parent, name = self._locate(entry.name)
        # The runtime owns the root, and entries below a whiteout are the bookkeeping of aufs.
        if name == "." or f"/{_WHITEOUT}" in parent:
            return
        self._make_directory(parent)
        path = f"{parent}/{name}"
        if name == _OPAQUE:
            self._opaque.add(parent)
        elif name.startswith(_WHITEOUT):
            if name.removeprefix(_WHITEOUT) in ("", ".", ".."):
                raise ImageError(f'invalid whiteout name: "{entry.name}"')
            self._count(0)
            self._whiteouts.add(f"{parent}/{name.removeprefix(_WHITEOUT)}")
        elif entry.ischr() or entry.isblk():
            self._notes.setdefault("device nodes were skipped", path)
        elif entry.isdir() and path in self._directories:
            self._directories[path] = entry
        else:
            try:
                self._create(path, entry, source)
            except FileExistsError:  # the later entry counts
                self._remove(path)
                self._create(path, entry, source)

    def _locate(self, name: str) -> tuple[str, str]:
        """Split a name into its directory, with symlinks resolved, and its last component."""
        clean = posixpath.normpath(name.lstrip("/"))
        if clean.partition("/")[0] == "..":
            raise ImageError(f'"{name}" is outside of the root')
        parent, _, last = f"/{clean}".rpartition("/")
        if parent not in self._directories:
            parent = layers.inside(self._root, parent).removeprefix(self._root)
        if parent.count("/") > DEPTH_MAX:
            raise ImageError(f'"{name:.80}" is more than {DEPTH_MAX} directories deep')
        return parent, last

    def _make_directory(self, path: str) -> None:
        if path not in self._directories:
            self._make_directory(path.rpartition("/")[0])
            os.mkdir(self._root + path)
            self._directories[path] = None
            self._count(BLOCK_BYTES)

    def _remove(self, path: str) -> None:
        if path in self._directories:
            shutil.rmtree(self._root + path)
            self._directories = {
                known: entry for known, entry in self._directories.items() if not f"{known}/".startswith(f"{path}/")
            }
        else:
            os.unlink(self._root + path)

    def _count(self, size: int) -> None:
        self._description.inodes += 1
        self._description.bytes += -(-size // BLOCK_BYTES) * BLOCK_BYTES
        if max(self._description.bytes, self._description.inodes * BLOCK_BYTES) > self._bytes_max:
            raise _too_big(self._bytes_max)

    def _create(self, path: str, entry: tarfile.TarInfo, source: _Source) -> None:
        target = self._root + path
        if entry.isreg():
            self._write(target, entry, source)
        elif entry.isdir():
            os.mkdir(target)
            self._directories[path] = entry
            self._count(BLOCK_BYTES)
        elif entry.islnk():
            original = self._root + "/".join(self._locate(entry.linkname))
            if not os.path.lexists(original):
                raise ImageError(f'hard link "{entry.name}" leads to "{entry.linkname}", which is not in its layer')
            os.link(original, target, follow_symlinks=False)
        elif entry.issym():
            os.symlink(entry.linkname, target)
            if (owner := self._owner(entry)) != self._own:
                os.lchown(target, *owner)
            os.utime(target, (entry.mtime, entry.mtime), follow_symlinks=False)
            self._count(0)
        elif entry.isfifo():
            os.mkfifo(target)
            self._set_attributes(target, entry)
            self._count(0)
        else:
            raise ImageError(f'unhandled tar header type {entry.type[0]} of "{entry.name}"')

    def _write(self, target: str, entry: tarfile.TarInfo, source: _Source) -> None:
        extents: Any = [(0, entry.size)] if entry.sparse is None else entry.sparse
        if any(count < 0 for _, count in extents):
            raise ImageError("archive/tar: invalid tar header")
        fd = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)  # O_EXCL follows no link
        try:
            self._count(sum(max(count, BLOCK_BYTES) for _, count in extents if count))
            for offset, count in extents:
                source.copy(fd, offset, count)
            if entry.sparse is not None:
                os.ftruncate(fd, entry.size)
            self._set_attributes(fd, entry)
        finally:
            os.close(fd)

    def _owner(self, entry: tarfile.TarInfo) -> tuple[int, int]:
        owner = self._nearest(entry.uid), self._nearest(entry.gid, "gid_map")
        if owner != (entry.uid, entry.gid):
            heir = "nobody" if id_maps.NOBODY in owner else "root"
            self._notes.setdefault(
                f"files of owners beyond this user's ids belong to {heir}", f"{entry.uid}:{entry.gid}"
            )
        return owner

    def _set_attributes(self, target: int | str, entry: tarfile.TarInfo) -> None:
        # In this order: a change of owner clears setuid bits and capabilities.
        uid, gid = self._owner(entry)
        if (uid, gid) != self._own:
            os.chown(target, uid, gid)
        mode = entry.mode & 0o7777
        if entry.isreg():  # A setuid or setgid program must not run as an ID that its author did not choose.
            mode &= ~((stat.S_ISUID if uid != entry.uid else 0) | (stat.S_ISGID if gid != entry.gid else 0))
        os.chmod(target, mode)
        for key, value in entry.pax_headers.items():
            name = key.removeprefix(_ATTRIBUTE)
            if name != key and not name.startswith(_NOT_AN_IMAGES_TO_SET):
                try:
                    os.setxattr(target, name, value.encode(errors="surrogateescape"))
                except OSError as error:
                    if error.errno in _FULL:
                        raise
                    self._notes.setdefault(
                        f"extended attributes were skipped: {system_errors.of_transfer(error)}",
                        f"{name} of {entry.name}",
                    )
        with contextlib.suppress(OverflowError, ValueError):  # a time that no file can have
            os.utime(target, (entry.mtime, entry.mtime))

    def finish(self) -> layers.Description:
        """Finish the layer and return its description. Whiteouts affect only lower layers, wherever they were in the
        archive. Directories get their permissions and times now that they are complete.
        """
        description = self._description
        directories = self._directories
        description.opaque = sorted((self._opaque | self._whiteouts) & directories.keys())
        description.whiteouts = sorted(
            p for p in self._whiteouts if p.rpartition("/")[0] in directories and not os.path.lexists(self._root + p)
        )
        try:
            self._mark()
        except OSError as error:
            if error.errno in _FULL:
                raise
            description.unmarked = f"the store's file system keeps no whiteouts: {system_errors.of_transfer(error)}"
        for path, entry in reversed(directories.items()):
            if entry is not None:
                self._set_attributes(self._root + path, entry)
            elif path:
                os.chmod(self._root + path, 0o755)
                description.implied.append(path)
        description.notes = [f"{what} ({example:.100})" for what, example in self._notes.items()]
        return description

    def _mark(self) -> None:
        for path in self._description.whiteouts:
            os.mknod(self._root + path, stat.S_IFCHR, 0)
        for path in self._description.opaque:
            os.setxattr(self._root + path, f"{'trusted' if id_maps.is_whole() else 'user'}.overlay.opaque", b"y")
