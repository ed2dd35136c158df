"""Every call by which a member reads and writes its files; a simulation hands in a disk that loses and fails as real
ones do.

What is written is durable after `sync` (of a file) and `sync_directory` (of a name made, changed or removed), and not
before. Each disk has its own integer descriptors. Errors are OSErrors.
"""

import contextlib
import errno
import fcntl
import mmap
import os
import shutil
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, Protocol

from kubette.stdx import files

Buffer = bytes | memoryview
# struct flock: type, whence, start, length, pid
_WHOLE_FILE = struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0)


def lock(fd: int, *, wait: bool = False) -> None:
    """Lock a file against every etcd until `fd` is closed.

    If it is already locked, block if `wait` is set, and otherwise raise BlockingIOError.

    etcd locks its log with fcntl and its database with flock, and the two kinds of lock do not see each other. A read
    lock keeps writers out, and also works on a read-only disk.
    """
    fcntl.flock(fd, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW if wait else fcntl.F_OFD_SETLK, _WHOLE_FILE)


class Disk(Protocol):
    """See SystemDisk."""

    def exists(self, path: Path) -> bool: ...

    def names(self, directory: Path) -> list[str]: ...

    def make_directory(self, path: Path) -> None: ...

    def read(self, path: Path) -> bytes: ...

    def mapped(self, path: Path) -> "contextlib.AbstractContextManager[bytes | mmap.mmap]": ...

    def create(self, path: Path) -> "contextlib.AbstractContextManager[BinaryIO]": ...

    def open_locked(self, path: Path) -> int: ...

    def is_named(self, fd: int, path: Path) -> bool: ...

    def size(self, fd: int) -> int: ...

    def write_at(self, fd: int, data: Buffer, offset: int) -> int: ...

    def sync_data(self, fd: int) -> None: ...

    def sync(self, fd: int) -> None: ...

    def truncate(self, fd: int, size: int) -> None: ...

    def allocate(self, fd: int, size: int) -> None: ...

    def close(self, fd: int) -> None: ...

    def copy(self, source: Path, target: Path) -> None: ...

    def rename(self, source: Path, target: Path) -> None: ...

    def remove(self, path: Path) -> None: ...

    def remove_tree(self, path: Path) -> None: ...

    def sync_directory(self, path: Path) -> None: ...

    def write_atomic(self, path: Path, content: bytes) -> None: ...


class SystemDisk:
    """The machine's own files."""

    def exists(self, path: Path) -> bool:
        return path.exists()

    def names(self, directory: Path) -> list[str]:
        # glob would treat an unreadable directory as an empty one.
        return sorted(os.listdir(directory))

    def make_directory(self, path: Path) -> None:
        """Create a directory and its parents durably. The directory may already exist."""
        missing = [each for each in (path, *path.parents) if not each.exists()]
        path.mkdir(parents=True, exist_ok=True, mode=0o700)
        for each in reversed(missing):
            self.sync_directory(each.parent)

    def read(self, path: Path) -> bytes:
        return path.read_bytes()

    @contextlib.contextmanager
    def mapped(self, path: Path) -> Iterator[bytes | mmap.mmap]:
        """Map the whole file read-only, so that it need not be loaded into memory."""
        with path.open("rb") as file:
            if os.fstat(file.fileno()).st_size == 0:
                yield b""
                return
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
                yield content

    @contextlib.contextmanager
    def create(self, path: Path) -> Iterator[BinaryIO]:
        """Create an empty file, and open it for reading and writing."""
        with path.open("w+b") as file:
            os.fchmod(file.fileno(), 0o600)
            yield file

    def open_locked(self, path: Path) -> int:
        """Open or create a file for writing, and lock it. Raises BlockingIOError if another process has the lock."""
        fd = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            lock(fd)
        except BlockingIOError:
            os.close(fd)
            raise
        return fd

    def is_named(self, fd: int, path: Path) -> bool:
        """Return whether `path` still leads to the open file."""
        try:
            return os.path.samestat(os.fstat(fd), path.stat())
        except FileNotFoundError:
            return False

    def size(self, fd: int) -> int:
        return os.fstat(fd).st_size

    def write_at(self, fd: int, data: Buffer, offset: int) -> int:
        """Write data at an offset, and return the number of bytes written."""
        return os.pwrite(fd, data, offset)

    def sync_data(self, fd: int) -> None:
        """Make the content durable, along with only the metadata that is needed to read it."""
        os.fdatasync(fd)

    def sync(self, fd: int) -> None:
        os.fsync(fd)

    def truncate(self, fd: int, size: int) -> None:
        os.ftruncate(fd, size)

    def allocate(self, fd: int, size: int) -> None:
        """Reserve room, so that `sync_data` need not write the file's size each time."""
        try:
            os.posix_fallocate(fd, 0, size)
        except OSError as error:
            # Without fallocate, the file grows as it is written. A full disk is reported at once.
            if error.errno == errno.ENOSPC:
                raise
            os.ftruncate(fd, size)

    def close(self, fd: int) -> None:
        os.close(fd)

    def copy(self, source: Path, target: Path) -> None:
        shutil.copyfile(source, target)

    def rename(self, source: Path, target: Path) -> None:
        """Rename `source` to `target`, replacing `target` if it exists."""
        os.rename(source, target)

    def remove(self, path: Path) -> None:
        """Remove the file if it exists."""
        path.unlink(missing_ok=True)

    def remove_tree(self, path: Path) -> None:
        shutil.rmtree(path, ignore_errors=True)

    def sync_directory(self, path: Path) -> None:
        files.fsync_directory(path)

    def write_atomic(self, path: Path, content: bytes) -> None:
        """Replace a file atomically and durably."""
        files.write_atomic(path, content, mode=0o600, durable=True)


SYSTEM_DISK = SystemDisk()
