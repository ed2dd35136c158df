"""Finds the files that a traced task names in a system call, by reading /proc.

Nothing here touches a file on NFS or FUSE, because its server may be a traced process that is waiting for us.
"""

import errno
import math
import os
import re
import socket
import sys
from pathlib import Path
from typing import NamedTuple

from kubette.kernel import mount_table, ptrace
from kubette.machines.tracing import disk_calls, disk_places, tracees
from kubette.machines.tracing.disk_places import Mount
from kubette.oci import layers
from kubette.stdx.clock import SYSTEM_CLOCK

MOUNTS_FRESH_S = 0.5  # A process that we do not trace may change them too.
PATH_BYTES_MAX = 4096
_AT_FDCWD = -100
_AT_SYMLINK_NOFOLLOW = 0x100
_DELETED = " (deleted)"
_SOCKET_ADDRESS_BYTES_MAX = 110
_FDINFO_BYTES = 128  # The lines that we need come first.
_SHARED_MAPPING = re.compile(rb"^(\w+)-(\w+) .(.).s \S+ \S+ (\d+) +(/.*)$", re.MULTILINE)


class Descriptor(NamedTuple):
    position: int
    flags: int


class TaskFile(NamedTuple):
    """A file, which need not exist. The task sees it at `path`, which has no links, and we see it at `in_proc`."""

    mount: Mount | None
    path: str
    in_proc: str
    descriptor: Descriptor | None = None
    is_name: bool = False  # The call is about the name, and not about what a link of that name leads to.
    mapped_inode: int = 0  # The path of a mapping may have been deleted.


class Finder:
    """Finds files for a fault on the directory `folder` of a machine. Raises OSError if that is not on its disk."""

    def __init__(self, init_pid: int, folder: str) -> None:
        self.folder = folder
        self._init_pid = init_pid
        self._mounts: dict[str, dict[int, Mount]] = {}  # by namespace
        self._read_mounts()
        mount, self.folder = self._resolve(init_pid, folder)
        if mount is not None and not self.area.is_disk(mount):
            raise OSError(errno.EINVAL, f"{folder} is not on the machine's disk, but on a {mount.kind} file system")
        if not os.path.isdir(f"/proc/{init_pid}/root{self.folder}"):
            raise OSError(errno.ENOENT, f"the machine has no directory {folder} on its disk")
        self._read_mounts()

    def forget_mounts(self) -> None:
        """Call this when some mounts have changed, as at the start of a container."""
        self._mounts_read_at = -math.inf

    def of_call(self, task: int, call: disk_calls.Call, arguments: list[int]) -> list[TaskFile]:
        """Return the files of a call, without sockets and pipes. Raises OSError or OverflowError for bad arguments."""
        if SYSTEM_CLOCK.monotonic() - self._mounts_read_at > MOUNTS_FRESH_S:
            self._read_mounts()
        if call.does is disk_calls.Does.SYNC_MAPPING:
            return self.mapped(task, range(arguments[0], arguments[0] + arguments[1]))
        if call.does is disk_calls.Does.BIND:
            path = _socket_path(task, arguments)
            return [self.at_path(task, _absolute(task, _AT_FDCWD, path), follows_link=False)] if path else []
        return [found for file in call.files if (found := self._find(task, file, arguments))]

    def mapped(self, task: int, addresses: range = range(1 << 64), only_writable: bool = False) -> list[TaskFile]:
        """Return the files that a task has mapped as shared."""
        files = []
        for low, high, access, inode, path in _SHARED_MAPPING.findall(Path(f"/proc/{task}/maps").read_bytes()):
            overlaps = int(low, 16) < addresses.stop and addresses.start < int(high, 16)
            if overlaps and (access == b"w" or not only_writable):
                file = self.at_path(task, _within_root(task, os.fsdecode(path).replace("\\012", "\n")))
                files.append(file._replace(mapped_inode=int(inode)))
        return files

    def _find(self, task: int, file: disk_calls.File, arguments: list[int]) -> TaskFile | None:
        fd = _AT_FDCWD if file.fd is None else ptrace.as_int(arguments[file.fd])
        path = "" if file.path is None else _string_at(task, arguments[file.path])
        if not path:
            return self.at_descriptor(task, fd)
        is_about_link = file.at_flags is not None and arguments[file.at_flags] & _AT_SYMLINK_NOFOLLOW
        return self.at_path(task, _absolute(task, fd, path), file.follows_link and not is_about_link)

    def at_descriptor(self, task: int, fd: int) -> TaskFile | None:
        in_proc = f"/proc/{task}/fd/{fd}"
        path = os.readlink(in_proc)
        if not path.startswith("/"):  # It is a socket, a pipe or the like.
            return None
        position, flags, number = _read(f"/proc/{task}/fdinfo/{fd}", _FDINFO_BYTES).split()[1:6:2]
        mount = self._mounts_of(task).get(int(number))
        return TaskFile(mount, path, in_proc, Descriptor(int(position), int(flags, 8)))

    def at_path(self, task: int, path: str, follows_link: bool = True) -> TaskFile:
        folder, name = os.path.split(path.rstrip("/"))
        if follows_link or name in ("", ".", ".."):
            mount, resolved = self._resolve(task, path)
            if resolved.endswith(_DELETED) and name.isdecimal() and os.path.exists(f"/proc/{task}/fd/{name}"):
                # The path is one like /proc/self/fd/3, which also leads to a file without a name.
                if (file := self.at_descriptor(task, int(name))) and file.path == resolved:
                    return file
        else:
            mount, parent = self._resolve(task, folder)
            resolved = os.path.join(parent, name)
        return TaskFile(mount, resolved, f"/proc/{task}/root{_within_root(task, resolved)}", is_name=not follows_link)

    def _resolve(self, task: int, path: str) -> tuple[Mount | None, str]:
        """Follow the links in a task's path. The kernel would look for the target of an absolute link on the host."""
        mounts = self._mounts_of(task).values()
        remote = [mount.point for mount in mounts if self.area.is_remote(mount)]
        root = _root_of(task)

        def read_link(here: str) -> str | None:
            if any(disk_places.is_below(root + here, point) for point in remote):
                return None
            if here in ("/proc/self", "/proc/thread-self"):  # These would lead to the tracer, or nowhere.
                return tracees.status_of(task).get("NSpid", "0").split()[-1]
            link = f"/proc/{task}/root{here}"
            if not os.path.islink(link):
                return None
            return _within_root(task, os.readlink(link)) if here.startswith("/proc/") else os.readlink(link)

        resolved = root + layers.resolve(path, read_link) or "/"
        return disk_places.mount_at(mounts, resolved), resolved

    def _read_mounts(self) -> None:
        self._mounts.clear()
        self.area = disk_places.Area(list(self._mounts_of(self._init_pid).values()), self.folder)
        self._mounts_read_at = SYSTEM_CLOCK.monotonic()

    def _mounts_of(self, task: int) -> dict[int, Mount]:
        namespace = os.readlink(f"/proc/{task}/ns/mnt")
        if namespace not in self._mounts:
            mountinfo = mount_table.text(f"/proc/{_outside_chroot(task)}")
            self._mounts[namespace] = {mount.number: mount for mount in disk_places.parse_mounts(mountinfo)}
        return self._mounts[namespace]


