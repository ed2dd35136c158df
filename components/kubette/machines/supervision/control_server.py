"""Serves the supervisor's control socket, which speaks init's protocol (`init/control.py`).

Each line is one JSON object. A request is `{"id", "method", "params"}`. Its response is `{"id", "result"}` or
`{"id", "error": {"name", "message"}}`, and may come long after those to later requests.
"""

import socket
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TypedDict

from kubette.machines import layout, os_errors, spec
from kubette.machines.errors import ControlError
from kubette.machines.supervision import (
    supervisor_sockets,
)
from kubette.machines.supervision.event_loop import EventLoop
from kubette.stdx import json_lines

REQUEST_BYTES_MAX = 64 << 10
CONNECTIONS_MAX = 64


class Params(TypedDict, total=False):
    name: str
    together: list[str]
    keepsNetwork: bool
    timeout: float
    directory: str


@dataclass(slots=True)
class Call:
    """A request that waits for its response."""

    connection: "Connection"
    id: object

    def answer(self, result: object) -> None:
        self.connection.send({"id": self.id, "result": result})

    def fail(self, message: str) -> None:
        self.connection.send({"id": self.id, "error": {"name": "Failed", "message": message}})


class Connection:
    """One client of the control socket."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.buffer = b""

    def send(self, message: Mapping[str, object]) -> None:
        supervisor_sockets.send_line(self.sock, message)


class ControlServer:
    """Reads requests, and passes each to `dispatch`. An error that this raises becomes the response."""

    def __init__(
        self, loop: EventLoop, cluster_dir: layout.Layout, dispatch: Callable[[str, Call, Params], None]
    ) -> None:
        self._loop = loop
        self._layout = cluster_dir
        self._dispatch = dispatch
        self._connections: dict[int, Connection] = {}

    def accept(self, listener: socket.socket) -> None:
        try:
            sock, _ = listener.accept()
        except OSError:
            return
        if len(self._connections) >= CONNECTIONS_MAX:
            sock.close()
            return
        sock.setblocking(False)
        connection = Connection(sock)
        self._connections[sock.fileno()] = connection
        self._loop.on_readable(sock.fileno(), lambda: self._receive(connection))

    def _receive(self, connection: Connection) -> None:
        if (data := supervisor_sockets.receive_nowait(connection.sock, REQUEST_BYTES_MAX)) is None:
            return
        connection.buffer += data
        if not data or len(connection.buffer) > REQUEST_BYTES_MAX:
            self._hang_up(connection)
            return
        *lines, connection.buffer = connection.buffer.split(b"\n")
        for line in lines:
            self._handle(connection, line)

    def _hang_up(self, connection: Connection) -> None:
        fd = connection.sock.fileno()
        self._loop.forget(fd)
        self._connections.pop(fd, None)
        connection.sock.close()

    def _handle(self, connection: Connection, line: bytes) -> None:
        call = Call(connection, None)
        try:
            request = json_lines.decode(line)
            call.id = request.get("id")
            self._dispatch(request.get("method", ""), call, request.get("params") or Params())
        except (ControlError, spec.SpecError) as error:
            call.fail(str(error))
        except OSError as error:
            call.fail(os_errors.describe(error, self._layout.root))
        except (ValueError, AttributeError, TypeError) as error:
            call.fail(f"malformed request: {error}")
