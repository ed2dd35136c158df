"""Finds the inode on the machine's disk that a task's file stands for."""

import errno
import os
import stat
from typing import NamedTuple

from kubette.machines.tracing import task_files
from kubette.machines.tracing.task_files import TaskFile
from kubette.machines.tracing.unsynced import entries

_LOOP_DEVICES = 7  # their major number


class Target(NamedTuple):
    """An existing file. If it has lost the name by which it was opened, only a task's `descriptor` leads to it."""

    path: str
    inode: int
    descriptor: str = ""
    can_come_back: bool = True  # It has a name somewhere, or can still get one.


class Locator:
    """Finds files on one disk. `disk` is the machine's root on the host."""

    def __init__(self, disk: str, files: task_files.Finder) -> None:
        self._disk = disk
        self._device = os.stat(disk).st_dev
        self._files = files

    def path_of(self, file: TaskFile) -> str:
        """Return the file's path on the machine's disk, or nothing if it is stored elsewhere."""
        return self._files.area.own_path(file.mount, file.path) if file.mount else ""

    def target_of(self, file: TaskFile) -> Target | None:
        """Return None for a file that the disk does not hold. Raises OSError, also if we cannot tell."""
        path = self.path_of(file)
        if not path:
            return self._without_path(file)
        entry = entries.read(self._disk + path)
        if not path.endswith(" (deleted)") or (entry and os.path.samefile(self._disk + path, file.in_proc)):
            # An overlay shows inodes of its own, and has none of ours for a file that was never changed.
            return Target(path, entry.inode) if entry and not entry.is_whiteout else None
        path = path.removesuffix(" (deleted)")
        if file.descriptor is None:
            return Target(path, file.mapped_inode) if file.mapped_inode else None
        status = os.stat(file.in_proc)
        if status.st_nlink and status.st_dev != self._device:
            raise OSError(errno.EXDEV, f"{path} is on an overlay, and has lost its name")
        is_temporary = file.descriptor.flags & os.O_TMPFILE == os.O_TMPFILE and status.st_dev == self._device
        return Target(path, status.st_ino, file.in_proc, is_temporary or status.st_nlink > 0)

    def _without_path(self, file: TaskFile) -> Target | None:
        """Look at a file that may still be stored on the disk, such as one whose mount was detached."""
        if file.mount is not None and self._files.area.is_remote(file.mount):
            return None
        status = os.stat(file.in_proc)
        device = status.st_rdev if stat.S_ISBLK(status.st_mode) else status.st_dev
        if device == self._device and file.mount is None and stat.S_ISDIR(status.st_mode):
            raise OSError(errno.EXDEV, "its directory is no longer mounted")
        if device == self._device:
            return Target("", status.st_ino, descriptor=file.in_proc)
        if os.major(device) == _LOOP_DEVICES:
            raise OSError(errno.EXDEV, "it has synced a loop device")
        return None
