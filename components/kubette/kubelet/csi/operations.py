"""Allows one call at a time for each volume, as CSI demands (upstream: volume/util/nestedpendingoperations).

Deleting a pod cancels its set-up, but a driver goes on with a call that its client has cancelled. If the kubelet undid
that call at once, the undoing could overtake it and leave a mount behind. So the next call waits for it.
"""

import asyncio
import contextlib
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable

from kubette.kubelet.csi.volume import Identity
from kubette.kubelet.plugins.handler import PluginError
from kubette.stdx.tasks import Scope, shielded


class PendingOperations:
    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._locks: weakref.WeakValueDictionary[str, asyncio.Lock] = weakref.WeakValueDictionary()
        self._calls: dict[str, asyncio.Task[Exception | None]] = {}

    @contextlib.asynccontextmanager
    async def lock(self, volume: Identity, patience_s: float | None = None) -> AsyncIterator[None]:
        """Lock the volume. First wait for a call that has outlived its caller, and cancel it after `patience_s`."""
        lock = self._locks.setdefault(volume.unique_name, asyncio.Lock())
        async with lock:
            if abandoned := self._calls.get(volume.unique_name):
                await asyncio.wait([abandoned], timeout=patience_s)
                abandoned.cancel()
                await asyncio.wait([abandoned])
            yield

    async def run(self, volume: Identity, call: Callable[[], Awaitable[None]]) -> None:
        """Run `call` to its end, even if the caller is cancelled. The caller holds the volume's lock."""
        task = self._scope.start(self._error_of(volume, call), name=f"call for {volume.name}")
        self._calls[volume.unique_name] = task
        if error := await shielded(task):
            raise error

    async def _error_of(self, volume: Identity, call: Callable[[], Awaitable[None]]) -> Exception | None:
        """Make the call and return its error, because a task that raises would end the kubelet."""
        try:
            await call()
        except (PluginError, OSError) as error:
            return error
        finally:
            del self._calls[volume.unique_name]
        return None
