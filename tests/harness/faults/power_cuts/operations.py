"""Every way to reach, write and sync a file, and random sequences of them.

An operation is the name of a method of `Player` with its arguments. Many fail, which they do on both sides alike.
"""

import concurrent.futures.thread
import contextlib
import ctypes
import fcntl
import mmap
import os
import random
import re
import socket
import stat
import struct
from pathlib import Path

from harness.faults.power_cuts import asynchronous
from harness.faults.power_cuts.asynchronous import LIBC
from kubette.stdx import forking

MAPPED = ord("M")  # Only writes through mmap use this byte.
OLD_TIME = 1_000_000_000
OLD = "has the old time"
_FILES = {"a": 10, "b": 9000, "c": 8192, "d/a": 5000, "sync/a": 100, "dirsync/a": 4096}
_NAMES = ("a", "b", "c", "d/a", "new", "d/new", "e/a", "link") * 3 + ("sync/a", "sync/new", "dirsync/a", "dirsync/new")
_FOLDERS = ("d", "e", "d/e")
_SPECIAL = ("special", "e/special")  # These are never opened.
_SLOTS = 3
_GET_FLAGS = 0x80086601
_SET_FLAGS = 0x40086602
_SYNC_FLAG = 0x8
_DIRSYNC_FLAG = 0x10000
_WRITE_AND_WAIT = 7
_AT_FDCWD = -100
_RWF_APPEND = 0x10


def prepare(folder: Path):
    for name, flag in {"d": 0, "sync": _SYNC_FLAG, "dirsync": _DIRSYNC_FLAG}.items():
        (folder / name).mkdir(parents=True)
        _flags_of(folder / name, add=flag)
    for name, size in _FILES.items():
        (folder / name).write_bytes(b"0" * size)
    (folder / "link").symlink_to("b")


def state(folder: Path):
    """Return the attributes and the data of each entry."""
    found = {}
    first_names = {}
    for path in sorted(folder.rglob("*")):
        status = path.lstat()
        name = str(path.relative_to(folder))
        first_name = first_names.setdefault(status.st_ino, name)
        attributes = [stat.filemode(status.st_mode), status.st_uid, first_name]
        attributes += [os.getxattr(path, each) for each in os.listxattr(path, follow_symlinks=False)]
        data = b""
        if stat.S_ISREG(status.st_mode):
            attributes += [_flags_of(path) & _SYNC_FLAG]
            attributes += [OLD] if status.st_mtime == OLD_TIME else []
            data = path.read_bytes()
        elif stat.S_ISLNK(status.st_mode):
            attributes.append(str(path.readlink()))
        found[name] = (attributes, data)
    return found


def _flags_of(path, add=0):
    fd = os.open(path, os.O_RDONLY)
    try:
        (flags,) = struct.unpack("I", fcntl.ioctl(fd, _GET_FLAGS, bytes(4)))
        if add:
            fcntl.ioctl(fd, _SET_FLAGS, struct.pack("I", flags | add))
        return flags
    finally:
        os.close(fd)


def generate(seed):
    dice = random.Random(seed)
    pick = dice.choice
    # A sequence that dwells on a few names meets more of their combinations.
    names = dice.sample(_NAMES, dice.randint(3, 8))

    def slot():
        return dice.randrange(_SLOTS)

    def entry():
        return pick(names * 3 + [*_FOLDERS])

    def extent():
        if dice.random() < 0.5:
            return pick([0, 4096, 8192, 16384]), pick([4096, 8192])
        return dice.randrange(12000), pick([1, 100, 5000])

    def opening(number):
        flags = pick([0, os.O_CREAT, os.O_CREAT, os.O_CREAT | os.O_TRUNC])
        flags |= pick([0] * 8 + [os.O_APPEND, os.O_APPEND, os.O_SYNC, os.O_DSYNC, os.O_DIRECT])
        way = pick(["relative"] * 3 + ["absolute", "folder", "proc", "temporary"])
        return "open", number, way, pick(names), flags

    writes = ["write", "pwrite", "writev", "sendfile", "splice", "copy", "thread", "child", "append", "aio"] * 2
    writes += ["dsync", "sync", "aio-dsync", "map", "map", "mprotect", "ring"]
    syncs = ["fsync", "fdatasync"] * 4 + ["msync", "msync", "aio", "aio-data", "ring", "range", "syncfs"]
    weighted = [
        (3, lambda: opening(slot())),
        (1, lambda: ("close", slot())),
        (10, lambda: ("write", slot(), pick(writes), *extent())),
        (4, lambda: ("sync", slot(), pick(syncs))),
        (2, lambda: ("sync_name", pick([*names, ".", "d"]))),
        (1, lambda: ("truncate", pick([slot(), pick(names)]), pick([0, extent()[0]]))),
        (1, lambda: ("allocate", slot(), pick([0, 0, 0x1, 0x3, 0x10, 0x8, 0x20]), *extent())),
        (3, lambda: ("rename", entry(), entry(), pick([0, 0, 0, 2]))),
        (2, lambda: ("link", pick([slot(), pick(names)]), pick(names))),
        (2, lambda: ("remove", pick([entry(), entry(), entry(), *_SPECIAL]))),
        (1, lambda: ("make", "folder", pick(_FOLDERS))),
        (1, lambda: pick([("make", "symlink", pick(names)), ("make", pick(["pipe", "socket"]), pick(_SPECIAL))])),
        (2, lambda: ("set", pick([slot(), entry()]), pick(["mode", "owner", "link-owner", "time", "xattr", "sync"]))),
    ]
    weights, makers = zip(*weighted, strict=True)
    body = [make() for make in dice.choices(makers, weights, k=dice.randint(4, 24))]
    return [*map(opening, range(_SLOTS)), *body]


