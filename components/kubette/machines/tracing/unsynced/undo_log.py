"""Holds what it takes to undo the unsynced changes of one machine's disk, and undoes them after a power cut."""

import contextlib
import itertools
import os
import resource
import stat
from collections.abc import Iterable, Sequence

from kubette.kernel import inode_flags
from kubette.machines.disk.lost_writes import Loss, Paths
from kubette.machines.tracing.unsynced import changes, entries
from kubette.machines.tracing.unsynced.changes import Change, Remains, Step
from kubette.machines.tracing.unsynced.contents import PAGE_BYTES
from kubette.machines.tracing.unsynced.transaction import Transaction
from kubette.machines.tracing.unsynced.written_files import WrittenFiles
from kubette.stdx import system_errors

# Beyond these limits, everything counts as synced, as when a kernel runs short of memory and writes its cache.
_OVERWRITTEN_BYTES_MAX = 512 << 20  # They are held in memory.
_DELETED_BYTES_MAX = 2 << 30  # They stay on the host's disk.
_CHANGES_MAX = 50_000
_FILES_MAX = 50_000
_SPARE_DESCRIPTORS = 100
_CAVEATS_MAX = 1000  # and as many paths for each
_OVERFLOW = "there were too many unsynced changes to remember, so the earlier ones were kept"
_SYNCS_ITS_NAMES = inode_flags.SYNCHRONOUS | inode_flags.SYNCHRONOUS_DIRECTORY


