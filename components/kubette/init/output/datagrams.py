"""Receives datagrams on Unix sockets, each with the process that the kernel names as its sender."""

import array
import asyncio
import os
import socket
import struct
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

_CREDENTIALS = struct.Struct("3i")  # pid, uid, gid
_ANCILLARY_BYTES = socket.CMSG_SPACE(_CREDENTIALS.size) + socket.CMSG_SPACE(64)
_DRAINED_MAX = 1000  # A sender may refill the queue as fast as it is read.


class Datagram(NamedTuple):
    """One message. Its `descriptors` are closed as soon as it has been handled."""

    data: bytes
    pid: int
    descriptors: list[int]


class Listener:
    """Serves a socket that every account may write to, for as long as the event loop runs."""

    def __init__(self, path: str, bytes_max: int, handle: Callable[[Datagram], None]) -> None:
        self._bytes_max = bytes_max
        self._handle = handle
        self._socket = bound(path, socket.SOCK_DGRAM)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        asyncio.get_running_loop().add_reader(self._socket, self._maybe_receive)

    def drain(self) -> None:
        for _ in range(_DRAINED_MAX):
            if not self._maybe_receive():
                return

    def _maybe_receive(self) -> bool:
        try:
            data, ancillary, _, _ = self._socket.recvmsg(self._bytes_max, _ANCILLARY_BYTES)
        except BlockingIOError:
            return False
        pid = 0
        descriptors: list[int] = []
        for _, kind, content in ancillary:
            if kind == socket.SCM_CREDENTIALS:
                pid = _CREDENTIALS.unpack_from(content)[0]
            elif kind == socket.SCM_RIGHTS:
                descriptors += array.array("i", content[: len(content) - len(content) % 4])
        try:
            self._handle(Datagram(data, pid, descriptors))
        finally:
            for descriptor in descriptors:
                os.close(descriptor)
        return True


def bound(path: str, kind: socket.SocketKind) -> socket.socket:
    """Return a new socket at `path` that is open to every account."""
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).unlink(missing_ok=True)
    listener = socket.socket(socket.AF_UNIX, kind | socket.SOCK_NONBLOCK)
    listener.bind(path)
    os.chmod(path, 0o666)
    return listener
