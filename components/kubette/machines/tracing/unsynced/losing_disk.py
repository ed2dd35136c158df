"""Says what each system call of a machine means for the data that a power cut would lose.

A sync counts from its beginning, because a real disk may have the data by then. We learn what a call has done to names
by looking before and after it. So such a call runs *alone*: the other calls on the disk wait until it has ended.
"""

import contextlib
import errno
import mmap
import os
import stat
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from kubette.kernel import inode_flags, ptrace
from kubette.machines.disk import lost_writes, power_cut_reports
from kubette.machines.tracing import disk_calls, disk_places, task_files, tracees
from kubette.machines.tracing.bad_disk import Verdict
from kubette.machines.tracing.disk_calls import Call, Does
from kubette.machines.tracing.task_files import TaskFile
from kubette.machines.tracing.unsynced import asynchronous, changes, entries, extents, unlisted
from kubette.machines.tracing.unsynced.targets import Locator, Target
from kubette.machines.tracing.unsynced.undo_log import UndoLog
from kubette.stdx import polling, system_errors
from kubette.stdx.clock import SYSTEM_CLOCK

_ALONE_S_MAX = 10.0
_RING_BUSY_S_MAX = 0.5
_RING_PAUSE_S = 0.001
_AIO_REQUESTS_MAX = 65536  # the kernel's default limit for all processes together
_SYNCS = (Does.SYNC, Does.SYNC_MAPPING, Does.SYNC_EVERYTHING)
_REMOVALS = ("unlink", "unlinkat", "rmdir")
_RWF_SYNC = 4
_RENAME_EXCHANGE = 2
_SYNC_FILE_RANGE_WRITE = 2
_FALLOC_FL_KEEP_SIZE = 1
_FICLONE = 0x40049409
_FICLONERANGE = 0x4020940D
_FS_IOC_FSSETXATTR = 0x401C5820
_CONTROLS = (_FICLONE, _FICLONERANGE, inode_flags.FS_IOC_SETFLAGS, _FS_IOC_FSSETXATTR)
# These errors mean that the call has a bad argument, which the kernel will say itself, or that its task is gone.
_BAD_CALL = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG, errno.EIO, errno.EINVAL, errno.ESRCH)

_Afterwards = Callable[[], None]


class _Alone(NamedTuple):
    """The call that runs alone. With `is_kept`, its change is durable at once."""

    change: changes.Change
    is_kept: bool
    deadline: float
    afterwards: _Afterwards | None


