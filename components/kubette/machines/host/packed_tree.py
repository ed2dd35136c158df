"""Stores a directory tree as a listing and compressed pieces, so that many copies of a disk take little space.

A machine's directories alone take megabytes, and hard links cannot share those. So the listing holds all names and
metadata. A file's content is cut into pieces that are named by their hash, which lets a log that has grown share its
beginning. Each copy has its own hard link to every piece that it needs, so deleting one copy never harms another.

It keeps what `tree_copy` keeps, and trusts a machine as little: no link is followed, and no mount is entered.
"""

import contextlib
import errno
import hashlib
import json
import os
import stat
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import zstandard

from kubette.machines.host import tree_copy
from kubette.stdx import files, holes, tree_removal
from kubette.stdx.clock import SYSTEM_CLOCK

_PIECE_BYTES = 256 << 10
_ZEROS = bytes(_PIECE_BYTES)
_DIRECTORY = tree_copy.READ | os.O_DIRECTORY


class Entry(NamedTuple):
    """One name in a tree. The order of the fields is part of the checkpoints' file format."""

    mode: int
    uid: int
    gid: int
    mtime_ns: int
    size: int = 0  # A device has its number here.
    content: str = ""  # A link has its target, and a regular file has OFFSET:HASH for each piece that is not a hole.
    attributes: Mapping[str, str] | None = None
    stamp: str = ""  # A regular file that still has this inode and ctime need not be read again.
    shared_inode: int = 0  # It is set if the file has several names.

    def pieces(self) -> Iterator[tuple[int, str]]:
        for word in self.content.split() if stat.S_ISREG(self.mode) else ():
            offset, _, digest = word.partition(":")
            yield int(offset), digest


Listing = dict[str, Entry]  # The keys are paths such as /etc/hosts.


def encoded(listings: Mapping[str, Listing]) -> bytes:
    return zstandard.ZstdCompressor(write_checksum=True).compress(json.dumps(listings).encode())


def decoded(data: bytes) -> dict[str, Listing]:
    """Return the listings that `encoded` got. Raises ValueError."""
    listings = {}
    try:
        for name, rows in json.loads(zstandard.decompress(data)).items():
            listings[name] = {path: Entry._make(row) for path, row in rows.items()}
    except (zstandard.ZstdError, TypeError):
        raise ValueError("its list of files is damaged") from None
    return listings


class Pieces:
    """The directory with one copy's pieces. `others` are those of the copies with which it may share."""

    def __init__(self, directory: Path, others: Sequence[Path] = ()) -> None:
        self._directory = directory
        self._others = others
        self._held: set[str] = set()

    def maybe_share(self, digest: str) -> bool:
        """Link another copy's piece, unless all of those are damaged. Return whether this copy now has the piece."""
        for other in self._others:
            if digest in self._held:
                break
            # It lacks the piece, the piece is damaged, or the file system has no hard links.
            with contextlib.suppress(OSError, ValueError):
                _read_piece(other / digest)
                os.link(f"{other}/{digest}", f"{self._directory}/{digest}")
                self._held.add(digest)
        return digest in self._held

    def add(self, digest: str, data: bytes) -> None:
        if not self.maybe_share(digest):
            files.write_atomic(self._directory / digest, zstandard.compress(data), 0o600)
            self._held.add(digest)

    def keep_only(self, listings: Collection[Listing]) -> None:
        """Delete the pieces of a draft that these listings no longer need."""
        unused = set(self._held)
        for listing in listings:
            for entry in listing.values():
                unused.difference_update(digest for _, digest in entry.pieces())
        for digest in unused:
            (self._directory / digest).unlink()
        self._held -= unused

    def read(self, digest: str) -> bytes:
        return _read_piece(self._directory / digest)


def _read_piece(path: Path) -> bytes:
    """Return a piece's content. Raises OSError, and ValueError if it does not have the hash in its name."""
    with contextlib.suppress(zstandard.ZstdError):
        data = zstandard.decompress(path.read_bytes())
        if _digest(data) == path.name:
            return data
    raise ValueError(f"{path} is damaged")


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:32]


