"""Defines a session with a process in a container, for any protocol. Exec starts the process, and attach joins it.

Exec is in `executions`; attaching goes through init, which holds the container's pipes.
"""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Protocol

from kubette.component_base.node import init_client


class Session(Protocol):
    """A session with a process: its output, its input, its terminal's size and its exit."""

    @property
    def ends_with_input(self) -> bool:
        """Return whether the session is over when the client's input ends, although the process runs on."""
        ...

    def output(self) -> AsyncIterator[tuple[str, bytes]]: ...

    async def write(self, data: bytes) -> None: ...

    async def close_input(self) -> None: ...

    async def resize(self, width: int, height: int) -> None: ...

    async def wait(self) -> int:
        """Return the exit code."""
        ...


@dataclass(frozen=True, slots=True)
class Command:
    """Names the program to execute and the streams that the client wants."""

    argv: list[str]
    tty: bool = False
    stdin: bool = False
    stdout: bool = True
    stderr: bool = True


class Attached:
    """Joins a container's own streams through init. With `is_input_once`, its stdin ends with the first client's."""

    def __init__(
        self, attachment: init_client.Attachment, exit_code: Callable[[], Awaitable[int]], is_input_once: bool
    ) -> None:
        self._attachment = attachment
        self._exit_code = exit_code
        self._is_input_once = is_input_once

    @property
    def ends_with_input(self) -> bool:
        return not self._is_input_once

    def output(self) -> AsyncIterator[tuple[str, bytes]]:
        return self._attachment.output()

    async def write(self, data: bytes) -> None:
        with contextlib.suppress(init_client.InitError):
            await self._attachment.write(data)

    async def close_input(self) -> None:
        if self._is_input_once:
            with contextlib.suppress(init_client.InitError):
                await self._attachment.close_input()

    async def resize(self, width: int, height: int) -> None:
        with contextlib.suppress(init_client.InitError):
            await self._attachment.resize(width, height)

    async def wait(self) -> int:
        return int(await self._exit_code())
