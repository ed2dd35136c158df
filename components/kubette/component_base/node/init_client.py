"""Client of init's control socket (`init/control.py`): one JSON object a line over a unix socket.

    async with init_client.connect() as init:
        await init.call("StartTransientUnit", name="cri-0123.scope", properties={...})
        async for event, params in init.subscribe():
            ...

One connection carries calls and events side by side. PID 1 outlives everything on its machine, so a lost connection is
not retried here: calls raise `InitUnavailable`, `subscribe` ends, and the owner decides. Event buffers are bounded: a
subscriber that falls EVENTS_MAX behind loses its connection and must list again, as with any watch.
The output of an attached unit is not buffered here. It is read only as fast as it is taken.
"""

import asyncio
import base64
import contextlib
from collections.abc import AsyncIterator
from typing import Any

from kubette.stdx import json_lines, tasks

SOCKET_PATH = "/run/systemd/private"
# A line carries at most one unit's properties or one chunk of output.
LINE_BYTES_MAX = 4 << 20
EVENTS_MAX = 10_000
PACED_EVENTS_MAX = 16
CALL_TIMEOUT_S = 120.0  # longer than DefaultTimeoutStartSec: init itself bounds every job


class InitError(Exception):
    """init refused a call: `name` is systemd's D-Bus error name, `message` what systemctl would print."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = name
        self.message = message


class InitUnavailable(ConnectionError):
    """init does not respond, because this is not a machine or it is shutting down.

    A call in flight may or may not have taken effect.
    """


class Connection:
    """One connection; made by `connect`, usable from any task of its loop.

    A connection that `is_paced` stops reading while a few events wait, which holds up the results of its calls too.
    """

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, scope: tasks.Scope, is_paced: bool = False
    ) -> None:
        self._is_paced = is_paced
        self._event_taken = asyncio.Event()
        self._reader = reader
        self._writer = writer
        self._next_id = 0
        self._calls: dict[int, asyncio.Future[Any]] = {}
        self._events: asyncio.Queue[tuple[str, dict[str, Any]] | None] = asyncio.Queue(EVENTS_MAX)
        self._closed = False
        scope.start(self._read(), name="init-client")

    async def call(self, method: str, timeout_s: float = CALL_TIMEOUT_S, **params: Any) -> Any:
        """Call a method and return its result.

        Raises InitError when refused, InitUnavailable when the connection is gone.
        """
        if self._closed:
            raise InitUnavailable("cannot call init: the connection is closed")
        self._next_id += 1
        call_id = self._next_id
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._calls[call_id] = answer
        try:
            self._writer.write(json_lines.encode({"id": call_id, "method": method, "params": params}))
            async with asyncio.timeout(timeout_s):
                await self._writer.drain()
                return await answer
        except (ConnectionError, BrokenPipeError) as error:
            raise InitUnavailable(f"cannot call init: {error}") from error
        finally:
            self._calls.pop(call_id, None)
            if not answer.cancel() and not answer.cancelled():
                answer.exception()  # A failed write never awaits it, and asyncio would log its exception as lost.

    async def subscribe(self) -> AsyncIterator[tuple[str, dict[str, Any]]]:
        """Yield the name and the parameters of every UnitChanged and UnitRemoved, until the connection ends."""
        await self.call("Subscribe")
        async for event in self.events():
            yield event

    async def events(self) -> AsyncIterator[tuple[str, dict[str, Any]]]:
        """Yield the events of this connection in order, until it ends."""
        while (event := await self._events.get()) is not None:
            self._event_taken.set()
            yield event

    async def _read(self) -> None:
        try:
            while line := await self._reader.readline():
                self._deliver(json_lines.decode(line))
                while self._is_paced and self._events.qsize() >= PACED_EVENTS_MAX:
                    self._event_taken.clear()
                    await self._event_taken.wait()
        except (OSError, ValueError, asyncio.QueueFull):
            pass  # The cleanup below notifies all waiters.
        finally:
            self._closed = True
            for answer in self._calls.values():
                if not answer.done():
                    answer.set_exception(InitUnavailable("cannot call init: the connection was lost"))
            if self._events.full():
                self._events.get_nowait()
            self._events.put_nowait(None)
            self._writer.close()

    def _deliver(self, message: dict[str, Any]) -> None:
        if "event" in message:
            self._events.put_nowait((message["event"], message["params"]))
            return
        answer = self._calls.get(message["id"])
        if answer is None or answer.done():
            return
        if "error" in message:
            answer.set_exception(InitError(message["error"]["name"], message["error"]["message"]))
        else:
            answer.set_result(message.get("result"))


@contextlib.asynccontextmanager
async def connect(path: str = SOCKET_PATH, is_paced: bool = False) -> AsyncIterator[Connection]:
    """Connect for the length of the block. Raises InitUnavailable when nobody listens."""
    try:
        reader, writer = await asyncio.open_unix_connection(path, limit=LINE_BYTES_MAX)
    except OSError as error:
        raise InitUnavailable(f"cannot reach init at {path}: {error}") from error
    async with tasks.Scope() as scope:
        try:
            yield Connection(reader, writer, scope, is_paced)
        finally:
            writer.close()


class Attachment:
    """A unit's output from now on, and its input. Made by `attach`."""

    def __init__(self, connection: Connection, attached: Connection, name: str) -> None:
        self._connection = connection
        self._attached = attached
        self._name = name

    async def output(self) -> AsyncIterator[tuple[str, bytes]]:
        """Yield a stream's name and its data until the output ends. Raises InitUnavailable if it breaks off."""
        async for event, params in self._attached.events():
            if event == "Output":
                yield params["stream"], base64.b64decode(params["data"])
            elif event == "OutputEnd":
                return
        raise InitUnavailable("the output broke off, or was not read for too long")

    async def write(self, data: bytes) -> None:
        """Give the unit input; returns when its pipe has taken all of it (back-pressure)."""
        await self._connection.call("WriteInput", name=self._name, data=base64.b64encode(data).decode())

    async def close_input(self) -> None:
        """Close the unit's standard input."""
        await self._connection.call("WriteInput", name=self._name, data="", eof=True)

    async def resize(self, width: int, height: int) -> None:
        """Set the terminal's size (only for units with StandardInput=pty)."""
        await self._connection.call("ResizeUnit", name=self._name, width=width, height=height)


@contextlib.asynccontextmanager
async def attach(name: str, path: str = SOCKET_PATH) -> AsyncIterator[Attachment]:
    """Attach to a running unit until the block is left. The unit lives on.

    The output has a connection of its own, so that input still flows while the output is not read.
    """
    async with connect(path) as connection, connect(path, is_paced=True) as attached:
        await attached.call("AttachUnit", name=name)
        yield Attachment(connection, attached, name)
