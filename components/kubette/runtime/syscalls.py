"""The Linux system calls of container making that Python 3.11 does not offer: mount, namespaces, capabilities, prctl.

Thin and typed; every failure is an OSError with the call's name. Used by the launcher (one thread) and, for
`in_network_namespace`, by the runtime's loop thread.
"""

import ctypes
import functools
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager

CLONE_NEWNS = 0x00020000
CLONE_NEWCGROUP = 0x02000000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWUSER = 0x10000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000

MS_RDONLY = 1
MS_NOSUID = 2
MS_NODEV = 4
MS_NOEXEC = 8
MS_REMOUNT = 32
MS_BIND = 4096
MS_REC = 16384
MS_PRIVATE = 1 << 18
MS_SLAVE = 1 << 19
MS_SHARED = 1 << 20
MS_STRICTATIME = 1 << 24
MNT_DETACH = 2
# the same numbers on every architecture
_OPEN_TREE = 428
_MOVE_MOUNT = 429
_MOUNT_SETATTR = 442
_MOUNT_ATTR_IDMAP = 0x100000
_AT_EMPTY_PATH = 0x1000
_AT_FDCWD = -100
_AT_RECURSIVE = 0x8000
_OPEN_TREE_CLONE = 1
_FROM_DESCRIPTOR = 4

PR_SET_PDEATHSIG = 1
PR_SET_DUMPABLE = 4
PR_SET_KEEPCAPS = 8
PR_CAPBSET_DROP = 24
PR_SET_CHILD_SUBREAPER = 36
PR_SET_NO_NEW_PRIVS = 38

# statvfs bit -> mount flag: what a bind mount inherits and a user namespace may not drop when it remounts.
_STATVFS_FLAGS = {2: MS_NOSUID, 4: MS_NODEV, 8: MS_NOEXEC, 1024: 1 << 10, 2048: 1 << 11, 4096: 1 << 21}


@functools.cache
def _libc() -> ctypes.CDLL:
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl.argtypes = [ctypes.c_int, *[ctypes.c_ulong] * 4]
    libc.capset.argtypes = [ctypes.c_char_p, ctypes.c_char_p]
    return libc


def _check(result: int, call: str) -> int:
    if result < 0:
        error = ctypes.get_errno()
        raise OSError(error, f"{call}: {os.strerror(error).lower()}")
    return result


def mount(source: str, target: str, kind: str = "", flags: int = 0, data: str = "") -> None:
    """mount(2)."""
    code = _libc().mount(
        source.encode(), target.encode(), kind.encode() or None, ctypes.c_ulong(flags), data.encode() or None
    )
    _check(code, f"mount {source or kind} to {target}")


def umount(target: str, flags: int = MNT_DETACH) -> None:
    """umount2(2), lazily unless told otherwise."""
    _check(_libc().umount2(target.encode(), flags), f"umount {target}")


def bind(source: str, target: str, readonly: bool = False, recursive: bool = True) -> None:
    """Bind `source` over `target`; `readonly` covers the mount itself, as runc's does (its submounts keep their own
    flags).
    """
    mount(source, target, "", MS_BIND | (MS_REC if recursive else 0))
    if readonly:
        remount_readonly(target)


def clone_tree(source: str, recursive: bool = True) -> int:
    """A bind mount that is nowhere yet, as a descriptor: open_tree(2)."""
    flags = _OPEN_TREE_CLONE | os.O_CLOEXEC | (_AT_RECURSIVE if recursive else 0)
    return _check(_libc().syscall(_OPEN_TREE, _AT_FDCWD, source.encode(), flags), f"open_tree {source}")


def attach_tree(fd: int, target: str) -> None:
    """move_mount(2)."""
    _check(
        _libc().syscall(_MOVE_MOUNT, fd, b"", _AT_FDCWD, target.encode(), _FROM_DESCRIPTOR), f"move_mount to {target}"
    )


def idmap_tree(fd: int, user_namespace: int) -> None:
    """mount_setattr(2): the top mount of a cloned tree shows its owners as the user namespace maps them."""
    attributes = struct.pack("4Q", _MOUNT_ATTR_IDMAP, 0, 0, user_namespace)
    size = ctypes.c_size_t(len(attributes))
    _check(_libc().syscall(_MOUNT_SETATTR, fd, b"", _AT_EMPTY_PATH, attributes, size), "mount_setattr")


def remount_readonly(target: str) -> None:
    """Make the mount at `target` read-only, keeping the flags a user namespace is not allowed to clear."""
    kept = 0
    present = os.statvfs(target).f_flag
    for bit, flag in _STATVFS_FLAGS.items():
        if present & bit:
            kept |= flag
    mount("", target, "", MS_BIND | MS_REMOUNT | MS_RDONLY | kept)


def submounts(directory: str) -> list[str]:
    """The mount points below a directory, in the order in which they were mounted."""
    with open("/proc/self/mountinfo") as table:
        points = [line.split()[4].encode().decode("unicode_escape") for line in table]
    return [point for point in points if point.startswith(directory + "/")]


def remount_readonly_recursively(target: str) -> None:
    """Make the mount at `target` and all mounts below it read-only."""
    for point in (target, *submounts(target)):
        remount_readonly(point)


def unshare(flags: int) -> None:
    """unshare(2)."""
    _check(_libc().unshare(flags), "unshare")


def setns(fd: int, kind: int = 0) -> None:
    """setns(2)."""
    _check(_libc().setns(fd, kind), "setns")


def pivot_root(new_root: str) -> None:
    """Make `new_root` (a mount point) the root of this mount namespace and let the old one go."""
    os.chdir(new_root)
    number = {"x86_64": 155, "aarch64": 41, "riscv64": 41, "ppc64le": 203, "s390x": 217}[os.uname().machine]
    _check(_libc().syscall(number, b".", b"."), f"pivot_root {new_root}")
    umount(".", MNT_DETACH)
    os.chdir("/")


def prctl(option: int, argument: int = 0, third: int = 0) -> None:
    """prctl(2)."""
    _check(_libc().prctl(option, argument, third, 0, 0), "prctl")


def set_file_system_ids(uid: int, gid: int) -> None:
    """setfsuid(2) and setfsgid(2), which report no errors."""
    _libc().setfsgid(ctypes.c_uint(gid))
    _libc().setfsuid(ctypes.c_uint(uid))


def set_capabilities(effective: int, permitted: int, inheritable: int) -> None:
    """capset(2), version 3, of this thread."""
    header = struct.pack("2I", 0x20080522, 0)
    low = 0xFFFFFFFF
    sets = (effective, permitted, inheritable)
    data = struct.pack("6I", *(s & low for s in sets), *(s >> 32 for s in sets))
    _check(_libc().capset(header, data), "capset")


@contextmanager
def in_network_namespace(path: str) -> Iterator[None]:
    """Run the block with this thread inside the network namespace at `path`; sockets made there stay there.

    Nothing in the block may await: the thread is the event loop's.
    """
    home = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        there = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            setns(there, CLONE_NEWNET)
        finally:
            os.close(there)
        try:
            yield
        finally:
            # A thread that cannot come home would serve the machine from inside a pod: better dead.
            setns(home, CLONE_NEWNET)
    finally:
        os.close(home)
