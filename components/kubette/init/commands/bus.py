"""Lets commands call init over the control socket, with one response for each request.

The calls block, because a command has nothing else to do and starts faster without asyncio.
"""

import socket
from typing import Any

from kubette.stdx import json_lines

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
        self._id = 0

    def call(self, method: str, **params: Any) -> Any:
        """Call a method and return its result. Raises BusError if init refuses, and NotBooted if it has gone away."""
        self._id += 1
        try:
            json_lines.send(self._socket, {"id": self._id, "method": method, "params": params})
            answer = json_lines.receive(self._socket)
        except OSError as error:
            raise NotBooted(str(error)) from None
        if "error" in answer:
            raise BusError(answer["error"]["name"], answer["error"]["message"])
        return answer["result"]
