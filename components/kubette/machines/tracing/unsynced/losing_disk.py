"""Says what each system call of a machine means for the data that a power cut would lose.

A sync counts from its beginning, because a real disk may have the data by then. We learn what a call has done to names
by looking before and after it. So such a call runs *alone*: the other calls on the disk wait until it has ended.
"""

import contextlib
import errno
import mmap
import os
import stat
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from kubette.kernel import ptrace
from kubette.machines.disk import lost_writes
from kubette.machines.tracing import disk_calls, disk_places, task_files, tracees
from kubette.machines.tracing.bad_disk import Verdict
from kubette.machines.tracing.disk_calls import Call, Does
from kubette.machines.tracing.task_files import TaskFile
from kubette.machines.tracing.unsynced import changes, extents, rings
from kubette.machines.tracing.unsynced.undo_log import UndoLog
from kubette.stdx import system_errors
from kubette.stdx.clock import SYSTEM_CLOCK

_ALONE_S_MAX = 10.0
_LOOP_DEVICES = 7  # their major number
_SYNCS = (Does.SYNC, Does.SYNC_MAPPING, Does.SYNC_EVERYTHING)
_REMOVALS = ("unlink", "unlinkat", "rmdir")
# Times and extended attributes are never lost. `sync_file_range` starts to write, but promises nothing.
_IGNORED = ("time", "xattr", "statfs", "sync_file_range")
# These errors mean that the call has a bad argument, which the kernel will say itself, or that its task is gone.
_BAD_CALL = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG, errno.EIO, errno.EINVAL, errno.ESRCH)


class _Alone(NamedTuple):
    """The call that runs alone. With `is_kept`, its change is durable at once."""

    change: changes.Change
    is_kept: bool
    deadline: float


