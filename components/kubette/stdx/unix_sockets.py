"""Opens Unix sockets at paths of any length."""

import contextlib
import os
import socket
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def in_directory_of(path: Path) -> Iterator[str]:
    """Yield a short name for a socket whose full path may exceed the 108 bytes of sockaddr_un."""
    fd = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{fd}/{path.name}"
    finally:
        os.close(fd)


def connect(path: Path, timeout_s: float | None = None) -> socket.socket:
    """Connect to a stream socket. Raises OSError."""
    with contextlib.ExitStack() as on_failure, in_directory_of(path) as name:
        connection = on_failure.enter_context(socket.socket(socket.AF_UNIX))
        connection.settimeout(timeout_s)
        connection.connect(name)
        on_failure.pop_all()
    return connection


def listen(path: Path, kind: socket.SocketKind = socket.SOCK_STREAM) -> socket.socket:
    """Listen at a socket that only its owner can use. Raises OSError.

    A server that was killed has left its socket behind, which is replaced. So the caller must be the only server.
    """
    path.unlink(missing_ok=True)
    with contextlib.ExitStack() as on_failure, in_directory_of(path) as name:
        listener = on_failure.enter_context(socket.socket(socket.AF_UNIX, kind))
        listener.bind(name)
        path.chmod(0o600)  # Nobody can connect before `listen`.
        listener.listen()
        on_failure.pop_all()
    return listener
