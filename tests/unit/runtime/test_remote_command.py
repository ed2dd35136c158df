"""What a client of exec or attach reads on each channel of a WebSocket."""

import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from kubette.runtime.errors import CriError
from kubette.runtime.streams import remote_command, sessions

V4 = "v4.channel.k8s.io"
V5 = "v5.channel.k8s.io"
SUCCESS = b'\3{"metadata":{},"status":"Success"}'


class Connection:
    """Plays the request and the WebSocket of a client that sends nothing."""

    is_websocket = True

    def __init__(self, protocol: str) -> None:
        self._protocol = protocol
        self.sent: list[bytes] = []

    async def websocket_protocol(self, *_: object) -> str:
        return self._protocol

    async def accept_websocket(self, _: str) -> "Connection":
        return self

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for message in ():
            yield message

    async def send(self, data: bytes, **_: bool) -> None:
        self.sent.append(data)

    async def close(self) -> None:
        pass


class Process:
    def __init__(self, code: int) -> None:
        self._code = code

    async def output(self) -> AsyncIterator[tuple[str, bytes]]:
        yield "stdout", b"hi"

    async def close_input(self) -> None:
        pass

    async def wait(self) -> int:
        return self._code


async def messages(protocol: str, code: int | None = 0, is_exec: bool = True, **streams: bool) -> list[bytes]:
    """Return what the client gets. Without a code, the session cannot be opened."""

    @contextlib.asynccontextmanager
    async def opened() -> AsyncIterator[Any]:
        if code is None:
            raise CriError("UNKNOWN", "gone")
        yield Process(code)

    connection: Any = Connection(protocol)
    await remote_command.serve(connection, opened, sessions.Command(["run"], **streams), is_exec)
    return connection.sent


@pytest.mark.parametrize("is_exec", [True, False])
async def test_only_the_lowest_output_channel_is_greeted(is_exec: bool) -> None:
    assert await messages(V5, is_exec=is_exec) == [b"\1", b"\1hi", SUCCESS]
    assert await messages(V4, is_exec=is_exec, stdout=False) == [b"\2", SUCCESS]
    assert await messages(V4, is_exec=is_exec, stdout=False, stderr=False) == [b"\3", SUCCESS]
    assert await messages("channel.k8s.io", is_exec=is_exec) == [b"\1", b"\1hi"]
    assert await messages("base64.channel.k8s.io", is_exec=is_exec) == [b"1", b"1aGk="]


@pytest.mark.parametrize(
    ("protocol", "code", "message"),
    [
        (V4, 3, "command terminated with non-zero exit code: error executing command [run], exit code 3"),
        (V5, 3, "command terminated with non-zero exit code: command terminated with exit code 3"),
        (V4, None, "Internal error occurred: error executing command in container: gone"),
        (V5, None, "Internal error occurred: Internal error occurred: error executing command in container: gone"),
    ],
)
async def test_a_failure_has_the_words_of_its_protocol(protocol: str, code: int | None, message: str) -> None:
    assert json.loads((await messages(protocol, code))[-1][1:])["message"] == message


def test_terminal_sizes_are_read_as_go_reads_them() -> None:
    assert remote_command.terminal_sizes(b'{"Width":1,"Height":2}\n{"height":4,"width":3}{"width":5}') == [
        (1, 2),
        (3, 4),
        (5, 0),
    ]
    assert remote_command.terminal_sizes(b'{"width":-1}{"width":65536}[]') == []
