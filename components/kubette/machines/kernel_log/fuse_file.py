"""Serves a ring of records as one FUSE file that behaves like /dev/kmsg. fuse(4) and <linux/fuse.h> have the protocol.

libfuse would be a dependency with threads of its own, and a single file needs only these few requests.
"""

import contextlib
import errno
import os
import select
import stat
import struct
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from kubette.machines.kernel_log import ring

_GETATTR = 3
_SETATTR = 4
_OPEN = 14
_READ = 15
_WRITE = 16
_STATFS = 17
_RELEASE = 18
_INIT = 26
_INTERRUPT = 36
_POLL = 40
_WITHOUT_RESPONSE = (2, 42)  # FORGET and BATCH_FORGET
_NOTIFY_POLL = 1

_VERSION = (7, 26)
_ATOMIC_O_TRUNC = 1 << 3
_DIRECT_IO = 1  # Every read reaches us, and no page cache.
_SETS_MODE_OR_OWNER = 0b111
_PAGE_BYTES = 4096
_REQUEST_BYTES_MAX = 4 * _PAGE_BYTES
_HEADER = struct.Struct("IIQQIII4x")
_TRANSFER = struct.Struct("QQI12xI4x")  # the handle, the offset, the size and the file's flags
_HANDLES_MAX = 4096


class Request(NamedTuple):
    """A call that waits for our response. `pid` is the caller's ID on the machine."""

    unique: int
    uid: int
    pid: int
    body: bytes


@dataclass(slots=True)
class Handle:
    """An open file."""

    offset: int = 0  # The kernel will send this offset next, unless the program seeks.
    position: int | None = None  # The ring's next record is here. None stands for the oldest one.
    poll_id: int | None = None


class FuseFile:
    """Responds to the requests on a descriptor of /dev/fuse. `written` gets each write, and the writer's ID."""

    def __init__(self, fd: int, records: ring.Ring, boot_time: float, written: Callable[[bytes, int], None]) -> None:
        self._fd = fd
        self._ring = records
        self._boot_time = int(boot_time)
        self._written = written
        self._handles: dict[int, Handle] = {}
        self._blocked_reads: dict[int, Request] = {}
        # A handler returns the response, or None to respond later. It raises OSError to refuse.
        self._handlers: dict[int, Callable[[Request], bytes | None]] = {
            _INIT: self._init,
            _GETATTR: self._attributes,
            _SETATTR: self._set_attributes,
            _STATFS: self._file_system,
            _OPEN: self._open,
            _RELEASE: self._release,
            _READ: self._read,
            _WRITE: self._write,
            _POLL: self._poll,
            _INTERRUPT: self._interrupt,
        }

    def serve_one(self) -> None:
        """Serve the next request. Raises OSError if the file is not mounted."""
        try:
            data = os.read(self._fd, _REQUEST_BYTES_MAX)
        except (BlockingIOError, FileNotFoundError):  # The caller has been killed meanwhile.
            return
        _, operation, unique, _, uid, _, pid = _HEADER.unpack_from(data)
        if operation in self._handlers:
            self._respond(self._handlers[operation], Request(unique, uid, pid, data[_HEADER.size :]))
        elif operation not in _WITHOUT_RESPONSE:
            self._send(unique, -errno.ENOSYS)

    def wake_readers(self) -> None:
        """Tell the waiting readers that the ring has a new record."""
        blocked = self._blocked_reads
        self._blocked_reads = {}
        for request in blocked.values():
            self._respond(self._read, request)
        for handle in self._handles.values():
            if handle.poll_id is not None:
                self._send(0, _NOTIFY_POLL, struct.pack("Q", handle.poll_id))

    def _respond(self, handler: Callable[[Request], bytes | None], request: Request) -> None:
        try:
            response = handler(request)
        except OSError as refusal:
            self._send(request.unique, -(refusal.errno or errno.EIO))
            return
        if response is not None:
            self._send(request.unique, 0, response)

    def _send(self, unique: int, code: int, body: bytes = b"") -> None:
        with contextlib.suppress(OSError):  # The caller or the whole machine has gone.
            os.write(self._fd, struct.pack("IiQ", 16 + len(body), code, unique) + body)

    def _init(self, request: Request) -> bytes:
        return struct.pack("II4xI4xI40x", *_VERSION, _ATOMIC_O_TRUNC, _PAGE_BYTES)

    def _attributes(self, request: Request) -> bytes:
        # They are valid for no time at all, because a seek to the end needs the present size.
        times = [self._boot_time] * 3
        return struct.pack("16xQQ8x3Q12xII12xI4x", 1, self._ring.end, *times, stat.S_IFREG | 0o644, 1, _PAGE_BYTES)

    def _set_attributes(self, request: Request) -> bytes:
        if struct.unpack_from("I", request.body)[0] & _SETS_MODE_OR_OWNER:
            raise OSError(errno.EPERM, "the mode and the owner are fixed")
        return self._attributes(request)

    def _file_system(self, request: Request) -> bytes:
        return struct.pack("40xIII28x", _PAGE_BYTES, 255, _PAGE_BYTES)  # df hides a file system without blocks.

    def _open(self, request: Request) -> bytes:
        if request.uid != 0:
            raise OSError(errno.EPERM, "only root may read the log, as with Debian's kernel.dmesg_restrict")
        if len(self._handles) >= _HANDLES_MAX:
            raise OSError(errno.ENFILE, "the log is open too often")
        self._handles[request.unique] = Handle()
        return struct.pack("QI4x", request.unique, _DIRECT_IO)

    def _release(self, request: Request) -> bytes:
        self._handles.pop(struct.unpack_from("Q", request.body)[0], None)
        return b""

    def _handle(self, request: Request) -> Handle:
        handle = self._handles.get(struct.unpack_from("Q", request.body)[0])
        if handle is None:
            raise OSError(errno.EBADF, "the file is closed")
        return handle

    def _read(self, request: Request) -> bytes | None:
        _, offset, size, flags = _TRANSFER.unpack_from(request.body)
        handle = self._handle(request)
        if offset != handle.offset:
            handle.offset = offset
            handle.position = offset or None
        if handle.position is not None and handle.position < self._ring.start:
            handle.position = None
            raise OSError(errno.EPIPE, "the reader has missed records")
        found = self._ring.read(handle.position or 0)
        if found is None and flags & os.O_NONBLOCK:
            raise OSError(errno.EAGAIN, "there is no record yet")
        if found is None:
            self._blocked_reads[request.unique] = request
            return None
        record, handle.position = found
        if len(record) > size:
            raise OSError(errno.EINVAL, "the buffer is too small")
        handle.offset += len(record)
        return record

    def _write(self, request: Request) -> bytes:
        _, offset, size, _ = _TRANSFER.unpack_from(request.body)
        if size > ring.WRITE_BYTES_MAX:
            raise OSError(errno.EINVAL, "the line is too long")
        self._handle(request).offset = offset + size  # The writer's next read must not look like a seek.
        self._written(request.body[_TRANSFER.size :], request.pid)
        return struct.pack("I4x", size)

    def _poll(self, request: Request) -> bytes:
        handle = self._handle(request)
        handle.poll_id = struct.unpack_from("8xQ", request.body)[0] or None
        has_record = (handle.position or 0) < self._ring.end
        return struct.pack("I4x", select.POLLOUT | (select.POLLIN | select.POLLRDNORM if has_record else 0))

    def _interrupt(self, request: Request) -> None:
        (unique,) = struct.unpack_from("Q", request.body)
        if self._blocked_reads.pop(unique, None):
            self._send(unique, -errno.EINTR)