class LosingDisk:
    """The fault on the directory `folder` of a machine. Raises OSError with the reason if that is not its own."""

    def __init__(self, init_pid: int, folder: str, paths: lost_writes.Paths) -> None:
        architecture = os.uname().machine
        self._architecture = disk_calls.ARCHITECTURES[architecture]
        self._mounting_calls = disk_calls.MOUNTING[architecture]
        self._calls = disk_calls.by_number(architecture)
        # These are the calls that `judge` must see. Most programs call mprotect often, so it is added only when needed.
        self.numbers = self._numbers_of(set(Does) - {Does.MEASURE, Does.PROTECT}) | self._mounting_calls
        self._init_pid = init_pid
        self._paths = paths
        self._files = task_files.Finder(init_pid, folder)
        self._locator = Locator(str(paths.disk), self._files)
        self._folder = self._locator.path_of(self._files.at_path(init_pid, folder))
        if not self._folder:
            reason = f"{folder} is mounted from the host or from another device, and this fault never changes those"
            raise OSError(errno.EINVAL, reason)
        self._alone: _Alone | None = None
        self._hidden: set[int] = set()  # the processes whose syncs we may not see
        self._mapped: set[int] = set()  # the inodes that may be written through memory
        self._in_rings: set[int] = set()  # the inodes that io_uring may write at any moment
        self._log = UndoLog(paths)
        paths.armed.touch()

    def _numbers_of(self, kinds: set[Does]) -> set[int]:
        return {number for number, (_, call) in self._calls.items() if call.does in kinds}

    def note_mappings(self, pids: Iterable[int]) -> None:
        """Find the files that were mapped before the fault began."""
        for pid in pids:
            with contextlib.suppress(OSError):
                writable = self._files.mapped(pid, only_writable=True)
                for file in self._files.mapped(pid):
                    self._note_mapping(pid, file, file in writable)

    def close(self, has_lost_power: bool = False) -> None:
        """End the fault. After a power cut, lose the unsynced data and write the report."""
        self._finish_alone(self._alone)
        if has_lost_power and self._paths.armed.exists():
            losses = self._log.undo_all()
            power_cut_reports.write(self._report, losses, self._log.caveats)
        self._log.close()

    def shut_down(self, has_lost_power: bool) -> None:
        """End the fault because the machine has ended."""
        if not has_lost_power or not self._paths.armed.exists():
            power_cut_reports.withdraw(self._report)
        self.close(has_lost_power)

    @property
    def _report(self) -> Path:
        return power_cut_reports.path_of(self._paths, self._init_pid)

    def judge(self, task: int, entry: ptrace.Entry) -> Verdict | None:
        """Take note of a call that is about to be made. Return None if it may run without further attention."""
        if entry.architecture != self._architecture:
            self._hide(task, "is a 32-bit program")
            return None
        if entry.number in self._mounting_calls:
            return Verdict(afterwards=self._files.forget_mounts)
        if entry.number not in self.numbers:
            return None
        name, call = self._calls[entry.number]
        try:
            return self._judge_call(task, name, call, entry.arguments)
        except OverflowError:  # The address is bad.
            return None
        except OSError as error:
            if error.errno not in _BAD_CALL and not _is_killed(task):
                self._keep_everything(f"a call of {tracees.program_name(task)}", error)
            return None

    def _judge_call(self, task: int, name: str, call: Call, arguments: list[int]) -> Verdict | None:
        if name == "io_submit":
            return self._submit(task, arguments)
        if name == "io_uring_enter":
            return self._enter_ring(task, arguments)
        flags = task_files.detail(task, call, arguments)
        if _is_harmless(call, flags):
            return None
        if call.does is Does.PROTECT:
            for file in self._files.mapped(task, range(arguments[0], arguments[0] + arguments[1])):
                self._note_mapping(task, file, is_writable=True)
            return None
        files = self._files.of_call(task, call, arguments)
        paths = [self._locator.path_of(file) for file in files]
        if call.does not in _SYNCS and not (paths and all(paths)):
            return None
        if self._must_wait():
            return Verdict(must_wait=True)
        if call.does in _SYNCS:
            self._note_sync(name, arguments, files)
            return None
        return self._note_change(task, name, call, arguments, files, paths)

    def _note_sync(self, name: str, arguments: list[int], files: list[TaskFile]) -> None:
        if name == "sync" or (name == "syncfs" and any(map(self._is_on_a_disk, files))):
            self._log.sync_all()
            return
        for target in filter(None, map(self._locator.target_of, files)):
            if name != "sync_file_range":
                self._sync(target, only_data=name != "fsync")
            elif arguments[3] & _SYNC_FILE_RANGE_WRITE:
                self._log.note_writeback(target.inode)

    def _note_change(
        self, task: int, name: str, call: Call, arguments: list[int], files: list[TaskFile], paths: list[str]
    ) -> Verdict | None:
        """Tell the log about a call. `paths` are those of its files on the machine's disk."""
        flags = task_files.detail(task, call, arguments)
        file = files[0]
        match call.does:
            case Does.MAP:
                self._note_mapping(task, file, is_writable=bool(arguments[2] & mmap.PROT_WRITE))
                return None
            case Does.WRITE:
                return _verdict(self._write(task, name, arguments, flags, file))
            case Does.CONTROL if flags in (_FICLONE, _FICLONERANGE):
                return self._clone(task, file, flags, arguments)
            case Does.OPEN:
                return self._open(task, disk_calls.flags_of_open(call, flags), file, paths[0])
            case Does.ALLOCATE:
                return self._allocate(task, file, arguments)
            case Does.CHANGE if name.endswith("truncate"):
                return self._truncate(task, file, arguments[1])
            case Does.MAKE | Does.BIND:
                return self._create(task, paths[0])
            case Does.RENAME:
                is_exchange = name == "renameat2" and bool(arguments[4] & _RENAME_EXCHANGE)
                return self._rename(task, files, paths, is_exchange)
            case Does.CHANGE if name in _REMOVALS:
                return self._run_alone(task, paths, may_remove=True)
            case _:
                return self._set_attributes(task, name, file, paths[0])

    def _write(self, task: int, name: str, arguments: list[int], flags: int, file: TaskFile) -> _Afterwards | None:
        """Note a write, and return what to do when it has ended."""
        assert file.descriptor is not None
        open_flags = file.descriptor.flags
        is_empty = name in ("write", "pwrite64") and not arguments[2]
        target = self._followed(file)
        if target is None or is_empty or not open_flags & os.O_ACCMODE:
            return None
        self._will_write(target, extents.of_write(task, name, arguments, flags, file.descriptor))
        if self._is_hidden(task):
            return lambda: self._keep(target)
        if disk_calls.is_synced_write(flags, open_flags) or self._syncs_every_write(target, file):
            # The sync comes last, because another task's write may save the same page before this one has changed it.
            return lambda: self._sync(target, only_data=not _is_fully_synced(flags, open_flags))
        if open_flags & os.O_DIRECT:
            self._log.note_writeback(target.inode)
        return None

    def _will_write(self, target: Target, extent: range, is_resizing: bool = False) -> None:
        if self._can_lose_data(target):
            self._log.will_write(target.path, extent, target.descriptor, is_resizing)

    def _can_lose_data(self, target: Target) -> bool:
        return target.can_come_back and target.inode not in self._in_rings

    def _syncs_every_write(self, target: Target, file: TaskFile) -> bool:
        if self._can_lose_data(target):  # The log has the file open already.
            return self._log.is_synchronous(target.inode)
        if not os.path.isfile(file.in_proc):
            return False
        with open(file.in_proc, "rb", buffering=0) as opened:
            return bool(inode_flags.of_descriptor(opened.fileno()) & inode_flags.SYNCHRONOUS)

    def _submit(self, task: int, arguments: list[int]) -> Verdict | None:
        """Treat each request of Linux AIO as the system call that does the same."""
        found = []
        for address in task_files.words_at(task, arguments[2], min(arguments[1], _AIO_REQUESTS_MAX)):
            request = asynchronous.of_aio(task_files.bytes_at(task, address, asynchronous.IOCB.size))
            if request and (file := self._files.at_descriptor(task, request.arguments[0])):
                found.append((request, file))
        if found and self._must_wait():
            return Verdict(must_wait=True)
        endings = []
        for request, file in found:
            if request.name.endswith("sync"):
                self._note_sync(request.name, request.arguments, [file])
            elif self._locator.path_of(file):
                endings.append(self._write(task, request.name, request.arguments, request.flags, file))
        return _verdict(*endings)

    def _enter_ring(self, task: int, arguments: list[int]) -> Verdict | None:
        if self._is_hidden(task):
            return None
        requests = _ring_requests(task, arguments)
        if requests is None and not _is_killed(task):
            self._hide(task, "uses io_uring")
        elif requests and self._must_wait():
            return Verdict(must_wait=True)
        for request in requests or ():
            if file := self._files.at_descriptor(task, request.fd):
                self._note_ring_request(task, request, file)
        return None

    def _note_ring_request(self, task: int, request: asynchronous.RingRequest, file: TaskFile) -> None:
        assert file.descriptor is not None
        if not request.is_write:
            self._note_sync("fsync", [], [file])
        elif self._locator.path_of(file) and (target := self._followed(file)):
            if target.inode not in self._in_rings:
                self._in_rings.add(target.inode)
                reason = f"{tracees.program_name(task)} wrote through io_uring, so the data of those files was kept"
                self._log.add_caveat(reason, target.path)
                self._log.keep_data(target.inode)
            if disk_calls.is_synced_write(request.flags, file.descriptor.flags) or self._is_synchronous(target.path):
                self._log.commit()

    def _open(self, task: int, flags: int, file: TaskFile, path: str) -> Verdict | None:
        target = self._locator.target_of(file)
        if target:
            if self._is_hidden(task):
                self._keep(target)
            return self._truncate(task, file, 0) if flags & os.O_TRUNC else None
        if not flags & (os.O_CREAT | os.O_TRUNC):
            return None
        # An overlay empties a file of its lower layer by making a new one.
        is_emptied = bool(flags & os.O_TRUNC) and os.path.isfile(file.in_proc)
        return self._create(task, path, (lambda: self._note_emptied(file)) if is_emptied else None)

    def _note_emptied(self, file: TaskFile) -> None:
        if target := self._followed(file):
            self._will_write(target, extents.WHOLE_FILE, is_resizing=True)
            self._log.note_writeback(target.inode)

    def _truncate(self, task: int, file: TaskFile, size: int) -> Verdict | None:
        def note(target: Target, before: int, after: int) -> None:
            if after == size:  # The call has succeeded.
                self._log.note_size(target.inode, before, after)
            if size <= before and self._log.is_synchronous(target.inode):
                self._log.commit()

        return self._resize(task, file, extents.of_truncation([0, size]), note)

    def _allocate(self, task: int, file: TaskFile, arguments: list[int]) -> Verdict | None:
        def note(target: Target, before: int, after: int) -> None:
            if after != before:
                self._log.note_size(target.inode, before, after)
            elif not mode & _FALLOC_FL_KEEP_SIZE:
                self._log.note_allocation(target.inode, start + size)
            if mode & ~_FALLOC_FL_KEEP_SIZE:  # The journal has the new holes, so they come with a commit.
                self._log.note_writeback(target.inode)
            if is_synced or self._log.is_synchronous(target.inode):
                self._log.commit()

        _, mode, start, size, *_ = arguments
        is_synced = file.descriptor is not None and disk_calls.is_synced_write(0, file.descriptor.flags)
        return self._resize(task, file, extents.of_allocation(arguments), note)

    def _clone(self, task: int, file: TaskFile, request: int, arguments: list[int]) -> Verdict | None:
        """Treat a clone, which ext4 does not have, as the copy that a program makes there."""
        if target := self._followed(file):
            self._will_write(target, extents.WHOLE_FILE if request == _FICLONE else extents.of_clone(task, arguments))
        return None

    def _resize(
        self, task: int, file: TaskFile, extent: range, note: Callable[[Target, int, int], None]
    ) -> Verdict | None:
        """Let a truncation run alone, because a sync in its middle would drop the pages that it is about to remove.

        `note` gets the file's sizes before and after the call.
        """
        path = self._locator.path_of(file)
        target = self._followed(file)
        if target is None:  # It may be in the lower layer of an overlay.
            return self._run_alone(task, [path], may_remove=False)
        status = os.stat(file.in_proc)
        if not stat.S_ISREG(status.st_mode) or not target.can_come_back:
            return None
        self._will_write(target, extent, is_resizing=True)

        def finish() -> None:
            size = os.stat(target.descriptor or f"{self._paths.disk}{path}").st_size
            note(target, status.st_size, size)
            if self._is_hidden(task):
                self._keep(target)

        return self._begin_alone(self._log.begin_change([path], may_remove=False), is_kept=False, afterwards=finish)

    def _create(self, task: int, path: str, afterwards: _Afterwards | None = None) -> Verdict | None:
        if changes.is_present(self._log.entry_at(path)):
            return None
        # It may take the place of a whiteout.
        return self._run_alone(task, [path], may_remove=True, afterwards=afterwards)

    def _rename(self, task: int, files: list[TaskFile], paths: list[str], is_exchange: bool) -> Verdict | None:
        source = self._log.entry_at(paths[0])
        # ext4 writes a file's data before it replaces another file (auto_da_alloc).
        if source and not is_exchange and os.path.lexists(files[-1].in_proc):
            self._log.note_writeback(source.inode)
        return self._run_alone(task, paths, may_remove=True)

    def _set_attributes(self, task: int, name: str, file: TaskFile, path: str) -> Verdict | None:
        target = self._locator.target_of(file)
        if target is None or not target.descriptor:
            # `chattr +S` syncs a file's extended attributes and flags, but not its mode, owner or times.
            is_synced = ("attr" in name or name == "ioctl") and self._is_synchronous(path)
            afterwards = self._log.commit if is_synced else None
            return self._run_alone(task, [path], may_remove=False, sets_attributes=True, afterwards=afterwards)
        if self._is_followed(target) and os.stat(target.descriptor).st_nlink:
            self._log.commit()  # Without a name, the change could not be undone.
        return None

    def _run_alone(
        self,
        task: int,
        paths: Sequence[str],
        may_remove: bool,
        sets_attributes: bool = False,
        afterwards: _Afterwards | None = None,
    ) -> Verdict | None:
        is_covered = any(map(self._covers, paths))
        moves_folder = len(paths) > 1 and any(disk_places.is_below(self._folder, path) for path in paths)
        if not is_covered and not moves_folder:
            return None
        change = self._log.begin_change(paths, may_remove, sets_attributes)
        return self._begin_alone(change, not is_covered or self._is_hidden(task), afterwards)

    def _begin_alone(self, change: changes.Change, is_kept: bool, afterwards: _Afterwards | None) -> Verdict:
        alone = _Alone(change, is_kept, SYSTEM_CLOCK.monotonic() + _ALONE_S_MAX, afterwards)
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
            if alone.afterwards:
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The task was killed in the call.
                    alone.afterwards()
        except OSError as error:
            self._keep_everything(f"a change of {steps[-1].path}", error)
        if alone.is_kept:
            self._log.commit()
        if len(steps) > 1 and any(step.before and step.before.is_directory for step in steps):
            self._files.forget_mounts()  # The directory may be the source of a container's mount.

    def _sync(self, target: Target, only_data: bool) -> None:
        """Note a sync. The files that the fault does not cover count as another file system."""
        if not self._is_followed(target):
            return
        # We have not seen all changes of these files, so the sync may well need a commit.
        if target.inode in self._mapped or target.inode in self._in_rings or target.descriptor:
            self._keep(target)
        else:
            self._log.sync(target.path, target.inode, only_data)

    def _keep(self, target: Target) -> None:
        self._log.keep_data(target.inode)
        self._log.commit()

    def _followed(self, file: TaskFile) -> Target | None:
        target = self._locator.target_of(file)
        return target if target and self._is_followed(target) else None

    def _is_followed(self, target: Target) -> bool:
        """Return whether the fault covers a file by this name, or has met it by another."""
        return self._covers(target.path) or self._log.has_notes_on(target.path, target.inode)

    def _hide(self, task: int, reason: str) -> None:
        """Keep all changes of a process that can sync without our knowledge."""
        pid = _process_of(task)
        if pid in self._hidden:
            return
        self._hidden.add(pid)
        self._log.add_caveat(f"{tracees.program_name(task)} {reason}, so all its changes were kept")
        with contextlib.suppress(OSError):
            for fd in os.listdir(f"/proc/{task}/fd"):
                with contextlib.suppress(OSError):  # Another thread has closed it.
                    if (file := self._files.at_descriptor(task, int(fd))) and (target := self._followed(file)):
                        self._keep(target)

    def _is_hidden(self, task: int) -> bool:
        return bool(self._hidden) and _process_of(task) in self._hidden

    def _note_mapping(self, task: int, file: TaskFile, is_writable: bool) -> None:
        target = self._followed(file) if self._locator.path_of(file) else None
        if target is None:
            return
        if is_writable:
            self._mapped.add(target.inode)
            reason = f"{tracees.program_name(task)} mapped files, and its writes through mmap may have been kept"
            self._log.add_caveat(reason, target.path)
        elif file.descriptor is None or file.descriptor.flags & os.O_ACCMODE:
            self.numbers |= self._numbers_of({Does.PROTECT})

    def _keep_everything(self, what: str, error: OSError) -> None:
        self._log.add_caveat(
            f"{what} could not be followed ({system_errors.cause(error)}), so earlier changes were kept"
        )
        self._log.sync_all()

    def _is_synchronous(self, path: str) -> bool:
        return entries.is_synchronous(f"{self._paths.disk}{path}")

    def _is_on_a_disk(self, file: TaskFile) -> bool:
        return file.mount is None or self._files.area.is_disk(file.mount)

    def _covers(self, path: str) -> bool:
        if not path or not disk_places.is_below(path, self._folder):
            return False
        return disk_places.is_below(self._folder, disk_places.LOGS) or not disk_places.is_below(path, disk_places.LOGS)