class Scan:
    """Lists the paths of a tree that `includes` accepts, and stores their content if it gets `pieces`.

    `known` is an earlier listing of the tree. `distrusted` inodes, such as mapped ones, change without a ctime.
    """

    def __init__(
        self,
        known: Listing,
        includes: Callable[[str], bool],
        pieces: Pieces | None = None,
        distrusted: Collection[int] = (),
    ) -> None:
        self._known = known
        self._includes = includes
        self._pieces = pieces
        self._distrusted = distrusted
        self._settled_before_ns = SYSTEM_CLOCK.host_wall() * 1e9 - tree_copy.TIME_GRAIN_NS

    def run(self, root: Path, top: str = "") -> Listing:
        """List `root`, or only its entry `top`, which may be a mount point. Raises OSError with the path."""
        listing: Listing = {}
        with tree_copy.opened(f"{root}{top}", _DIRECTORY) as fd:
            self._directory(root, fd, top, listing)
        return listing

    def _directory(self, root: Path, fd: int, prefix: str, listing: Listing) -> None:
        own = os.fstat(fd)
        listing[prefix] = _entry(own, attributes=_attributes(fd))
        for name in sorted(os.listdir(fd)):
            path = f"{prefix}/{name}"
            if not self._includes(path):
                continue
            try:
                found = os.lstat(name, dir_fd=fd)
                if stat.S_ISDIR(found.st_mode):
                    with tree_copy.opened(name, _DIRECTORY, fd) as inner:
                        if os.fstat(inner).st_dev == own.st_dev:
                            self._directory(root, inner, path, listing)
                elif stat.S_ISREG(found.st_mode):
                    listing[path] = self._file(fd, name, found, self._known.get(path))
                elif stat.S_ISLNK(found.st_mode):
                    listing[path] = _entry(found, content=os.readlink(name, dir_fd=fd))
                elif not stat.S_ISSOCK(found.st_mode):
                    listing[path] = _entry(found, found.st_rdev)
            except OSError as error:
                if error.errno in tree_copy.CHANGED_MEANWHILE:
                    continue
                if not str(error.filename).startswith("/"):
                    error.filename = f"{root}{path}"
                raise

    def _file(self, directory: int, name: str, found: os.stat_result, known: Entry | None) -> Entry:
        is_settled = found.st_ctime_ns < self._settled_before_ns and found.st_ino not in self._distrusted
        stamp = f"{found.st_ino} {found.st_ctime_ns}" if is_settled else ""
        if known and stamp and known.stamp == stamp and self._maybe_share(known):
            return known
        with tree_copy.opened(name, tree_copy.READ, directory) as fd:
            entry = _entry(found, found.st_size, " ".join(self._cut(fd, found.st_size)), _attributes(fd))
        return entry._replace(stamp=stamp, shared_inode=found.st_ino if found.st_nlink > 1 else 0)

    def _maybe_share(self, entry: Entry) -> bool:
        return self._pieces is None or all(self._pieces.maybe_share(digest) for _, digest in entry.pieces())

    def _cut(self, fd: int, size: int) -> Iterator[str]:
        at = 0
        while (at := holes.next_data(fd, at, size)) < size:
            at -= at % _PIECE_BYTES
            data = os.pread(fd, _PIECE_BYTES, at)
            if not _ZEROS.startswith(data):
                digest = _digest(data)
                if self._pieces:
                    self._pieces.add(digest, data)
                yield f"{at}:{digest}"
            at += _PIECE_BYTES


def _entry(
    found: os.stat_result, size: int = 0, content: str = "", attributes: Mapping[str, str] | None = None
) -> Entry:
    return Entry(found.st_mode, found.st_uid, found.st_gid, found.st_mtime_ns, size, content, attributes)


def _attributes(fd: int) -> dict[str, str]:
    return {name: value.hex() for name, value in tree_copy.extended_attributes(fd).items()}


