"""The file `member/snap/db` of a running member. Counterpart of upstream's backend.

A member needs only its log and its last snapshot to restart. But the manuals of etcd and Kubernetes allow a copy of
this file as a backup, so it must be recent and readable at every moment.

Most commits append the new revisions, sync them, and then point the older meta page at them. No other page is ever
overwritten. So whoever reads the file from its start, as `cp` does, gets the state of the meta page that they read
first. A compaction cannot be appended. The file is then written anew under another name, and renamed.

A directory that is restored under a running member is out of its reach (see `pinned_disk`). But somebody may also put
a backup in place of this one file, and Linux has no rename that replaces only a given file. So the member holds its
file from before it reads it, and writes only while the name leads to that file, as the member left it.
"""

import contextlib
import errno
from pathlib import Path

from kubette.etcd.storage import bbolt, snapshotter
from kubette.etcd.storage.disk import Disk

# tar and scp note a file's size before they read it. With this room at its end, they also get a commit in between.
SPARE_BYTES = 256 << 10
# The file is written anew when its unused pages exceed both this and the pages in use.
UNUSED_BYTES_MIN = 1 << 20


class DatabaseFile:
    """Writes images to the file at `path`. One thread at a time may use it."""

    def __init__(self, path: Path, disk: Disk) -> None:
        self.path = path
        self.fsyncs = True  # `--unsafe-no-fsync` turns it off.
        self._disk = disk
        self._fd: int | None = None
        self._size = 0  # as this member left the file
        self._layout: bbolt.Layout | None = None  # known only for a file that this process has written

    def hold(self) -> None:
        """Take the file at the path, if there is one, as this member's, and lock it against bbolt's other users.

        Raises BlockingIOError while one of them has it.
        """
        self.close()
        with contextlib.suppress(FileNotFoundError):
            self._fd = self._disk.open_locked(self.path, create=False)
            self._size = self._disk.size(self._fd)

    def close(self) -> None:
        if self._fd is not None:
            self._disk.close(self._fd)
        self._fd = None
        self._layout = None

    @property
    def can_append(self) -> bool:
        layout = self._layout
        return layout is not None and layout.size - layout.size_in_use <= max(layout.size_in_use, UNUSED_BYTES_MIN)

    def rewrite(self, image: snapshotter.Image) -> None:
        """Replace the file by a whole image, durably. Raises OSError, with ESTALE if the file is no longer ours."""
        self._layout = None
        layout = bbolt.Layout()
        snapshotter.write_database(self.path, image, self._disk, layout, install=self.replace_by)
        assert self._fd is not None, self.path
        self._reserve(self._fd, layout.size)
        self._layout = layout

    def replace_by(self, source: Path) -> None:
        """Rename a database over this member's file, and hold it. Raises OSError as `rewrite` does."""
        # It is locked first, so that no tool can take it once it has the name.
        fd = self._disk.open_locked(source, create=False)
        try:
            self._check_is_ours()
            self._disk.rename(source, self.path)
        except OSError:
            self._disk.close(fd)
            raise
        self.close()
        self._fd = fd
        self._size = self._disk.size(fd)

    def append(self, image: snapshotter.Image) -> None:
        """Add an image that has only the revisions since the last one, durably. Raises OSError."""
        fd = self._fd
        layout = self._layout
        assert fd is not None, self.path
        assert layout is not None, self.path
        self._layout = None  # After a failure, it would no longer describe the file.
        self._check_is_ours()
        writes = layout.commit(image.buckets(), growing=b"key")
        self._reserve(fd, layout.size)
        for offset, data in writes:
            written = 0
            while written < len(data):
                written += self._disk.write_at(fd, memoryview(data)[written:], offset + written)
                self._size = max(self._size, offset + written)
            if self.fsyncs:
                self._disk.sync_data(fd)
        self._layout = layout

    def _check_is_ours(self) -> None:
        """Notice a backup in place of the file. One of exactly the same size that is copied into it goes unnoticed."""
        if self._fd is None:
            is_ours = not self._disk.exists(self.path)
        else:
            is_ours = self._disk.is_named(self._fd, self.path) and self._disk.size(self._fd) == self._size
        if not is_ours:
            raise OSError(errno.ESTALE, "the file was moved, deleted or replaced while etcd ran", str(self.path))

    def _reserve(self, fd: int, size: int) -> None:
        try:
            self._disk.allocate(fd, size + SPARE_BYTES)
        finally:
            self._size = self._disk.size(fd)  # A full disk may have granted a part.
