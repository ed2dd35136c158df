"""Opens the sockets and named pipes of a socket unit."""

import contextlib
import errno
import os
import socket
from pathlib import Path

from kubette.init.execution import accounts
from kubette.init.unit_files.socket_spec import Listen, SocketSpec

_TYPES = {"Stream": socket.SOCK_STREAM, "Datagram": socket.SOCK_DGRAM, "SequentialPacket": socket.SOCK_SEQPACKET}
_IP_FREEBIND = 15
_OPTIONS = {
    "KeepAlive": (socket.SOL_SOCKET, socket.SO_KEEPALIVE),
    "NoDelay": (socket.IPPROTO_TCP, socket.TCP_NODELAY),
    "ReusePort": (socket.SOL_SOCKET, socket.SO_REUSEPORT),
    "FreeBind": (socket.IPPROTO_IP, _IP_FREEBIND),
    "Broadcast": (socket.SOL_SOCKET, socket.SO_BROADCAST),
    "PassCredentials": (socket.SOL_SOCKET, socket.SO_PASSCRED),
}


def open_listener(listen: Listen, spec: SocketSpec) -> int:
    """Return the descriptor of a new listener. Raises OSError."""
    if listen.is_file:
        Path(listen.address).parent.mkdir(spec.directory_mode, parents=True, exist_ok=True)
    if listen.kind == "FIFO":
        if not Path(listen.address).is_fifo():
            os.mkfifo(listen.address, 0o600)
        _set_access(listen.address, spec)
        return os.open(listen.address, os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
    with _new_socket(listen) as listener:
        _set_options(listener, spec)
        _bind(listener, listen)
        if listen.is_file:
            _set_access(listen.address, spec)
        if listen.kind != "Datagram":
            listener.listen(spec.backlog)
        return listener.detach()


def remove_file(listen: Listen) -> None:
    """Remove the listener's file, unless somebody has put another kind of file in its place."""
    path = Path(listen.address)
    if listen.is_file and (path.is_socket() or path.is_fifo()):
        with contextlib.suppress(OSError):
            path.unlink()


def accept(descriptor: int) -> socket.socket:
    """Return a waiting connection. Raises OSError."""
    with socket.socket(fileno=os.dup(descriptor)) as listener:
        listener.setblocking(False)
        return listener.accept()[0]


def _new_socket(listen: Listen) -> socket.socket:
    kind = _TYPES[listen.kind]
    if not listen.port:
        return socket.socket(socket.AF_UNIX, kind)
    try:
        return socket.socket(socket.AF_INET6 if ":" in listen.address else socket.AF_INET, kind)
    except OSError as error:
        if error.errno != errno.EAFNOSUPPORT or listen.address != "::":
            raise
    return socket.socket(socket.AF_INET, kind)  # A bare port also works on a kernel without IPv6.


def _set_options(listener: socket.socket, spec: SocketSpec) -> None:
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if listener.family == socket.AF_INET6 and spec.ipv6_only != "default":
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, spec.ipv6_only == "ipv6-only")
    for name in spec.switches:
        with contextlib.suppress(OSError):  # A unit may have several kinds of socket, and an option fits only some.
            listener.setsockopt(*_OPTIONS[name], 1)


def _bind(listener: socket.socket, listen: Listen) -> None:
    if listen.port:
        listener.bind(("" if listen.address == "::" else listen.address, listen.port))
    elif listen.is_file:
        remove_file(listen)
        listener.bind(listen.address)
    else:
        listener.bind("\0" + listen.address.removeprefix("@"))


def _set_access(path: str, spec: SocketSpec) -> None:
    if owner := accounts.owner(spec.user, spec.group):
        os.chown(path, *owner)
    os.chmod(path, spec.mode)