def unpack(listing: Listing, pieces: Pieces, root: Path, top: str = "", path: str = "") -> None:
    """Write the whole listing, or replace only `path`. If that is not listed, it is removed.

    `root` and `top` are as for `Scan.run`, and must exist. Raises OSError, and ValueError for a damaged piece.
    """
    unpacking = _Unpacking(listing, pieces, root)
    with contextlib.ExitStack() as stack:
        fd = stack.enter_context(tree_copy.opened(f"{root}{top}", _DIRECTORY))
        if not path:
            unpacking.fill(fd, top)
            return
        device = os.fstat(fd).st_dev
        reached = top
        for name in path.removeprefix(top).split("/")[1:]:
            reached += f"/{name}"
            if reached == path:
                break
            try:
                fd = stack.enter_context(tree_copy.opened(name, _DIRECTORY, fd))
            except (FileNotFoundError, NotADirectoryError):
                if path not in listing:
                    return
                break  # The directory has to come back too.
            if os.fstat(fd).st_dev != device:
                raise OSError(errno.EBUSY, os.strerror(errno.EBUSY), reached)
        tree_removal.remove(Path(f"/proc/self/fd/{fd}", name))
        if reached in listing:
            unpacking.create(fd, name, reached)


class _Unpacking:
    def __init__(self, listing: Listing, pieces: Pieces, root: Path) -> None:
        self._listing = listing
        self._pieces = pieces
        self._root = root
        self._first_names: dict[tuple[int, str], str] = {}
        self._names: dict[str, list[str]] = {}
        for path in filter(None, listing):
            directory, _, name = path.rpartition("/")
            self._names.setdefault(directory, []).append(name)

    def fill(self, fd: int, path: str) -> None:
        """Create the entries of a directory. A directory that exists is filled, because a pod may have mounted it."""
        present = set(os.listdir(fd))
        for name in self._names.get(path, ()):
            inner = f"{path}/{name}"
            found = os.lstat(name, dir_fd=fd) if name in present else None
            if found and found.st_dev != os.fstat(fd).st_dev:
                continue
            if found and not (stat.S_ISDIR(found.st_mode) and stat.S_ISDIR(self._listing[inner].mode)):
                tree_removal.remove(Path(f"/proc/self/fd/{fd}", name))
            self.create(fd, name, inner)
        _set_metadata(fd, self._listing[path])

    def create(self, directory: int, name: str, path: str) -> None:
        entry = self._listing[path]
        inode = (entry.shared_inode, entry.content)  # A merged listing may have one number for two files.
        if stat.S_ISDIR(entry.mode):
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, 0o700, dir_fd=directory)
            with tree_copy.opened(name, _DIRECTORY, directory) as fd:
                self.fill(fd, path)
        elif inode in self._first_names:
            self._link(self._first_names[inode], directory, name)
        elif stat.S_ISREG(entry.mode):
            with tree_copy.opened(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, directory) as fd:
                self._write(fd, entry)
            if entry.shared_inode:
                self._first_names[inode] = path
        else:
            _create_special(directory, name, entry)

    def _write(self, fd: int, entry: Entry) -> None:
        with open(fd, "wb", closefd=False) as file:
            for offset, digest in entry.pieces():
                file.seek(offset)
                file.write(self._pieces.read(digest))
            file.truncate(entry.size)
        _set_metadata(fd, entry)

    def _link(self, first_path: str, directory: int, name: str) -> None:
        *above, first_name = first_path.split("/")[1:]
        with contextlib.ExitStack() as stack:
            fd = stack.enter_context(tree_copy.opened(f"{self._root}/.", _DIRECTORY))
            for each in above:
                fd = stack.enter_context(tree_copy.opened(each, _DIRECTORY, fd))
            os.link(first_name, name, src_dir_fd=fd, dst_dir_fd=directory, follow_symlinks=False)


def _create_special(directory: int, name: str, entry: Entry) -> None:
    if stat.S_ISLNK(entry.mode):
        os.symlink(entry.content, name, dir_fd=directory)
    else:
        umask = os.umask(0)  # A later chmod could follow a link that the machine has put there.
        try:
            os.mknod(name, entry.mode, entry.size, dir_fd=directory)
        finally:
            os.umask(umask)
    os.chown(name, entry.uid, entry.gid, dir_fd=directory, follow_symlinks=False)
    os.utime(name, ns=(entry.mtime_ns, entry.mtime_ns), dir_fd=directory, follow_symlinks=False)


def _set_metadata(fd: int, entry: Entry) -> None:
    os.fchown(fd, entry.uid, entry.gid)  # This comes first, because it clears set-uid bits and capabilities.
    os.fchmod(fd, stat.S_IMODE(entry.mode))
    for name, value in (entry.attributes or {}).items():
        os.setxattr(fd, name, bytes.fromhex(value))
    os.utime(fd, ns=(entry.mtime_ns, entry.mtime_ns))
