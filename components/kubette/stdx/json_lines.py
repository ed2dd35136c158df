"""Carries the requests of kubette's own Unix sockets. Each message is a JSON object on one line.

Servers differ in how they wait: init uses asyncio, the supervisor has its own loop, and others block in a thread or a
child. All of them use `encode` and `decode`. The other functions are for the servers and clients that block.
"""

import json
import socket
from collections.abc import Callable, Mapping
from typing import Any

_BYTES_MAX = 1 << 30
_CHUNK_BYTES = 1 << 16


def encode(message: object) -> bytes:
    return json.dumps(message).encode() + b"\n"


def decode(line: bytes) -> dict[str, Any]:
    """Return the message on a line. Raises ValueError for anything but a JSON object."""
    try:
        message = json.loads(line)
    except RecursionError:
        raise ValueError("the message is nested too deeply") from None
    if not isinstance(message, dict):
        raise ValueError("the message is not a JSON object")
    return message


def send(connection: socket.socket, message: object) -> None:
    """Send a message whole. If the peer has gone, this raises OSError, even in a process that SIGPIPE would end."""
    connection.sendall(encode(message), socket.MSG_NOSIGNAL)


def maybe_send(connection: socket.socket, message: object) -> bool:
    """Send a message if the peer is still there."""
    try:
        send(connection, message)
    except OSError:
        return False
    return True


def receive(connection: socket.socket, bytes_max: int = _BYTES_MAX) -> dict[str, Any]:
    """Read one message and nothing after it, so that `select` sees the next.

    Raises ConnectionError if the peer closes the connection first, and ValueError for a bad message.
    """
    line = bytearray()
    while not line.endswith(b"\n"):
        waiting = connection.recv(_CHUNK_BYTES, socket.MSG_PEEK)
        if not waiting:
            raise ConnectionError("the connection was closed")
        line += connection.recv(waiting.find(b"\n") + 1 or len(waiting))
        if len(line) > bytes_max:
            raise ValueError(f"the message is longer than {bytes_max} bytes")
    return decode(bytes(line))


def serve_call(
    connection: socket.socket,
    bytes_max: int,
    methods: Mapping[str, Callable[..., object]],
    explain: Callable[[Exception], str],
    undo: Mapping[str, Callable[[Any], object]],
) -> None:
    """Serve one request with a `method` and its `params`. The response has the `result` or the explained `error`.

    After a Ctrl-C, the client never learns what a method has started, so nobody would end it. The method's entry in
    `undo` then gets the result.
    """
    try:
        request = receive(connection, bytes_max)
    except (OSError, ValueError) as error:
        maybe_send(connection, {"error": f"cannot read the request: {error}"})
        return
    try:
        result = methods[request["method"]](**request["params"])
    except Exception as error:
        maybe_send(connection, {"error": explain(error)})
        return
    if not maybe_send(connection, {"result": result}) and request["method"] in undo:
        undo[request["method"]](result)
