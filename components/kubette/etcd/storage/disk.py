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

    def open_locked(self, path: Path, create: bool = True) -> int: ...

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

    def _locate(self, path: Path) -> tuple[int | None, Path]:
        """Return the open directory in which to look a path up, if there is one, and the path relative to it."""
        return None, path

    @contextlib.contextmanager
    def _at(self, path: Path) -> Iterator[tuple[int | None, Path]]:
        """Locate a path for a system call, and let that call's error name the whole path."""
        try:
            yield self._locate(path)
        except OSError as error:
            error.filename = str(path)
            raise

    def open(self, path: Path | str, flags: int) -> int:
        """Open a file as `os.open` does. Only its owner may use a new one."""
        with self._at(Path(path)) as (directory, name):
            return os.open(name, flags, 0o600, dir_fd=directory)

    def _status(self, path: Path) -> os.stat_result | None:
        try:
            with self._at(path) as (directory, name):
                return os.stat(name, dir_fd=directory)
        except (FileNotFoundError, NotADirectoryError):
            return None

    @contextlib.contextmanager
    def _directory(self, path: Path) -> Iterator[int]:
        fd = self.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            yield fd
        finally:
            os.close(fd)

    def exists(self, path: Path) -> bool:
        return self._status(path) is not None

    def names(self, directory: Path) -> list[str]:
        with self._directory(directory) as fd:
            return sorted(os.listdir(fd))

    def make_directory(self, path: Path) -> None:
        """Create a directory and its parents durably. The directory may already exist."""
        missing = [each for each in (path, *path.parents) if not each.exists()]
        path.mkdir(parents=True, exist_ok=True, mode=0o700)
        for each in reversed(missing):
            self.sync_directory(each.parent)

    def read(self, path: Path) -> bytes:
        with open(path, "rb", opener=self.open) as file:
            return file.read()

    @contextlib.contextmanager
    def mapped(self, path: Path) -> Iterator[bytes | mmap.mmap]:
        """Map the whole file read-only, so that it need not be loaded into memory."""
        with open(path, "rb", opener=self.open) as file:
            if os.fstat(file.fileno()).st_size == 0:
                yield b""
                return
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
                yield content

    @contextlib.contextmanager
    def create(self, path: Path) -> Iterator[BinaryIO]:
        """Create an empty file, and open it for reading and writing."""
        with open(path, "w+b", opener=self.open) as file:
            os.fchmod(file.fileno(), 0o600)
            yield file

    def open_locked(self, path: Path, create: bool = True) -> int:
        """Open a file for writing, and lock it. Raises BlockingIOError if another process has the lock."""
        fd = self.open(path, os.O_RDWR | (os.O_CREAT if create else 0))
        try:
            lock(fd)
        except BlockingIOError:
            os.close(fd)
            raise
        return fd

    def is_named(self, fd: int, path: Path) -> bool:
        """Return whether `path` still leads to the open file."""
        status = self._status(path)
        return status is not None and os.path.samestat(os.fstat(fd), status)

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
        with open(source, "rb", opener=self.open) as original, self.create(target) as copy:
            shutil.copyfileobj(original, copy)

    def rename(self, source: Path, target: Path) -> None:
        """Rename `source` to `target`, replacing `target` if it exists."""
        target_directory, target_name = self._locate(target)
        with self._at(source) as (directory, name):
            os.rename(name, target_name, src_dir_fd=directory, dst_dir_fd=target_directory)

    def remove(self, path: Path) -> None:
        """Remove the file if it exists."""
        with contextlib.suppress(FileNotFoundError), self._at(path) as (directory, name):
            os.unlink(name, dir_fd=directory)

    def remove_tree(self, path: Path) -> None:
        shutil.rmtree(path, ignore_errors=True)

    def sync_directory(self, path: Path) -> None:
        with self._directory(path) as fd:
            os.fsync(fd)

    def write_atomic(self, path: Path, content: bytes) -> None:
        """Replace a file atomically and durably."""
        temporary = path.with_name(f".{path.name}.tmp")
        try:
            with self.create(temporary) as file:
                file.write(content)
                file.flush()
                self.sync(file.fileno())
            self.rename(temporary, path)
        except OSError:
            self.remove(temporary)
            raise
        self.sync_directory(path.parent)


SYSTEM_DISK = SystemDisk()