class Player:
    """Carries out operations in the current directory. A number in the place of a name is a slot with a descriptor."""

    def __init__(self):
        self.in_rings = set()  # inodes
        self.failures = []  # the numbers of operations
        self._slots = {}
        self._left_open = []
        self._mappings = {}
        self._count = 0

    def play(self, operation):
        self._count += 1
        try:
            getattr(self, operation[0])(*operation[1:])
        except (OSError, KeyError):
            self.failures.append(self._count - 1)

    def finish(self):
        for mapping in self._mappings.values():
            mapping.close()
        for fd in (*self._slots.values(), *self._left_open):
            os.close(fd)

    def write_back(self):
        """Write all data to the disk without a commit, as the kernel may do at any moment."""
        for path in [*Path().rglob("*"), *map(self._path, self._slots)]:
            if os.path.isfile(path):
                with open(path, "rb") as file:
                    LIBC.sync_file_range(file.fileno(), ctypes.c_long(0), ctypes.c_long(0), _WRITE_AND_WAIT)

    def _path(self, which):
        return f"/proc/self/fd/{self._slots[which]}" if isinstance(which, int) else which

    def open(self, slot, way, name, flags):
        flags |= os.O_RDWR
        if way == "temporary":
            fd = os.open(".", flags & ~(os.O_CREAT | os.O_TRUNC) | os.O_TMPFILE, 0o644)
        elif way == "folder":
            folder = os.open(os.path.dirname(name) or ".", os.O_PATH)
            try:
                fd = os.open(os.path.basename(name), flags, 0o644, dir_fd=folder)
            finally:
                os.close(folder)
        elif way == "proc":
            fd = os.open(self._path((slot + 1) % _SLOTS), flags)
        else:
            fd = os.open(os.path.abspath(name) if way == "absolute" else name, flags, 0o644)
        if slot in self._slots:
            self.close(slot)
        self._slots[slot] = fd

    def close(self, slot):
        if mapping := self._mappings.pop(slot, None):
            mapping.close()
        # The last close of a deleted file with `chattr +S` commits, which the fault does not follow.
        fd = self._slots.pop(slot)
        if fcntl.ioctl(fd, _GET_FLAGS, bytes(4))[0] & _SYNC_FLAG:
            self._left_open.append(fd)
        else:
            os.close(fd)

    def write(self, slot, way, offset, size):
        fd = self._slots[slot]
        data = mmap.mmap(-1, size)  # O_DIRECT needs an aligned buffer.
        data[:] = bytes([ord("a") + self._count % 26]) * size
        os.lseek(fd, offset, os.SEEK_SET)
        match way:
            case "write":
                os.write(fd, data)
            case "pwrite":
                os.pwrite(fd, data, offset)
            case "writev":
                os.writev(fd, [data, data])
            case "append" | "dsync" | "sync":
                os.pwritev(fd, [data], offset, {"append": _RWF_APPEND, "dsync": os.RWF_DSYNC, "sync": os.RWF_SYNC}[way])
            case "sendfile" | "splice" | "copy":
                self._transfer(way, fd, data, (slot + 1) % _SLOTS)
            case "thread" | "child":
                _elsewhere(way, lambda: os.write(fd, data))
            case "aio" | "aio-dsync":
                asynchronous.aio(asynchronous.AIO_WRITE, fd, data, offset, os.RWF_DSYNC if way == "aio-dsync" else 0)
            case "ring":
                self.in_rings.add(os.fstat(fd).st_ino)
                asynchronous.ring(asynchronous.RING_WRITE, fd, data, offset)
            case "map" | "mprotect":
                self._write_to_memory(slot, way, offset, size)

    def _transfer(self, way, fd, data, source):
        if way == "sendfile":
            count = os.sendfile(fd, self._slots[source], 0, len(data))
        elif way == "copy":
            count = os.copy_file_range(self._slots[source], fd, len(data), 0)
        else:
            reading, writing = os.pipe()
            with open(reading, "rb"), open(writing, "wb"):
                os.write(writing, data)
                count = os.splice(reading, fd, len(data))
        if not count:
            raise OSError("the source is empty")

    def _write_to_memory(self, slot, way, offset, size):
        fd = self._slots[slot]
        end = os.fstat(fd).st_size
        if not end:
            return
        if mapping := self._mappings.pop(slot, None):
            mapping.close()
        start = offset % end
        size = min(size, end - start)
        if way == "map":
            self._mappings[slot] = mmap.mmap(fd, end)
            self._mappings[slot][start : start + size] = bytes([MAPPED]) * size
            return
        LIBC.mmap.restype = ctypes.c_void_p
        address = LIBC.mmap(None, ctypes.c_long(end), mmap.PROT_READ, mmap.MAP_SHARED, fd, ctypes.c_long(0))
        assert not LIBC.mprotect(ctypes.c_void_p(address), ctypes.c_long(end), mmap.PROT_READ | mmap.PROT_WRITE)
        ctypes.memset(address + start, MAPPED, size)
        LIBC.munmap(ctypes.c_void_p(address), ctypes.c_long(end))

    def sync(self, slot, way):
        fd = self._slots[slot]
        match way:
            case "fsync" | "fdatasync":
                getattr(os, way)(fd)
            case "msync":
                self._mappings[slot].flush()
            case "aio" | "aio-data":
                asynchronous.aio(asynchronous.AIO_FSYNC if way == "aio" else asynchronous.AIO_FDATASYNC, fd)
            case "ring":
                asynchronous.ring(asynchronous.RING_FSYNC, fd)
            case "range":
                LIBC.sync_file_range(fd, ctypes.c_long(0), ctypes.c_long(0), _WRITE_AND_WAIT)
            case "syncfs":
                LIBC.syncfs(fd)

    def sync_name(self, name):
        fd = os.open(name, os.O_RDONLY)
        os.fsync(fd)
        os.close(fd)

    def truncate(self, which, size):
        os.truncate(self._slots[which] if isinstance(which, int) else which, size)

    def allocate(self, slot, mode, offset, size):
        LIBC.fallocate(self._slots[slot], mode, ctypes.c_long(offset), ctypes.c_long(size))

    def rename(self, source, target, flags):
        LIBC.renameat2(_AT_FDCWD, source.encode(), _AT_FDCWD, target.encode(), flags)

    def link(self, which, name):
        if isinstance(which, int) and re.fullmatch(r"[^#]* \(deleted\)", os.readlink(self._path(which))):
            return  # Under the fault, a deleted file still has a link, and so could get another.
        follows_link = 0x400 if isinstance(which, int) else 0
        LIBC.linkat(_AT_FDCWD, self._path(which).encode(), _AT_FDCWD, name.encode(), follows_link)

    def remove(self, name):
        LIBC.remove(name.encode())

    def make(self, kind, name):
        match kind:
            case "folder":
                os.mkdir(name)
            case "symlink":
                os.symlink("a", name)
            case "pipe":
                os.mkfifo(name)
            case "socket":
                with socket.socket(socket.AF_UNIX) as listener:
                    listener.bind(name)

    def set(self, which, what):
        file = self._slots[which] if isinstance(which, int) else which
        match what:
            case "mode":
                os.chmod(file, 0o700 + self._count)
            case "owner":
                os.chown(file, self._count, -1)
            case "link-owner":
                LIBC.fchownat(_AT_FDCWD, str(which).encode(), self._count, -1, 0x100)
            case "time":
                os.utime(file, (OLD_TIME, OLD_TIME))
            case "xattr":
                os.setxattr(file, "user.number", b"%d" % self._count)
            case "sync":
                _flags_of(self._path(which), add=_SYNC_FLAG)


def _elsewhere(way, work):
    if way == "thread":
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(work).result()
    elif pid := forking.fork():
        if os.waitpid(pid, 0)[1]:
            raise ChildProcessError
    else:
        with contextlib.suppress(OSError):
            work()
            os._exit(0)
        os._exit(1)
