"""Remembers the synced content of a file that is being changed, and puts it back."""

import os
import stat

PAGE_BYTES = 4096
_EMPTY_PAGE = bytes(PAGE_BYTES)


class SyncedContent:
    """A file's size at its last sync, and the pages that have been changed since. Raises OSError."""

    def __init__(self, path: str) -> None:
        # While we had the file open for writing, nobody could execute it. And we must not wait for a lease.
        self._fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC)
        self.status = os.fstat(self._fd)
        self._pages: dict[int, bytes] = {}  # by their offsets

    @property
    def saved_bytes(self) -> int:
        return len(self._pages) * PAGE_BYTES

    def path(self) -> str:
        """Return the file's path on the host, which follows renames."""
        return os.readlink(f"/proc/self/fd/{self._fd}").removesuffix(" (deleted)")

    def is_deleted(self) -> bool:
        return not os.fstat(self._fd).st_nlink

    def pages_of(self, extent: range) -> range:
        """Return the offsets of the synced pages that a change of these bytes would touch."""
        end = min(extent.stop, self.status.st_size)
        return range(extent.start - extent.start % PAGE_BYTES, end if extent.start < end else 0, PAGE_BYTES)

    def save(self, offsets: range) -> None:
        for offset in offsets:
            if offset not in self._pages:
                page = os.pread(self._fd, min(PAGE_BYTES, self.status.st_size - offset), offset)
                self._pages[offset] = _EMPTY_PAGE if page == _EMPTY_PAGE else page

    def growth(self) -> int:
        return os.fstat(self._fd).st_size - self.status.st_size

    def restore(self) -> int:
        """Put the synced content back. Return how many bytes that has removed or changed."""
        lost = max(0, self.growth())
        mode = os.fstat(self._fd).st_mode
        with open(f"/proc/self/fd/{self._fd}", "r+b") as file:
            for offset, page in sorted(self._pages.items()):
                found = os.pread(self._fd, len(page), offset)
                lost += _count_differences(page[: len(found)], found)
                if found.ljust(len(page), b"\0") != page:
                    file.seek(offset)
                    file.write(page)
            file.truncate(self.status.st_size)
        if mode & (stat.S_ISUID | stat.S_ISGID):  # A write may have cleared these bits.
            os.chmod(self._fd, stat.S_IMODE(mode))
        os.utime(self._fd, ns=(self.status.st_atime_ns, self.status.st_mtime_ns))
        return lost

    def close(self) -> None:
        os.close(self._fd)


def _count_differences(one: bytes, other: bytes) -> int:
    difference = int.from_bytes(one) ^ int.from_bytes(other)
    return len(one) - difference.to_bytes(len(one)).count(0)
