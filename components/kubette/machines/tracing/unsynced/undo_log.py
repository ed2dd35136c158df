"""Holds what it takes to undo the unsynced changes of one machine's disk, and undoes them after a power cut."""

import contextlib
import errno
import itertools
import os
import resource
import stat
from collections.abc import Iterable, Sequence

from kubette.machines.disk.lost_writes import Loss, Paths
from kubette.machines.tracing.unsynced import changes, entries
from kubette.machines.tracing.unsynced.changes import Change, Remains, Step
from kubette.machines.tracing.unsynced.contents import PAGE_BYTES, SyncedContent
from kubette.stdx import system_errors

# Beyond these limits, everything counts as synced, as when a kernel runs short of memory and writes its cache.
_OVERWRITTEN_BYTES_MAX = 512 << 20  # They are held in memory.
_DELETED_BYTES_MAX = 2 << 30  # They stay on the host's disk.
_CHANGES_MAX = 50_000
_FILES_MAX = 50_000
_SPARE_DESCRIPTORS = 100
_CAVEATS_MAX = 1000
_OVERFLOW = "there were too many unsynced changes to remember, so the earlier ones were kept"


class UndoLog:
    """The notes about one disk. Its methods take paths that begin at the machine's root, and have no links."""

    def __init__(self, paths: Paths) -> None:
        self.caveats: dict[str, None] = {}
        self._disk = str(paths.disk)
        self._kept = paths.kept
        self._contents: dict[int, SyncedContent] = {}  # by inode
        self._pending = changes.Pending()
        self._numbers = itertools.count()
        self._overwritten_bytes = 0
        self._deleted_bytes = 0
        descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
        self._files_max = min(_FILES_MAX, descriptors_max - _SPARE_DESCRIPTORS)
        self._kept.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._remove_links()

    def add_caveat(self, sentence: str) -> None:
        if len(self.caveats) < _CAVEATS_MAX:
            self.caveats[sentence] = None

    def entry_at(self, path: str) -> changes.Entry | None:
        return entries.read(self._disk + path)

    def will_write(self, path: str, extent: range) -> None:
        """Note that these bytes of a file, or its size, are about to change. Raises OSError."""
        status = os.lstat(self._disk + path)
        if not stat.S_ISREG(status.st_mode):
            return
        self._make_room()
        content = self._contents.get(status.st_ino) or self._open(path, status.st_ino)
        pages = content.pages_of(extent)
        if len(pages) * PAGE_BYTES > _OVERWRITTEN_BYTES_MAX:
            self.add_caveat(f"a change of {path} was too large to remember, so it was kept")
            self._drop_content(status.st_ino)
            return
        self._overwritten_bytes -= content.saved_bytes
        try:
            content.save(pages)
        finally:
            self._overwritten_bytes += content.saved_bytes

    def _open(self, path: str, inode: int) -> SyncedContent:
        content = SyncedContent(self._disk + path)
        if content.status.st_ino != inode or not content.path().startswith(f"{self._disk}/"):
            content.close()
            raise OSError(errno.ESTALE, "it was replaced meanwhile")
        self._contents[inode] = content
        return content

    def begin_change(self, paths: Sequence[str], may_remove: bool) -> Change:
        """Look at the paths of a call before it runs. It `may_remove` the entry at the last one. Raises OSError."""
        self._make_room()
        change = Change(next(self._numbers), tuple(Step(path, self.entry_at(path), None) for path in paths))
        last = change.steps[-1]
        if last.before is None or not may_remove:
            return change
        remains = entries.keep(self._disk + last.path, last.before, f"{self._kept}/{change.number}")
        self._deleted_bytes += remains.size
        return change._replace(remains=remains)

    def finish_change(self, begun: Change) -> None:
        """Note what the call has done, which is nothing if it has failed. Raises OSError."""
        change = begun._replace(steps=tuple(step._replace(after=self.entry_at(step.path)) for step in begun.steps))
        last = change.steps[-1]
        if any(changes.is_same_file(last.before, step.after) for step in change.steps):
            self._release([change])  # The file still has a name, and must not seem to have two.
            change = change._replace(remains=Remains())
        if any(step.before != step.after for step in change.steps):
            self._pending.add(change)
            if last.after is None:
                self._release(self._pending.take_short_lived(last.path))

    def keep_names(self, paths: Iterable[str]) -> None:
        """Make the changes at, above and below these paths durable."""
        self._commit(self._pending.take_related(paths))

    def sync(self, path: str, inode: int) -> None:
        """Make a file or a directory durable. `path` may be empty if it is not known."""
        if inode in self._contents:
            path = path or self._path_of(self._contents[inode])
            self._drop_content(inode)
        self._commit(self._pending.take_synced(path, inode))

    def sync_all(self) -> None:
        for inode in list(self._contents):
            self._drop_content(inode)
        self._release(self._pending.take_all())

    def undo_all(self) -> list[Loss]:
        """Undo all that is not durable. No process of the machine may be left."""
        written = self._undo_contents()
        losses = []
        for step, words in changes.describe(self._undo_names()):
            loss = written.pop(step.after.inode, None) if step.after else None
            losses.append(Loss(loss.path, loss.bytes, words) if loss else Loss(step.path, 0, words))
        return losses + list(written.values())

    def close(self) -> None:
        self.sync_all()
        with contextlib.suppress(OSError):  # The next start of the cluster removes what is left.
            self._remove_links()

    def _remove_links(self) -> None:
        for link in self._kept.iterdir():
            link.unlink()

    def _undo_contents(self) -> dict[int, Loss]:
        losses = {}
        self._drop_deleted()
        for inode, content in self._contents.items():
            path = self._path_of(content)
            entry = self.entry_at(path)
            change = "its truncation" if content.growth() < 0 else ""
            try:
                loss = Loss(path, content.restore(), change)
            except OSError as error:
                self.add_caveat(f"{path} keeps unsynced data: {system_errors.cause(error)}")
                continue
            # Nobody misses the data of a file that had been deleted or replaced.
            if (loss.bytes or loss.change) and entry and entry.inode == inode:
                losses[inode] = loss
        return losses

    def _undo_names(self) -> list[Change]:
        undone = []
        while self._pending:
            change = self._pending.take_newest()
            try:
                entries.undo(self._disk, change)
            except OSError as error:
                self.add_caveat(f"a change of {change.steps[-1].path} was kept: {system_errors.cause(error)}")
                self.keep_names(step.path for step in change.steps)
            else:
                undone.append(change)
        return undone

    def _path_of(self, content: SyncedContent) -> str:
        return content.path().removeprefix(self._disk)

    def _make_room(self) -> None:
        if self._is_full():
            self._drop_deleted()
        if self._is_full():
            self.add_caveat(_OVERFLOW)
            self.sync_all()

    def _is_full(self) -> bool:
        return (
            self._overwritten_bytes > _OVERWRITTEN_BYTES_MAX
            or self._deleted_bytes > _DELETED_BYTES_MAX
            or len(self._pending) >= _CHANGES_MAX
            or len(self._contents) >= self._files_max
        )

    def _commit(self, durable: Sequence[Change]) -> None:
        for change in durable:
            # ext4 writes a file's data before a rename that replaces another file (its option auto_da_alloc).
            file = changes.replacing_file(change)
            if file and file.inode in self._contents:
                self._drop_content(file.inode)
        self._release(durable)

    def _release(self, settled: Iterable[Change]) -> None:
        """Free the files that these changes have removed, because they will not come back."""
        for change in settled:
            removed = change.steps[-1].before
            if removed and change.remains.link:
                self._deleted_bytes -= change.remains.size
                with contextlib.suppress(OSError):
                    os.unlink(change.remains.link)
                if removed.inode in self._contents and self._contents[removed.inode].is_deleted():
                    self._drop_content(removed.inode)

    def _drop_deleted(self) -> None:
        for inode, content in list(self._contents.items()):
            if content.is_deleted():
                self._drop_content(inode)

    def _drop_content(self, inode: int) -> None:
        content = self._contents.pop(inode)
        self._overwritten_bytes -= content.saved_bytes
        content.close()
