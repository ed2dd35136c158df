"""Makes the system calls for mounts, namespaces, privileges, filters and files that Python 3.11 lacks.

Every failure is an OSError. The calls that build a container word it as runc does, because kubectl shows that text.
The exec helper imports this module, so it must import no large library.
"""

import ctypes
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager

from kubette.kernel import libc, mount_table

AnyPath = str | os.PathLike[str]

CLONE_NEWTIME = 0x00000080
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
_MOUNT_ATTR_RDONLY = 1
_MOUNT_ATTR_IDMAP = 0x100000
_AT_EMPTY_PATH = 0x1000
_AT_FDCWD = -100
_AT_RECURSIVE = 0x8000
_OPEN_TREE_CLONE = 1
_FROM_DESCRIPTOR = 4
_RENAME_NOREPLACE = 1
_RENAME_EXCHANGE = 2

PR_SET_PDEATHSIG = 1
PR_SET_DUMPABLE = 4
PR_SET_KEEPCAPS = 8
PR_CAPBSET_DROP = 24
PR_SET_CHILD_SUBREAPER = 36
PR_SET_NO_NEW_PRIVS = 38
_CAPABILITY_VERSION_3 = 0x20080522
_MCL_CURRENT_AND_FUTURE = 3

SECCOMP_LOG = 2
SECCOMP_NEW_LISTENER = 8
_SECCOMP_SPEC_ALLOW = 4  # Without it, older kernels switch on a mitigation that slows the process down.
_SECCOMP_SET_MODE_FILTER = 1

# Maps statvfs bits to the mount flags that a bind mount inherits. A user namespace may not drop them in a remount.
_STATVFS_FLAGS = {2: MS_NOSUID, 4: MS_NODEV, 8: MS_NOEXEC, 1024: 1 << 10, 2048: 1 << 11, 4096: 1 << 21}


@contextmanager
def errors_about(path: AnyPath) -> Iterator[None]:
    """Raise the block's errors as the functions of `os` do, with the plain cause and with `path` as the file name."""
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, os.strerror(error.errno or 0), os.fspath(path)) from None


def mount(source: AnyPath, target: AnyPath, kind: str = "", flags: int = 0, data: str = "") -> None:
    """Mount a file system, or change a mount."""
    paths = map(os.fsencode, (source, target))
    doing = f"mount {source or kind} to {target}"
    libc.call("mount", *paths, kind.encode() or None, flags, os.fsencode(data) or None, doing=doing)


def umount(target: AnyPath, flags: int = MNT_DETACH) -> None:
    """Remove a mount. By default, a process that still uses it keeps it until it is done."""
    libc.call("umount2", os.fsencode(target), flags, doing=f"umount {target}")


def bind(source: str, target: str, readonly: bool = False, recursive: bool = True) -> None:
    """Bind `source` over `target`. As in runc, `readonly` does not cover the mounts below it."""
    mount(source, target, "", MS_BIND | (MS_REC if recursive else 0))
    if readonly:
        remount_readonly(target)


def clone_tree(source: str, recursive: bool = True) -> int:
    """Return the descriptor of a bind mount that is not attached anywhere yet."""
    flags = _OPEN_TREE_CLONE | os.O_CLOEXEC | (_AT_RECURSIVE if recursive else 0)
    return libc.syscall("open_tree", _AT_FDCWD, os.fsencode(source), flags, doing=f"open_tree {source}")


def attach_tree(fd: int, target: str) -> None:
    """Attach a cloned tree at `target`."""
    doing = f"move_mount to {target}"
    libc.syscall("move_mount", fd, b"", _AT_FDCWD, os.fsencode(target), _FROM_DESCRIPTOR, doing=doing)


def idmap_tree(fd: int, user_namespace: int) -> None:
    """Make the top mount of a cloned tree show its owners as the user namespace maps them."""
    attributes = struct.pack("4Q", _MOUNT_ATTR_IDMAP, 0, 0, user_namespace)
    libc.syscall("mount_setattr", fd, b"", _AT_EMPTY_PATH, attributes, len(attributes), doing="mount_setattr")


def set_tree_readonly(target: AnyPath) -> None:
    """Make a mount and all mounts below it read-only in one step. This needs Linux 5.12."""
    attributes = struct.pack("4Q", _MOUNT_ATTR_RDONLY, 0, 0, 0)
    libc.syscall("mount_setattr", _AT_FDCWD, os.fsencode(target), _AT_RECURSIVE, attributes, len(attributes))


def remount_readonly(target: str) -> None:
    """Make the mount at `target` read-only, keeping the flags a user namespace is not allowed to clear."""
    kept = 0
    present = os.statvfs(target).f_flag
    for bit, flag in _STATVFS_FLAGS.items():
        if present & bit:
            kept |= flag
    mount("", target, "", MS_BIND | MS_REMOUNT | MS_RDONLY | kept)


