"""Remembers the synced content of a file that is being changed, and puts it back."""

import os
import stat

from kubette.kernel import inode_flags
from kubette.stdx import holes

PAGE_BYTES = 4096
_EMPTY_PAGE = bytes(PAGE_BYTES)
_CHUNK_BYTES = 1 << 20
# While we had the file open for writing, nobody could execute it. And we must not wait for a lease.
_OPEN_FLAGS = os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC


class SyncedContent:
    """What a power cut leaves of a file: its size, and the pages that have been changed since its last sync.

    `path` must not be a link, unless it `is_descriptor` in /proc. Raises OSError.
    """

    def __init__(self, path: str, is_descriptor: bool = False) -> None:
        self._fd = os.open(path, _OPEN_FLAGS if is_descriptor else _OPEN_FLAGS | os.O_NOFOLLOW)
        self.status = os.fstat(self._fd)  # at the last sync or commit
        self.needs_blocks = False  # Its sync will have to change the metadata too.
        self._pages: dict[int, bytes] = {}  # by their offsets
        self._size = self.status.st_size
        self._zeros_from = self._size  # A new size can be durable without the data below it.
        self._uncommitted_sizes: list[int] = []  # the smallest and the last
        self._growing_to = 0  # The last write may take the size in the journal up to here.

    @property
    def saved_bytes(self) -> int:
        return len(self._pages) * PAGE_BYTES

    def path(self) -> str:
        """Return the file's path on the host, which follows renames."""
        return os.readlink(f"/proc/self/fd/{self._fd}").removesuffix(" (deleted)")

    def reopen(self, path: str) -> None:
        """Hold the file by this name from now on."""
        fd = os.open(path, _OPEN_FLAGS | os.O_NOFOLLOW)
        if os.path.sameopenfile(fd, self._fd):
            fd, self._fd = self._fd, fd
        os.close(fd)

    def is_deleted(self) -> bool:
        return not os.fstat(self._fd).st_nlink

    def is_synchronous(self) -> bool:
        return bool(inode_flags.of_descriptor(self._fd) & inode_flags.SYNCHRONOUS)

    def pages_of(self, extent: range) -> range:
        """Return the offsets of the synced pages that a change of these bytes would touch."""
        end = min(extent.stop, self._zeros_from)
        return range(extent.start - extent.start % PAGE_BYTES, end if extent.start < end else 0, PAGE_BYTES)

    def save(self, offsets: range) -> None:
        for offset in offsets:
            if offset not in self._pages:
                page = os.pread(self._fd, min(PAGE_BYTES, self._zeros_from - offset), offset)
                self._pages[offset] = _EMPTY_PAGE if page == _EMPTY_PAGE else page

    def may_lack_blocks(self, extent: range) -> bool:
        """Return whether these saved bytes lie beyond the synced data, or in what may be a hole."""
        if not extent or extent.stop > self._zeros_from:
            return True
        return any(_EMPTY_PAGE.startswith(self._pages[offset]) for offset in self.pages_of(extent))

    def note_write(self, extent: range) -> None:
        """Note a write, whose extent is empty if it appends.

        ext4 puts the new size into its journal at once if the file grows within a block that it has already. That is
        why logs end in zeros after a power cut.
        """
        size = self.present_size()
        is_at_end = not extent or (extent.start < _end_of_page(size) and extent.stop > size)
        if is_at_end and self.is_inside_synced_page(size):
            self._growing_to = _end_of_page(size)

    def settle(self) -> None:
        """Look at what the last write has done. Call this before the next change."""
        if self._growing_to:
            self.note_size(min(self.present_size(), self._growing_to))
            self._growing_to = 0

    def note_size(self, size: int) -> None:
        """Note a size that the next commit makes durable, as after a truncation."""
        self._uncommitted_sizes = [min([size, *self._uncommitted_sizes]), size]

    def journaled_size(self) -> int:
        """Return the size that the next commit would make durable."""
        return self._uncommitted_sizes[-1] if self._uncommitted_sizes else self._size

    def present_size(self) -> int:
        return os.fstat(self._fd).st_size

    def is_inside_synced_page(self, offset: int) -> bool:
        return bool(offset % PAGE_BYTES) and offset - offset % PAGE_BYTES < self._zeros_from

    def commit(self) -> None:
        """Make the file's metadata durable, but not its data."""
        self.settle()
        self.status = os.fstat(self._fd)
        if self._uncommitted_sizes:
            smallest, self._size = self._uncommitted_sizes
            self._zeros_from = min(self._zeros_from, smallest)
            self._uncommitted_sizes = []

    def growth(self) -> int:
        return self.present_size() - self._size

    def restore(self) -> int:
        """Put the synced content back. Return how many bytes that has removed or changed."""
        lost = max(0, self.growth()) + self._count_data(self._zeros_from, self._size)
        mode = os.fstat(self._fd).st_mode
        with open(f"/proc/self/fd/{self._fd}", "r+b") as file:
            for offset, saved in sorted(self._pages.items()):
                page = saved[: max(0, self._zeros_from - offset)]
                found = os.pread(self._fd, len(page), offset)
                lost += _count_differences(page[: len(found)], found)
                if found.ljust(len(page), b"\0") != page:
                    file.seek(offset)
                    file.write(page)
            file.truncate(self._zeros_from)
            file.truncate(self._size)
        if mode & (stat.S_ISUID | stat.S_ISGID):  # A write may have cleared these bits.
            os.chmod(self._fd, stat.S_IMODE(mode))
        os.utime(self._fd, ns=(self.status.st_atime_ns, self.status.st_mtime_ns))
        return lost

    def _count_data(self, start: int, end: int) -> int:
        """Count the bytes that are not zero."""
        count = 0
        for extent in holes.extents(self._fd, start, end):
            for at in extent[::_CHUNK_BYTES]:
                chunk = os.pread(self._fd, min(_CHUNK_BYTES, extent.stop - at), at)
                count += len(chunk) - chunk.count(0)
        return count

    def close(self) -> None:
        os.close(self._fd)


def _end_of_page(offset: int) -> int:
    return offset + -offset % PAGE_BYTES


def _count_differences(one: bytes, other: bytes) -> int:
    difference = int.from_bytes(one) ^ int.from_bytes(other)
    return len(one) - difference.to_bytes(len(one)).count(0)
