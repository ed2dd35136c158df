"""Pure: the system calls that a bad disk affects, and their errors."""

import errno
from enum import Enum, auto
from typing import NamedTuple

ARCHITECTURES = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}  # as the kernel's audit names them
ERRORS = {"full": errno.ENOSPC, "read-only": errno.EROFS, "fsync-fails": errno.EIO, "slow": 0}
_O_WRITABLE = 0o3
_O_CREAT = 0o100
_O_TRUNC = 0o1000
_O_DSYNC = 0o10000  # O_SYNC includes this bit.
_RWF_DSYNC_OR_SYNC = 2 | 4
_MS_SYNC = 4
_FALLOC_FL_PUNCH_HOLE = 2


class Does(Enum):
    WRITE = auto()
    ALLOCATE = auto()
    SYNC = auto()
    SYNC_MAPPING = auto()
    SYNC_EVERYTHING = auto()
    OPEN = auto()
    MAKE = auto()  # a directory or a link
    CHANGE = auto()  # needs no room
    RENAME = auto()
    MEASURE = auto()
    MAP = auto()
    QUEUE = auto()  # hands the kernel requests that it carries out later
    CONTROL = auto()
    BIND = auto()  # may make the name of a Unix socket
    PROTECT = auto()  # may make a mapping writable


class File(NamedTuple):
    """Says which arguments of a call name a file: a descriptor, a path, or a directory's descriptor and a path.

    `at_flags` is the position of the argument that may have AT_SYMLINK_NOFOLLOW.
    """

    fd: int | None = None
    path: int | None = None
    follows_link: bool = True
    at_flags: int | None = None


class Call(NamedTuple):
    """One system call. `detail` is the position of its flags, or that of the buffer of `statfs`."""

    does: Does
    files: tuple[File, ...] = ()
    detail: int | None = None
    is_detail_a_pointer: bool = False  # openat2 has its flags at the start of a struct.


class Found(NamedTuple):
    """What is known of a call's file. `open_flags` are those of its descriptor."""

    exists: bool
    open_flags: int = 0


_FD = (File(fd=0),)
_PATH = (File(path=0),)
_PATH_AT = (File(0, 1),)
_NAME = (File(path=0, follows_link=False),)
_SECOND_NAME = (File(path=1, follows_link=False),)
_NAME_AT = (File(0, 1, follows_link=False),)
_SECOND_NAME_AT = (File(2, 3, follows_link=False),)

