"""Pure: the system calls that a bad disk affects, their errors, and the place of a file on a machine's disk."""

import posixpath
from dataclasses import dataclass
from enum import Enum, auto

from kubette.machines.tracing import disk_calls, disk_places
from kubette.machines.tracing.disk_places import LOGS, is_below

_O_WRITING = 0o3 | 0o1000
_O_CREAT = 0o100


class Does(Enum):
    WRITE = auto()
    SYNC = auto()
    OPEN = auto()
    MAKE = auto()  # a directory, a link
    CHANGE = auto()  # needs no room
    MEASURE = auto()


@dataclass(frozen=True, slots=True)
class Call:
    """One system call that touches files.

    `fd` and `path` are the places of the arguments that name the file; flags or a buffer follow them.
    """

    does: Does
    fd: int | None
    path: int | None = None

    @property
    def following(self) -> int:
        return (self.path if self.path is not None else self.fd or 0) + 1


# With their numbers on x86_64 and on aarch64.
_CALLS: tuple[tuple[Call, tuple[int, ...], tuple[int, ...]], ...] = (
    # write, its four relatives, sendfile, fallocate
    (Call(Does.WRITE, 0), (1, 18, 20, 296, 328, 40, 285), (64, 68, 66, 70, 287, 71, 47)),
    (Call(Does.WRITE, 2), (275, 326), (76, 285)),  # splice, copy_file_range
    (Call(Does.SYNC, 0), (74, 75, 277, 306), (82, 83, 84, 267)),  # fsync, fdatasync, sync_file_range, syncfs
    (Call(Does.OPEN, None, 0), (2,), ()),  # open
    (Call(Does.OPEN, 0, 1), (257,), (56,)),  # openat
    (Call(Does.MAKE, None, 0), (83, 133, 85), ()),  # mkdir, mknod, creat
    (Call(Does.MAKE, None, 1), (88, 86), ()),  # symlink, link
    (Call(Does.MAKE, 0, 1), (258, 259), (34, 33)),  # mkdirat, mknodat
    (Call(Does.MAKE, 1, 2), (266,), (36,)),  # symlinkat
    (Call(Does.MAKE, 2, 3), (265,), (37,)),  # linkat
    (Call(Does.CHANGE, 0), (77, 91, 93), (46, 52, 55)),  # ftruncate, fchmod, fchown
    # unlink, rmdir, rename, truncate, chmod, chown, lchown
    (Call(Does.CHANGE, None, 0), (87, 84, 82, 76, 90, 92, 94), (45,)),
    # the same with "at", utimensat
    (Call(Does.CHANGE, 0, 1), (263, 264, 316, 268, 260, 280), (35, 38, 276, 53, 54, 88)),
    (Call(Does.MEASURE, None, 0), (137,), (43,)),  # statfs
    (Call(Does.MEASURE, 0), (138,), (44,)),  # fstatfs
)
ARCHITECTURES = disk_calls.ARCHITECTURES
ERRORS = disk_calls.ERRORS
_CONCERNS = {
    # As on a copy-on-write file system, even a write over old data needs room.
    "full": {Does.WRITE, Does.MAKE, Does.MEASURE},
    "read-only": {Does.WRITE, Does.OPEN, Does.MAKE, Does.CHANGE},
    "fsync-fails": {Does.SYNC},
    "slow": {Does.SYNC},
}


def concerned(mode: str, architecture: str) -> dict[int, Call]:
    """Return the system calls that this mode affects, by number."""
    return {
        number: call
        for call, x86, arm in _CALLS
        if call.does in _CONCERNS[mode]
        for number in (x86 if architecture == "x86_64" else arm)
    }


def only_reads(call: Call, following: int) -> bool:
    return call.does is Does.OPEN and not following & (_O_WRITING | _O_CREAT)


def reaches_disk(call: Call, following: int, exists: bool) -> bool:
    """Return False for a call that fails or completes before it reaches the disk."""
    if call.does is Does.OPEN:
        return bool(following & (_O_WRITING if exists else _O_CREAT))
    return exists != (call.does is Does.MAKE)


@dataclass(frozen=True, slots=True)
class Mount:
    """One mount of a process.

    `root` is the directory of the device that is shown at `point`; `upper` is where an overlay writes.
    """

    device: str
    root: str
    point: str
    upper: str


def parse_mounts(mountinfo: str) -> dict[int, Mount]:
    mounts = disk_places.parse_mounts("".join(f"{line}\n" for line in mountinfo.splitlines()))
    return {each.number: Mount(each.device, each.root, each.point, each.upper) for each in mounts}


def on_machine(disk: Mount, mount: Mount, path: str) -> str:
    """Translate a process's path into a path of the machine whose root is `disk`, or "" if it is not on that disk."""
    within = posixpath.normpath(posixpath.join(mount.root, posixpath.relpath(path, mount.point)))
    if mount.device == disk.device:
        return "/" + within.removeprefix(disk.root).lstrip("/") if is_below(within, disk.root) else ""
    return mount.upper + within.rstrip("/") if mount.upper else ""


def is_hit(path: str, folder: str) -> bool:
    return bool(path) and is_below(path, folder) and (is_below(folder, LOGS) or not is_below(path, LOGS))