class LosingDisk:
    """The fault on the directory `folder` of a machine. Raises OSError with the reason if that is not its own."""

    def __init__(self, init_pid: int, folder: str, paths: lost_writes.Paths) -> None:
        architecture = os.uname().machine
        self._architecture = disk_calls.ARCHITECTURES[architecture]
        self._mounting_calls = disk_calls.MOUNTING[architecture]
        self._calls = {number: each for number, each in disk_calls.by_number(architecture).items() if _matters(each[0])}
        self.numbers = {*self._calls, *self._mounting_calls}  # of the calls that `judge` must see
        self._init_pid = init_pid
        self._paths = paths
        self._device = paths.disk.stat().st_dev
        self._files = task_files.Finder(init_pid, folder)
        self._folder = self._own_path(self._files.at_path(init_pid, folder))
        if not self._folder:
            reason = f"{folder} is mounted from the host or from another device, and this fault never changes those"
            raise OSError(errno.EINVAL, reason)
        self._alone: _Alone | None = None
        self._hidden: set[int] = set()  # the processes whose syncs we may not see
        self._log = UndoLog(paths)
        paths.armed.touch()

    def note_mappings(self, pids: Iterable[int]) -> None:
        """Find the files that were mapped before the fault began."""
        for pid in pids:
            with contextlib.suppress(OSError):
                for file in self._files.mapped(pid, only_writable=True):
                    self._note_mapping(pid, self._own_path(file))

    def close(self, has_lost_power: bool = False) -> None:
        """End the fault. After a power cut, lose the unsynced data and write the report."""
        self._finish_alone(self._alone)
        if has_lost_power and self._paths.armed.exists():
            losses = self._log.undo_all()
            lost_writes.write_report(self._paths.report, self._init_pid, losses, list(self._log.caveats))
        self._log.close()

    def judge(self, task: int, entry: ptrace.Entry) -> Verdict | None:
        """Take note of a call that is about to be made. Return None if it may run without further attention."""
        if entry.architecture != self._architecture:
            self._hide(task, "is a 32-bit program")
            return None
        if entry.number in self._mounting_calls:
            return Verdict(afterwards=self._files.forget_mounts)
        if entry.number not in self._calls:
            return None
        name, call = self._calls[entry.number]
        try:
            return self._judge_call(task, name, call, entry.arguments)
        except OverflowError:  # The address is bad.
            return None
        except OSError as error:
            if error.errno not in _BAD_CALL:
                self._keep_everything(f"a call of {tracees.program_name(task)}", error)
            return None

    def _judge_call(self, task: int, name: str, call: Call, arguments: list[int]) -> Verdict | None:
        if call.does is Does.QUEUE:
            if name == "io_submit" or not _is_ring_harmless(task, arguments):
                self._hide(task, "uses Linux AIO" if name == "io_submit" else "uses io_uring")
            return None
        if _is_harmless(call, task_files.detail(task, call, arguments), arguments):
            return None
        files = self._files.of_call(task, call, arguments)
        paths = [self._own_path(file) for file in files]
        if call.does not in _SYNCS and not (paths and all(paths)):
            return None
        if self._must_wait():
            return Verdict(must_wait=True)
        return self._note(task, name, call, arguments, files, paths)

    def _note(
        self, task: int, name: str, call: Call, arguments: list[int], files: list[TaskFile], paths: list[str]
    ) -> Verdict | None:
        """Tell the log about a call. `paths` are those of its files on the machine's disk."""
        flags = task_files.detail(task, call, arguments)
        if name == "sync" or (name == "syncfs" and any(map(self._is_on_a_disk, files))):
            self._log.sync_all()
        elif call.does in _SYNCS:
            for file, path in zip(files, paths, strict=True):
                self._sync(file, path)
        elif call.does is Does.MAP:
            self._note_mapping(task, paths[0])
        elif call.does is Does.WRITE:
            return self._write(task, name, arguments, flags, files[0], paths[0])
        elif call.does is Does.OPEN:
            return self._open(task, disk_calls.flags_of_open(call, flags), paths[0])
        elif call.does is Does.ALLOCATE:
            return self._resize(task, paths[0], extents.of_allocation(arguments))
        elif name.endswith("truncate"):
            return self._resize(task, paths[0], extents.of_truncation(arguments))
        elif call.does is Does.MAKE:
            return self._create(task, paths[0])
        else:
            return self._run_alone(task, paths, may_remove=call.does is Does.RENAME or name in _REMOVALS)
        return None

    def _write(
        self, task: int, name: str, arguments: list[int], flags: int, file: TaskFile, path: str
    ) -> Verdict | None:
        assert file.descriptor is not None
        if disk_calls.is_synced_write(flags, file.descriptor.flags) or self._is_hidden(task):
            inode = self._inode_of(file, path)
            self._log.sync(path, inode)
            # A write of another task may save the same page before this one has changed it.
            return Verdict(afterwards=lambda: self._log.sync(path, inode))
        if self._covers(path):
            self._log.will_write(path, extents.of_write(task, name, arguments, flags, file.descriptor))
        return None

    def _open(self, task: int, flags: int, path: str) -> Verdict | None:
        entry = self._log.entry_at(path)
        if entry is None or entry.is_whiteout:
            return self._create(task, path) if flags & (os.O_CREAT | os.O_TRUNC) else None
        if self._is_hidden(task):
            self._log.sync(path, entry.inode)
        elif flags & os.O_TRUNC and stat.S_ISREG(entry.mode):
            return self._resize(task, path, extents.WHOLE_FILE)
        return None

    def _resize(self, task: int, path: str, extent: range) -> Verdict | None:
        """Let a truncation run alone, because a sync in its middle would drop the pages that it is about to remove."""
        entry = self._log.entry_at(path)
        if entry and (self._is_hidden(task) or not self._covers(path)):
            self._log.sync(path, entry.inode)
        elif entry:
            self._log.will_write(path, extent)
        return self._run_alone(task, [path], may_remove=False)

    def _create(self, task: int, path: str) -> Verdict | None:
        if changes.is_present(self._log.entry_at(path)):
            return None
        return self._run_alone(task, [path], may_remove=True)  # It may take the place of a whiteout.

    def _run_alone(self, task: int, paths: Sequence[str], may_remove: bool) -> Verdict | None:
        is_covered = any(map(self._covers, paths))
        moves_folder = len(paths) > 1 and any(disk_places.is_below(self._folder, path) for path in paths)
        if not is_covered and not moves_folder:
            return None
        change = self._log.begin_change(paths, may_remove)
        alone = _Alone(change, not is_covered or self._is_hidden(task), SYSTEM_CLOCK.monotonic() + _ALONE_S_MAX)
        self._alone = alone
        return Verdict(afterwards=lambda: self._finish_alone(alone))

    def _must_wait(self) -> bool:
        if self._alone and SYSTEM_CLOCK.monotonic() > self._alone.deadline:
            # The call may be waiting for one of those that wait for it.
            self._alone = self._alone._replace(is_kept=True)
            self._finish_alone(self._alone)
        return self._alone is not None

    def _finish_alone(self, alone: _Alone | None) -> None:
        if alone is None or alone is not self._alone:
            return
        self._alone = None
        steps = alone.change.steps
        try:
            self._log.finish_change(alone.change)
        except OSError as error:
            self._keep_everything(f"a change of {steps[-1].path}", error)
        if alone.is_kept:
            self._log.keep_names(step.path for step in steps)
        if len(steps) > 1 and any(step.before and step.before.is_directory for step in steps):
            self._files.forget_mounts()  # The directory may be the source of a container's mount.

    def _sync(self, file: TaskFile, path: str) -> None:
        if path:
            self._log.sync(path, self._inode_of(file, path))
        elif file.mount is None or not self._files.area.is_remote(file.mount):
            self._sync_elsewhere(file)

    def _sync_elsewhere(self, file: TaskFile) -> None:
        """Handle a file that has no path on the machine's disk, but may still be stored there."""
        status = os.stat(file.in_proc)
        device = status.st_rdev if stat.S_ISBLK(status.st_mode) else status.st_dev
        if device == self._device and file.mount is None and stat.S_ISDIR(status.st_mode):
            raise OSError(errno.EXDEV, "its directory is no longer mounted")
        if device == self._device:
            self._log.sync("", status.st_ino)
        elif os.major(device) == _LOOP_DEVICES:
            raise OSError(errno.EXDEV, "it has synced a loop device")

    def _inode_of(self, file: TaskFile, path: str) -> int:
        """Return the file's inode on the host. An overlay shows inodes of its own."""
        status = os.stat(file.in_proc)
        if status.st_dev == self._device:
            return status.st_ino
        entry = self._log.entry_at(path)
        return entry.inode if entry else 0

    def _hide(self, task: int, reason: str) -> None:
        """Keep all changes of a process that can sync without our knowledge."""
        pid = _process_of(task)
        if pid in self._hidden:
            return
        self._hidden.add(pid)
        self._log.add_caveat(f"{tracees.program_name(task)} {reason}, so its changes were kept")
        with contextlib.suppress(OSError):
            for fd in os.listdir(f"/proc/{task}/fd"):
                with contextlib.suppress(OSError):  # Another thread has closed it.
                    if file := self._files.at_descriptor(task, int(fd)):
                        self._sync(file, self._own_path(file))

    def _is_hidden(self, task: int) -> bool:
        return bool(self._hidden) and _process_of(task) in self._hidden

    def _note_mapping(self, task: int, path: str) -> None:
        if self._covers(path):
            self._log.add_caveat(
                f"{tracees.program_name(task)} mapped {path}, and writes through mmap may have been kept"
            )

    def _keep_everything(self, what: str, error: OSError) -> None:
        self._log.add_caveat(
            f"{what} could not be followed ({system_errors.cause(error)}), so earlier changes were kept"
        )
        self._log.sync_all()

    def _own_path(self, file: TaskFile) -> str:
        return self._files.area.own_path(file.mount, file.path) if file.mount else ""

    def _is_on_a_disk(self, file: TaskFile) -> bool:
        return file.mount is None or self._files.area.is_disk(file.mount)

    def _covers(self, path: str) -> bool:
        if not path or not disk_places.is_below(path, self._folder):
            return False
        return disk_places.is_below(self._folder, disk_places.LOGS) or not disk_places.is_below(path, disk_places.LOGS)


def _matters(name: str) -> bool:
    return not any(word in name for word in _IGNORED)


def _is_harmless(call: Call, flags: int, arguments: list[int]) -> bool:
    if call.does is Does.MAP:
        return not (flags & mmap.MAP_SHARED and arguments[2] & mmap.PROT_WRITE) or bool(flags & mmap.MAP_ANONYMOUS)
    return disk_calls.is_harmless(lost_writes.MODE, call, flags)


def _is_ring_harmless(task: int, arguments: list[int]) -> bool:
    ring, submitted = map(ptrace.as_int, arguments[:2])
    try:
        return rings.is_harmless(Path(f"/proc/{task}/fdinfo/{ring}").read_text(errors="replace"), submitted)
    except OSError:  # A task that was killed submits nothing. Any other may have registered its ring by a number.
        return not os.path.exists(f"/proc/{task}/root")


def _process_of(task: int) -> int:
    return int(tracees.status_of(task).get("Tgid", task))