def submounts(directory: str) -> list[str]:
    """Return the mount points below a directory, in the order in which they were mounted."""
    return [entry.point for entry in mount_table.read() if entry.is_below(directory)]


def remount_readonly_recursively(target: str) -> None:
    """Make the mount at `target` and all mounts below it read-only."""
    for point in (target, *submounts(target)):
        remount_readonly(point)


def unshare(flags: int) -> None:
    """Move this thread into new namespaces. A new PID namespace holds only its later children."""
    libc.call("unshare", flags, doing="unshare")


def setns(fd: int, kind: int = 0) -> None:
    """Move this thread into the namespace that `fd` refers to."""
    libc.call("setns", fd, kind, doing="setns")


def enter_namespace(path: str, kind: int = 0) -> None:
    """Move this thread into the namespace at `path`."""
    with open(path, "rb", buffering=0) as namespace:
        setns(namespace.fileno(), kind)


def pivot_root(new_root: AnyPath) -> None:
    """Make `new_root` (a mount point) the root of this mount namespace and detach the old root."""
    os.chdir(new_root)
    # This stacks the old root on the new one, so the old root needs no directory of its own.
    libc.syscall("pivot_root", b".", b".", doing=f"pivot_root {new_root}")
    umount(".")
    os.chdir("/")


def prctl(option: int, argument: int = 0, third: int = 0) -> None:
    """Change a setting of this process or thread."""
    libc.call("prctl", option, argument, third, 0, 0, doing="prctl")


def set_file_system_ids(uid: int, gid: int) -> None:
    """Set the user and group as which this thread opens and creates files. The kernel reports no errors here."""
    libc.library().setfsgid(ctypes.c_uint(gid))
    libc.library().setfsuid(ctypes.c_uint(uid))


def set_capabilities(effective: int, permitted: int, inheritable: int) -> None:
    """Replace the capabilities of this thread. Each set is a bit mask."""
    header = struct.pack("2I", _CAPABILITY_VERSION_3, 0)
    low = 0xFFFFFFFF
    sets = (effective, permitted, inheritable)
    data = struct.pack("6I", *(s & low for s in sets), *(s >> 32 for s in sets))
    libc.call("capset", header, data, doing="capset")


def filter_calls(program: bytes, flags: int = 0) -> int:
    """Put this process and its descendants under a seccomp filter. Return the listener, if the flags ask for one."""
    code = ctypes.create_string_buffer(program)
    header = struct.pack("HP", len(program) // 8, ctypes.addressof(code))
    return libc.syscall("seccomp", _SECCOMP_SET_MODE_FILTER, _SECCOMP_SPEC_ALLOW | flags, header)


def lock_memory() -> None:
    """Keep the present and future pages of this process out of swap."""
    libc.call("mlockall", _MCL_CURRENT_AND_FUTURE)


def syncfs(fd: int) -> None:
    """Wait until the whole file system of an open file is on the disk."""
    libc.call("syncfs", fd)


def inotify_init(flags: int = 0) -> int:
    """Return the descriptor of a new inotify instance, which an exec closes."""
    return libc.call("inotify_init1", flags | os.O_CLOEXEC)


def inotify_add_watch(fd: int, path: str, mask: int) -> int:
    """Watch a path for the events in `mask`, and return the number of the watch."""
    with errors_about(path):
        return libc.call("inotify_add_watch", fd, os.fsencode(path), mask)


def inotify_remove_watch(fd: int, number: int) -> None:
    """End a watch. This ignores errors, because the kernel ends the watch of a deleted file by itself."""
    libc.library().inotify_rm_watch(fd, number)


def rename_without_replacing(source: AnyPath, target: AnyPath) -> None:
    """Rename a file unless the target exists. Some file systems and C libraries cannot do this."""
    with errors_about(target):
        libc.call("renameat2", _AT_FDCWD, os.fsencode(source), _AT_FDCWD, os.fsencode(target), _RENAME_NOREPLACE)


def exchange(one: AnyPath, other: AnyPath) -> None:
    """Swap the names of two files in one step."""
    with errors_about(other):
        libc.call("renameat2", _AT_FDCWD, os.fsencode(one), _AT_FDCWD, os.fsencode(other), _RENAME_EXCHANGE)


@contextmanager
def in_network_namespace(path: str | None) -> Iterator[None]:
    """Run the block in the network namespace at `path`, or in a new one. Sockets that it makes stay there.

    Nothing in the block may await: the thread is the event loop's.
    """
    home = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        if path is None:
            unshare(CLONE_NEWNET)
        else:
            enter_namespace(path, CLONE_NEWNET)
        try:
            yield
        finally:
            # A failure here must not be hidden, or the thread would serve the machine from inside a pod.
            setns(home, CLONE_NEWNET)
    finally:
        os.close(home)