def _verdict(*endings: _Afterwards | None) -> Verdict | None:
    def finish() -> None:
        for ending in filter(None, endings):
            ending()

    return Verdict(afterwards=finish) if any(endings) else None


def _is_fully_synced(flags: int, open_flags: int) -> bool:
    return open_flags & os.O_SYNC == os.O_SYNC or bool(flags & _RWF_SYNC)


def _is_harmless(call: Call, flags: int) -> bool:
    match call.does:
        case Does.MAP:
            return not flags & mmap.MAP_SHARED or bool(flags & mmap.MAP_ANONYMOUS)
        case Does.PROTECT:
            return not flags & mmap.PROT_WRITE
        case Does.CONTROL:
            return flags not in _CONTROLS
        case _:
            return disk_calls.is_harmless(lost_writes.MODE, call, flags)


def _ring_requests(task: int, arguments: list[int]) -> list[asynchronous.RingRequest] | None:
    ring, submitted = map(ptrace.as_int, arguments[:2])
    try:
        # Some kernels show nothing of a ring while another thread is submitting requests to it.
        for _ in polling.Attempts(_RING_BUSY_S_MAX, _RING_PAUSE_S):
            fdinfo = Path(f"/proc/{task}/fdinfo/{ring}").read_text(errors="replace")
            if "SqThread:" in fdinfo:
                return asynchronous.of_ring(fdinfo + _unlisted_requests(task, fdinfo), submitted)
        return None
    except OSError:  # The task may have registered its ring by a number, or the kernel may not let us read the ring.
        return None


def _unlisted_requests(task: int, fdinfo: str) -> str:
    """Return the lines that the kernel has left out of a ring's fdinfo."""
    if not unlisted.has_any(fdinfo):
        return ""
    maps = Path(f"/proc/{task}/maps").read_text(errors="replace")
    size = unlisted.ENTRY.size
    found = [task_files.bytes_at(task, address, size) for address in unlisted.addresses(fdinfo, maps)]
    return "".join(unlisted.line_of(entry) for entry in found if len(entry) == size)


def _is_killed(task: int) -> bool:
    """Return whether a task has left its stop, as in a power cut. It then never makes its call."""
    return not tracees.status_of(task).get("State", "").startswith("t")


def _process_of(task: int) -> int:
    return int(tracees.status_of(task).get("Tgid", task))