class UndoLog:
    """The notes about one disk. Its methods take paths that begin at the machine's root, and have no links."""

    def __init__(self, paths: Paths) -> None:
        self.caveats: dict[str, set[str]] = {}  # what could not be tested, with the files that it concerns
        self._disk = str(paths.disk)
        self._kept = paths.kept
        self._files = WrittenFiles(self._disk)
        self._pending = changes.Pending()
        self._transaction = Transaction()
        self._numbers = itertools.count()
        self._deleted_bytes = 0
        descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
        self._files_max = min(_FILES_MAX, descriptors_max - _SPARE_DESCRIPTORS)
        self._kept.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._remove_links()

    def add_caveat(self, sentence: str, path: str = "") -> None:
        if sentence in self.caveats or len(self.caveats) < _CAVEATS_MAX:
            paths = self.caveats.setdefault(sentence, set())
            if path and len(paths) < _CAVEATS_MAX:
                paths.add(path)

    def entry_at(self, path: str) -> changes.Entry | None:
        return entries.read(self._disk + path)

    def has_notes_on(self, path: str, inode: int) -> bool:
        """Return whether a sync of this file or directory would keep anything that is noted."""
        return self._files.get(inode) is not None or self._pending.concerns(path, inode)

    def is_synchronous(self, inode: int) -> bool:
        """Return whether the kernel syncs every change of a file, of which `will_write` has just been told."""
        content = self._files.get(inode)
        return content is not None and content.is_synchronous()

    def will_write(self, path: str, extent: range, descriptor: str = "", is_resizing: bool = False) -> None:
        """Note that these bytes of a file, or its size, are about to change. Raises OSError.

        A file that has lost the name `path` needs a task's `descriptor` in /proc. A call that `is_resizing` writes no
        data, and is followed by `note_size`.
        """
        status = os.stat(descriptor) if descriptor else os.lstat(self._disk + path)
        if not stat.S_ISREG(status.st_mode):
            return
        self._make_room()
        content = self._files.get(status.st_ino) or self._files.open(path, status.st_ino, descriptor)
        content.settle()
        pages = content.pages_of(extent)
        if len(pages) * PAGE_BYTES > _OVERWRITTEN_BYTES_MAX:
            self.add_caveat("a change was too large to remember, so it was kept", path)
            self._files.drop(status.st_ino)
            return
        self._files.save(content, pages)
        if not is_resizing:
            content.note_write(extent)
            # ext4 fills a gap after the file's end with zeros, and writes that page with the next commit.
            if extent.start > status.st_size and content.is_inside_synced_page(status.st_size):
                self.note_writeback(status.st_ino)
        reshapes = content.may_lack_blocks(extent)
        content.needs_blocks |= reshapes
        self._transaction.note(status.st_ino, reshapes)

    def note_size(self, inode: int, before: int, after: int) -> None:
        """Note that a file was truncated or extended, of which `will_write` was told before."""
        content = self._files.get(inode)
        if content is None:  # The change cannot be undone.
            self.commit()
            return
        self._transaction.note(inode, reshapes=True)
        content.note_size(after)
        # ext4 writes a file that was emptied when it is closed (auto_da_alloc), and a page that it has cut in two
        # with the next commit.
        if not after or content.is_inside_synced_page(min(before, after)):
            self.note_writeback(inode)

    def note_allocation(self, inode: int, end: int) -> None:
        """Note that a file has got blocks up to here. Its unsynced data may have made it longer already."""
        content = self._files.get(inode)
        if content and content.journaled_size() < end <= content.present_size():
            self.note_size(inode, content.journaled_size(), end)

    def note_writeback(self, inode: int) -> None:
        """Note that the kernel has begun to write a file's data, so that the next sync of any file keeps it."""
        if self._files.get(inode):
            self._transaction.being_written.add(inode)

    def begin_change(self, paths: Sequence[str], may_remove: bool, sets_attributes: bool = False) -> Change:
        """Look at the paths of a call before it runs. It `may_remove` the entry at the last one. Raises OSError."""
        self._make_room()
        change = Change(next(self._numbers), tuple(Step(path, self.entry_at(path), None) for path in paths))
        last = change.steps[-1]
        if last.before and sets_attributes:
            return change._replace(remains=self._durable_attributes(last.path, last.before))
        if last.before is None or not may_remove:
            return change
        remains = entries.keep(self._disk + last.path, last.before, f"{self._kept}/{change.number}")
        self._deleted_bytes += remains.size
        return change._replace(remains=remains)

    def _durable_attributes(self, path: str, entry: changes.Entry) -> Remains:
        remains = entries.attributes_of(self._disk + path, entry)
        if content := self._files.get(entry.inode):  # Its present times come from unsynced writes.
            return remains._replace(times_ns=(content.status.st_atime_ns, content.status.st_mtime_ns))
        return remains

    def finish_change(self, begun: Change) -> None:
        """Note what the call has done, which is nothing if it has failed. Raises OSError."""
        change = begun._replace(steps=tuple(step._replace(after=self.entry_at(step.path)) for step in begun.steps))
        last = change.steps[-1]
        if change.remains.link and any(changes.is_same_file(last.before, step.after) for step in change.steps):
            self._release([change])  # The file still has a name, and must not seem to have two.
            change = change._replace(remains=Remains())
        if not self._has_effect(change):
            return
        self._pending.add(change)
        self._note_inodes(change)
        if self._is_synced_by_kernel(change):
            self.commit()
        elif last.after is None:
            self._release(self._pending.take_short_lived(last.path))

    def _has_effect(self, change: Change) -> bool:
        if any(step.before != step.after for step in change.steps):
            return True
        last = change.steps[-1]
        if last.after is None or change.remains.times_ns is None:
            return False
        return entries.attributes_of(self._disk + last.path, last.after) != change.remains

    def _note_inodes(self, change: Change) -> None:
        for step in change.steps:
            if step.before:
                self._transaction.note(step.before.inode, reshapes=False)
            if step.after:
                is_new = len(change.steps) == 1 and not changes.is_present(step.before)
                is_new = is_new and os.lstat(self._disk + step.path).st_nlink == 1
                self._transaction.note(step.after.inode, reshapes=is_new)
                self._files.note_name(step.path, step.after.inode)

    def _is_synced_by_kernel(self, change: Change) -> bool:
        """Return whether `chattr +S` or `+D`, on a directory or a removed file, makes this change durable at once."""
        last = change.steps[-1]
        if len(change.steps) == 1 and changes.is_same_file(last.before, last.after):
            return False
        if change.remains.link and entries.is_synchronous(change.remains.link):
            return True
        folders = {os.path.dirname(step.path) for step in change.steps}
        return any(inode_flags.of_path(self._disk + folder) & _SYNCS_ITS_NAMES for folder in folders)

    def keep_names(self, paths: Iterable[str]) -> None:
        """Make the changes at, above and below these paths durable."""
        self._release(self._pending.take_related(paths))

    def keep_data(self, inode: int) -> None:
        self._files.drop(inode)

    def sync(self, path: str, inode: int, only_data: bool = False) -> None:
        """Make a file or a directory durable, as fsync or fdatasync does. `path` may be empty if it is not known."""
        content = self._files.get(inode)
        needs_blocks = content is not None and content.needs_blocks
        self._files.drop(inode)
        if needs_blocks or self._transaction.is_committed_by_sync(inode, only_data) or self._is_directory(path):
            self.commit()
        self._transaction.being_written.discard(inode)

    def _is_directory(self, path: str) -> bool:
        return bool(path) and os.path.isdir(self._disk + path)

    def commit(self) -> None:
        """Make all names, sizes and attributes durable, and the data that the kernel has begun to write."""
        for inode in self._transaction.being_written:
            self._files.drop(inode)
        for inode in self._transaction.changed:
            if content := self._files.get(inode):
                content.commit()
        self._transaction = Transaction()
        self._release(self._pending.take_all())
        self._files.drop_abandoned()

    def sync_all(self) -> None:
        self._files.drop_all()
        self.commit()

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
        self._files.drop_deleted()
        for content in self._files:
            path = self._files.path_of(content)
            change = "its truncation" if content.growth() < 0 else ""
            try:
                loss = Loss(path, content.restore(), change)
            except OSError as error:
                self.add_caveat(f"unsynced data was kept: {system_errors.cause(error)}", path)
                continue
            if (loss.bytes or loss.change) and self._is_missed(content.status.st_ino, path):
                losses[content.status.st_ino] = loss
        return losses

    def _is_missed(self, inode: int, path: str) -> bool:
        """Nobody misses the data of a file that had been deleted or replaced."""
        entry = self.entry_at(path)
        return (entry is not None and entry.inode == inode) or not self._pending.concerns("", inode)

    def _undo_names(self) -> list[Change]:
        undone = []
        while self._pending:
            change = self._pending.take_newest()
            try:
                entries.undo(self._disk, change)
            except OSError as error:
                self.add_caveat(f"a change was kept: {system_errors.cause(error)}", change.steps[-1].path)
                self.keep_names(step.path for step in change.steps)
            else:
                undone.append(change)
        return undone

    def _make_room(self) -> None:
        if self._is_full():
            self._files.drop_deleted()
        if self._is_full():
            self.add_caveat(_OVERFLOW)
            self.sync_all()

    def _is_full(self) -> bool:
        return (
            self._files.saved_bytes > _OVERWRITTEN_BYTES_MAX
            or self._deleted_bytes > _DELETED_BYTES_MAX
            or len(self._pending) >= _CHANGES_MAX
            or len(self._files) >= self._files_max
        )

    def _release(self, settled: Iterable[Change]) -> None:
        """Free the files that these changes have removed, because they will not come back."""
        for change in settled:
            removed = change.steps[-1].before
            if removed and change.remains.link:
                self._deleted_bytes -= change.remains.size
                with contextlib.suppress(OSError):
                    os.unlink(change.remains.link)
                self._files.drop_if_deleted(removed.inode)