def detail(task: int, call: disk_calls.Call, arguments: list[int]) -> int:
    """Return a call's flags, or the address of the buffer of `statfs`."""
    if call.detail is None:
        return 0
    if call.is_detail_a_pointer:
        return words_at(task, arguments[call.detail], 1)[0]
    return arguments[call.detail]


def words_at(task: int, address: int, count: int) -> list[int]:
    """Read numbers of 64 bits from a task's memory."""
    data = bytes_at(task, address, 8 * count)
    return [int.from_bytes(data[at : at + 8], sys.byteorder) for at in range(0, 8 * count, 8)]


def bytes_at(task: int, address: int, size: int) -> bytes:
    return _read(f"/proc/{task}/mem", size, address)


def _socket_path(task: int, arguments: list[int]) -> str:
    """Return the path to which a call of `bind` ties a Unix socket, or nothing for any other address."""
    address = bytes_at(task, arguments[1], min(arguments[2], _SOCKET_ADDRESS_BYTES_MAX))
    if int.from_bytes(address[:2], sys.byteorder) != socket.AF_UNIX:
        return ""
    return os.fsdecode(address[2:].partition(b"\0")[0])


def _read(path: str, size: int, offset: int = 0) -> bytes:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.pread(fd, size, offset)
    finally:
        os.close(fd)


def _string_at(task: int, address: int) -> str:
    if not address:
        return ""
    return os.fsdecode(bytes_at(task, address, PATH_BYTES_MAX).partition(b"\0")[0])


def _absolute(task: int, folder_fd: int, path: str) -> str:
    if path.startswith("/"):
        return path
    start = os.readlink(f"/proc/{task}/cwd" if folder_fd == _AT_FDCWD else f"/proc/{task}/fd/{folder_fd}")
    return f"{_within_root(task, start)}/{path}"


def _root_of(task: int) -> str:
    """Return the directory that the task has given to chroot, if any. The paths in /proc begin with it."""
    return os.readlink(f"/proc/{task}/root").rstrip("/")


def _within_root(task: int, path: str) -> str:
    return path.removeprefix(_root_of(task)) or "/"


def _outside_chroot(task: int) -> int:
    """Return the task or its nearest ancestor that sees all mounts of its namespace."""
    while _root_of(task):
        task = int(tracees.status_of(task).get("PPid", 0))
    return task
