"""init as the runtime sees it: one connection that carries calls and events, made again when it is lost.

PID 1 outlives the runtime, so events may have happened while nobody listened: `listen` begins with the list of units
and then follows the events (snapshot, then ordered changes, as everywhere in this project).
"""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any, TypedDict, cast

from kubette.component_base import logs
from kubette.component_base.node import init_client
from kubette.stdx import polling, tasks

log = logs.logger(__name__)

RECONNECT_S = 0.5


class Unit(TypedDict, total=False):
    """The properties of a unit that the runtime reads."""

    Id: str
    ActiveState: str
    ExecMainCode: str
    ExecMainStatus: int
    ExecMainExitTimestamp: float


class Units:
    """Calls and events of the machine's init. `listen` must run for calls to work."""

    def __init__(
        self,
        socket_path: str,
        changed: Callable[[Unit], None],
        listed: Callable[[dict[str, Unit]], None],
    ) -> None:
        self._path = socket_path
        self._changed = changed
        self._listed = listed
        self._connection: init_client.Connection | None = None
        self.connected = asyncio.Event()

    async def listen(self) -> None:
        """Follow init for ever."""
        async for _ in polling.Attempts(pause=RECONNECT_S):
            try:
                async with init_client.connect(self._path) as connection:
                    await self._follow(connection)
            except (init_client.InitUnavailable, init_client.InitError, TimeoutError) as error:
                log.v(2, "Lost the connection to init", err=error)
            finally:
                self._connection = None
                self.connected.clear()

    async def _follow(self, connection: init_client.Connection) -> None:
        # Subscribe first, so that a change during the listing is reported twice rather than never.
        await connection.call("Subscribe")
        self._listed({unit["Id"]: unit for unit in await connection.call("ListUnits", patterns=["cri-*.scope"])})
        self._connection = connection
        self.connected.set()
        async for event, params in connection.events():
            if event == "UnitChanged":
                self._changed(cast(Unit, params))

    async def call(self, method: str, **params: Any) -> Any:
        """Call a method of init. During a reconnection, this waits."""
        async with asyncio.timeout(init_client.CALL_TIMEOUT_S):
            await self.connected.wait()
        assert self._connection is not None, "connected without a connection"
        return await self._connection.call(method, **params)

    async def start(self, name: str, properties: Mapping[str, object]) -> None:
        """Create a unit and wait until it has started. Raises InitError.

        A cancellation is delayed until init has finished, because a unit can only be ended once all its processes are
        known.
        """
        await tasks.uninterrupted(self.call("StartTransientUnit", name=name, properties=properties))

    async def kill(self, name: str, number: int, whom: str = "main") -> None:
        """Signal a unit. A missing unit is not an error."""
        with contextlib.suppress(init_client.InitError):
            await self.call("KillUnit", name=name, whom=whom, signal=number)

    async def end(self, name: str) -> None:
        """Kill a unit's processes, wait until they are gone, and forget the unit. A missing unit is not an error."""
        await self.kill(name, signal.SIGKILL, whom="all")
        with contextlib.suppress(init_client.InitError):
            await self.call("StopUnit", name=name)
        await self.forget(name)

    async def forget(self, name: str) -> None:
        """Remove a stopped unit from init's list."""
        with contextlib.suppress(init_client.InitError):
            await self.call("ResetFailedUnit", name=name)

    @contextlib.asynccontextmanager
    async def attach(self, name: str) -> AsyncIterator[init_client.Attachment]:
        """Attach to a unit's output and input, over a separate connection."""
        async with init_client.attach(name, self._path) as attachment:
            yield attachment
