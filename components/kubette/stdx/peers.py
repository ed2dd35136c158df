"""Asks the kernel who is at the other end of a Unix socket."""

import socket
import struct
from typing import NamedTuple

_UCRED = struct.Struct("iII")


class Credentials(NamedTuple):
    """A peer's IDs, as seen in the caller's namespaces. `pid` is 0 for a process that the caller cannot see."""

    pid: int
    uid: int
    gid: int


def credentials(connection: socket.socket) -> Credentials:
    return Credentials(*_UCRED.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size)))
