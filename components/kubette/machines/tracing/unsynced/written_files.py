"""The files of one disk that have unsynced data."""

import errno
import os
from collections.abc import Iterator

from kubette.machines.tracing.unsynced.contents import SyncedContent


class WrittenFiles:
    """Holds the synced content of each, by its inode. `disk` is the machine's root on the host."""

    def __init__(self, disk: str) -> None:
        self.saved_bytes = 0
        self._disk = disk
        self._contents: dict[int, SyncedContent] = {}
        self._borrowed: dict[int, str] = {}  # the files without a known name, each with its writer's descriptor

    def __len__(self) -> int:
        return len(self._contents)

    def __iter__(self) -> Iterator[SyncedContent]:
        return iter(list(self._contents.values()))

    def get(self, inode: int) -> SyncedContent | None:
        return self._contents.get(inode)

    def open(self, path: str, inode: int, descriptor: str) -> SyncedContent:
        """Begin to hold a file by its path, or else by a task's `descriptor` in /proc. Raises OSError.

        A path is better, because a descriptor keeps one of the machine's mounts busy.
        """
        content = SyncedContent(descriptor or self._disk + path, is_descriptor=bool(descriptor))
        is_on_disk = bool(descriptor) or content.path().startswith(f"{self._disk}/")
        if content.status.st_ino != inode or not is_on_disk:
            content.close()
            raise OSError(errno.ESTALE, "it was replaced meanwhile")
        self._contents[inode] = content
        if descriptor:
            self.drop_abandoned()
            self._borrowed[inode] = descriptor
        return content

    def note_name(self, path: str, inode: int) -> None:
        """Note that a file has got this name. Raises OSError."""
        if inode in self._contents:
            self._contents[inode].reopen(self._disk + path)
            self._borrowed.pop(inode, None)

    def path_of(self, content: SyncedContent) -> str:
        return content.path().removeprefix(self._disk)

    def save(self, content: SyncedContent, pages: range) -> None:
        """Save the synced content of these pages. Raises OSError."""
        self.saved_bytes -= content.saved_bytes
        try:
            content.save(pages)
        finally:
            self.saved_bytes += content.saved_bytes

    def drop(self, inode: int) -> None:
        """Let a file keep its present content."""
        self._borrowed.pop(inode, None)
        if content := self._contents.pop(inode, None):
            self.saved_bytes -= content.saved_bytes
            content.close()

    def drop_all(self) -> None:
        for inode in list(self._contents):
            self.drop(inode)

    def drop_if_deleted(self, inode: int) -> None:
        if inode in self._contents and self._contents[inode].is_deleted():
            self.drop(inode)

    def drop_deleted(self) -> None:
        for inode in list(self._contents):
            self.drop_if_deleted(inode)

    def drop_abandoned(self) -> None:
        """Free the space of the temporary files that their writers have closed."""
        for inode, descriptor in list(self._borrowed.items()):
            if not _leads_to(descriptor, inode):
                self.drop_if_deleted(inode)


def _leads_to(descriptor: str, inode: int) -> bool:
    try:
        # The number may stand for a file on NFS by now, which we must not touch.
        return os.readlink(descriptor).endswith(" (deleted)") and os.stat(descriptor).st_ino == inode
    except OSError:
        return False