# Each call has its number on x86_64, and its number on aarch64 if it exists there.
_CALLS: dict[str, tuple[int, int | None, Call]] = {
    "write": (1, 64, Call(Does.WRITE, _FD)),
    "pwrite64": (18, 68, Call(Does.WRITE, _FD)),
    "writev": (20, 66, Call(Does.WRITE, _FD)),
    "pwritev": (296, 70, Call(Does.WRITE, _FD)),
    "pwritev2": (328, 287, Call(Does.WRITE, _FD, detail=5)),
    "sendfile": (40, 71, Call(Does.WRITE, _FD)),
    "splice": (275, 76, Call(Does.WRITE, (File(fd=2),))),
    "copy_file_range": (326, 285, Call(Does.WRITE, (File(fd=2),))),
    "fallocate": (285, 47, Call(Does.ALLOCATE, _FD, detail=1)),
    "fsync": (74, 82, Call(Does.SYNC, _FD)),
    "fdatasync": (75, 83, Call(Does.SYNC, _FD)),
    "sync_file_range": (277, 84, Call(Does.SYNC, _FD)),
    "syncfs": (306, 267, Call(Does.SYNC, _FD)),
    "msync": (26, 227, Call(Does.SYNC_MAPPING, detail=2)),
    "sync": (162, 81, Call(Does.SYNC_EVERYTHING)),
    "open": (2, None, Call(Does.OPEN, _PATH, detail=1)),
    "openat": (257, 56, Call(Does.OPEN, _PATH_AT, detail=2)),
    "openat2": (437, 437, Call(Does.OPEN, _PATH_AT, detail=2, is_detail_a_pointer=True)),
    "creat": (85, None, Call(Does.OPEN, _PATH)),
    "mkdir": (83, None, Call(Does.MAKE, _NAME)),
    "mkdirat": (258, 34, Call(Does.MAKE, _NAME_AT)),
    "mknod": (133, None, Call(Does.MAKE, _NAME)),
    "mknodat": (259, 33, Call(Does.MAKE, _NAME_AT)),
    "symlink": (88, None, Call(Does.MAKE, _SECOND_NAME)),
    "symlinkat": (266, 36, Call(Does.MAKE, (File(1, 2, follows_link=False),))),
    "link": (86, None, Call(Does.MAKE, _SECOND_NAME)),
    "linkat": (265, 37, Call(Does.MAKE, _SECOND_NAME_AT)),
    "rename": (82, None, Call(Does.RENAME, _NAME + _SECOND_NAME)),
    "renameat": (264, 38, Call(Does.RENAME, _NAME_AT + _SECOND_NAME_AT)),
    "renameat2": (316, 276, Call(Does.RENAME, _NAME_AT + _SECOND_NAME_AT)),
    "unlink": (87, None, Call(Does.CHANGE, _NAME)),
    "unlinkat": (263, 35, Call(Does.CHANGE, _NAME_AT)),
    "rmdir": (84, None, Call(Does.CHANGE, _NAME)),
    "truncate": (76, 45, Call(Does.CHANGE, _PATH)),
    "ftruncate": (77, 46, Call(Does.CHANGE, _FD)),
    "chmod": (90, None, Call(Does.CHANGE, _PATH)),
    "fchmod": (91, 52, Call(Does.CHANGE, _FD)),
    "fchmodat": (268, 53, Call(Does.CHANGE, _PATH_AT)),
    "fchmodat2": (452, 452, Call(Does.CHANGE, (File(0, 1, at_flags=3),))),
    "chown": (92, None, Call(Does.CHANGE, _PATH)),
    "lchown": (94, None, Call(Does.CHANGE, _NAME)),
    "fchown": (93, 55, Call(Does.CHANGE, _FD)),
    "fchownat": (260, 54, Call(Does.CHANGE, (File(0, 1, at_flags=4),))),
    "utime": (132, None, Call(Does.CHANGE, _PATH)),
    "utimes": (235, None, Call(Does.CHANGE, _PATH)),
    "futimesat": (261, None, Call(Does.CHANGE, _PATH_AT)),
    "utimensat": (280, 88, Call(Does.CHANGE, (File(0, 1, at_flags=3),))),
    "setxattr": (188, 5, Call(Does.CHANGE, _PATH)),
    "lsetxattr": (189, 6, Call(Does.CHANGE, _NAME)),
    "fsetxattr": (190, 7, Call(Does.CHANGE, _FD)),
    "removexattr": (197, 14, Call(Does.CHANGE, _PATH)),
    "lremovexattr": (198, 15, Call(Does.CHANGE, _NAME)),
    "fremovexattr": (199, 16, Call(Does.CHANGE, _FD)),
    "setxattrat": (463, 463, Call(Does.CHANGE, (File(0, 1, at_flags=2),))),
    "removexattrat": (466, 466, Call(Does.CHANGE, (File(0, 1, at_flags=2),))),
    "file_setattr": (469, 469, Call(Does.CHANGE, (File(0, 1, at_flags=4),))),
    "ioctl": (16, 29, Call(Does.CONTROL, _FD, detail=1)),
    "bind": (49, 200, Call(Does.BIND)),
    "mprotect": (10, 226, Call(Does.PROTECT, detail=2)),
    "statfs": (137, 43, Call(Does.MEASURE, _PATH, detail=1)),
    "fstatfs": (138, 44, Call(Does.MEASURE, _FD, detail=1)),
    "mmap": (9, 222, Call(Does.MAP, (File(fd=4),), detail=3)),
    "io_submit": (209, 2, Call(Does.QUEUE)),
    "io_uring_enter": (426, 426, Call(Does.QUEUE)),
}
# These are mount, umount2, pivot_root and move_mount.
MOUNTING = {"x86_64": {165, 166, 155, 429}, "aarch64": {40, 39, 41, 429}}
_WRITES = {Does.WRITE, Does.ALLOCATE, Does.SYNC_MAPPING, Does.MAKE}
_SYNCS = {Does.WRITE, Does.SYNC, Does.SYNC_MAPPING}
_CONCERNS = {
    # As on a copy-on-write file system, even a write over old data needs room.
    "full": {*_WRITES, Does.MEASURE},
    "read-only": {*_WRITES, Does.OPEN, Does.CHANGE, Does.RENAME},
    "fsync-fails": _SYNCS,
    "slow": {*_SYNCS, Does.SYNC_EVERYTHING},  # sync(2) can be slow, but it cannot fail.
}


def concerned(mode: str, architecture: str) -> dict[int, Call]:
    """Return the system calls that this mode may affect, by number."""
    return {number: call for number, (_, call) in by_number(architecture).items() if call.does in _CONCERNS[mode]}


def by_number(architecture: str) -> dict[int, tuple[str, Call]]:
    """Return all the calls of an architecture, with their names."""
    calls = {}
    for name, (on_x86, on_arm, call) in _CALLS.items():
        number = on_x86 if architecture == "x86_64" else on_arm
        if number is not None:
            calls[number] = (name, call)
    return calls


def is_harmless(mode: str, call: Call, flags: int) -> bool:
    """Return whether the flags alone show that the call is not affected, so that its file need not be looked up."""
    if call.does is Does.OPEN:
        return not flags_of_open(call, flags) & (_O_WRITABLE | _O_TRUNC | _O_CREAT)
    if call.does is Does.SYNC_MAPPING:
        return not flags & _MS_SYNC
    return call.does is Does.ALLOCATE and mode == "full" and bool(flags & _FALLOC_FL_PUNCH_HOLE)


def is_hit(mode: str, call: Call, flags: int, found: Found) -> bool:
    """Judge a call on a file of the bad disk. One that fails or completes before it reaches the disk is not hit."""
    if call.does in (Does.WRITE, Does.ALLOCATE) and not found.open_flags & _O_WRITABLE:
        return False
    if call.does is Does.WRITE and mode in ("slow", "fsync-fails"):
        return is_synced_write(flags, found.open_flags)
    if call.does is Does.OPEN:
        return bool(flags_of_open(call, flags) & (_O_WRITABLE | _O_TRUNC if found.exists else _O_CREAT))
    if call.does is Does.MAKE:
        return not found.exists
    return found.exists or call.does is Does.RENAME


def is_synced_write(flags: int, open_flags: int) -> bool:
    return bool(open_flags & _O_DSYNC or flags & _RWF_DSYNC_OR_SYNC)


def flags_of_open(call: Call, flags: int) -> int:
    """Return the flags of an open call. `creat` has no argument for them."""
    return _O_CREAT | _O_TRUNC if call.detail is None else flags
