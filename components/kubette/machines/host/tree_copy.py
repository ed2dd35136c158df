"""A faithful copy of a machine's disk: owners, modes, times, attributes, hard links, holes, and the whiteouts of
overlays.

It can be brought up to date, so that most of it is made while the machine runs and only the rest while it stands still.
Whoever writes there is not trusted: every step is relative to an open directory, and no link is followed.
"""

import contextlib
import errno
import os
import shutil
import stat
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

from kubette.stdx import holes

_CHUNK_BYTES = 256 << 10
_ZEROS = bytes(_CHUNK_BYTES)
TIME_GRAIN_NS = 1_000_000_000  # Two writes within this time may have the same ctime.
READ = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
CHANGED_MEANWHILE = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EISDIR, errno.ESPIPE, errno.ENXIO, errno.EINVAL)


class TreeCopy:
    """Copies `source` to `target`, which must not exist. A failure raises OSError with the path.

    `on_copied` is called with the size of each piece of a file, and may raise to end the copy.
    """

    def __init__(self, source: Path, target: Path, on_copied: Callable[[int], None] = lambda _: None) -> None:
        self._on_copied = on_copied
        self._source = source
        self._target = target
        target.mkdir(mode=0o700)
        self._settled_before_ns = target.stat().st_ctime_ns - TIME_GRAIN_NS
        self._copied: dict[str, tuple[int, int]] = {}  # maps each path to its inode and ctime when it was copied
        self._first_names: dict[tuple[int, int], str] = {}  # by device and inode
        self._is_draft = False
        self._distrusted: Collection[int] = ()

    def draft(self) -> None:
        """Make a first copy while the source is still being written."""
        self._run(is_draft=True, distrusted=())

    def finish(self, distrusted: Collection[int] = ()) -> None:
        """Complete the copy while nobody writes. `distrusted` inodes, such as mapped ones, change without a ctime."""
        self._run(is_draft=False, distrusted=distrusted)

    def _run(self, is_draft: bool, distrusted: Collection[int]) -> None:
        self._is_draft = is_draft
        self._distrusted = distrusted
        self._first_names = {}
        with (
            opened(self._source, READ | os.O_DIRECTORY) as source,
            opened(self._target, READ | os.O_DIRECTORY) as target,
        ):
            self._folder(source, target, "")

    def _folder(self, source: int, target: int, prefix: str) -> None:
        names = os.listdir(source)
        present = set(os.listdir(target))
        for name in present.difference(names):
            _remove(target, name)
        for name in names:
            try:
                self._entry(source, target, name, prefix + name, name in present)
            except OSError as error:
                if self._is_draft and error.errno in CHANGED_MEANWHILE:
                    continue
                if not str(error.filename).startswith("/"):
                    error.filename = str(self._source / prefix / name)
                raise
        _take_attributes(source, target)

    def _entry(self, source: int, target: int, name: str, path: str, is_present: bool) -> None:
        found = os.lstat(name, dir_fd=source)
        if stat.S_ISDIR(found.st_mode):
            if is_present and not stat.S_ISDIR(os.lstat(name, dir_fd=target).st_mode):
                os.unlink(name, dir_fd=target)
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, 0o700, dir_fd=target)
            with (
                opened(name, READ | os.O_DIRECTORY, source) as inner,
                opened(name, READ | os.O_DIRECTORY, target) as copy,
            ):
                self._folder(inner, copy, f"{path}/")
            return
        stamp = (found.st_ino, found.st_ctime_ns)
        identity = (found.st_dev, found.st_ino)  # A directory of the host may have other file systems below it.
        if not is_present or self._copied.pop(path, None) != stamp or found.st_ino in self._distrusted:
            if is_present:
                _remove(target, name)
            if identity in self._first_names:
                os.link(self._target / self._first_names[identity], name, dst_dir_fd=target, follow_symlinks=False)
            elif stat.S_ISREG(found.st_mode):
                _copy_file(source, target, name, self._on_copied)
            elif stat.S_ISSOCK(found.st_mode):
                return  # Nobody would listen on the copy of a socket.
            else:
                _copy_special(source, target, name, found)
        if found.st_nlink > 1:
            self._first_names.setdefault(identity, path)
        if found.st_ctime_ns < self._settled_before_ns:
            self._copied[path] = stamp


def copy_file(source: Path, directory: Path) -> None:
    """Copy a single regular file into a directory, as faithfully as `TreeCopy` does."""
    with opened(source.parent, os.O_PATH | os.O_CLOEXEC) as old, opened(directory, os.O_PATH | os.O_CLOEXEC) as new:
        _copy_file(old, new, source.name, lambda _: None)


@contextlib.contextmanager
def opened(name: str | Path, flags: int, folder: int | None = None) -> Iterator[int]:
    fd = os.open(name, flags, 0o600, dir_fd=folder)
    try:
        yield fd
    finally:
        os.close(fd)


def _remove(folder: int, name: str) -> None:
    try:
        os.unlink(name, dir_fd=folder)
    except IsADirectoryError:
        shutil.rmtree(name, dir_fd=folder)


def _copy_file(source: int, target: int, name: str, on_copied: Callable[[int], None]) -> None:
    """Copy a file, and turn zeros into holes. etcd's log has 64 MB of them, which its first fsync would write."""
    with (
        opened(name, READ, source) as original,
        opened(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, target) as copy,
    ):
        size = os.fstat(original).st_size
        at = 0
        while (at := holes.next_data(original, at, size)) < size and (chunk := os.pread(original, _CHUNK_BYTES, at)):
            at += len(chunk) if _ZEROS.startswith(chunk) else os.pwrite(copy, chunk, at)
            on_copied(len(chunk))
        os.ftruncate(copy, size)
        _take_attributes(original, copy)


def _copy_special(source: int, target: int, name: str, found: os.stat_result) -> None:
    if stat.S_ISLNK(found.st_mode):
        os.symlink(os.readlink(name, dir_fd=source), name, dir_fd=target)
    else:
        os.mknod(name, found.st_mode, found.st_rdev, dir_fd=target)
        os.chmod(name, stat.S_IMODE(found.st_mode), dir_fd=target)
    os.chown(name, found.st_uid, found.st_gid, dir_fd=target, follow_symlinks=False)
    os.utime(name, ns=(found.st_atime_ns, found.st_mtime_ns), dir_fd=target, follow_symlinks=False)


def _take_attributes(original: int, copy: int) -> None:
    """Copy a file's metadata. The owner comes first, because changing it clears set-uid bits and capabilities."""
    found = os.fstat(original)
    os.fchown(copy, found.st_uid, found.st_gid)
    os.fchmod(copy, stat.S_IMODE(found.st_mode))
    for name, value in extended_attributes(original).items():
        os.setxattr(copy, name, value)
    os.utime(copy, ns=(found.st_atime_ns, found.st_mtime_ns))


def extended_attributes(fd: int) -> dict[str, bytes]:
    """Return the attributes that a copy gets. SELinux's is left out, because the host's policy labels new files."""
    try:
        names = os.listxattr(fd)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        names = []
    return {name: os.getxattr(fd, name) for name in names if name != "security.selinux"}
