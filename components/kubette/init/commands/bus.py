"""Lets commands call init over the control socket, with one response for each request.

The calls block, because a command has nothing else to do and starts faster without asyncio.
"""

import json
import socket
from typing import Any

SOCKET_PATH = "/run/systemd/private"


class BusError(Exception):
    """init refused a call. This holds the D-Bus error's name and text."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = name.rpartition(".")[2]
        self.message = message


class NotBooted(Exception):
    """kubette's init is not running here."""


class Bus:
    """Holds one connection to init's control socket."""

    def __init__(self, path: str = SOCKET_PATH) -> None:
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            self._socket.connect(path)
        except OSError as error:
            raise NotBooted(str(error)) from None
        self._lines = self._socket.makefile("rb")
        self._id = 0

    def call(self, method: str, **params: Any) -> Any:
        """Call a method and return its result. Raises BusError if init refuses, and NotBooted if it has gone away."""
        self._id += 1
        try:
            self._socket.sendall(json.dumps({"id": self._id, "method": method, "params": params}).encode() + b"\n")
            line = self._lines.readline()
        except OSError as error:
            raise NotBooted(str(error)) from None
        if not line:
            raise NotBooted("the connection was closed")
        answer = json.loads(line)
        if "error" in answer:
            raise BusError(answer["error"]["name"], answer["error"]["message"])
        return answer["result"]
