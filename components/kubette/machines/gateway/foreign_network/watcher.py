"""Watches the pods of a cluster that has a network plugin, and records events about them."""

import asyncio
from collections.abc import Callable, Mapping

from kubette.client import events, resources
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.machines.gateway.foreign_network import plan, survey
from kubette.stdx.tasks import Scope

_PAUSE_S = 0.05  # Changes within this time are handled in one pass.
_MODULES_INTERVAL_S = 15.0


class Watcher:
    """Calls `changed` whenever the routes may have changed. It does nothing until `note` is given a plugin."""

    def __init__(self, client: Client, changed: Callable[[], None]) -> None:
        self._changed = changed
        self._installations: plan.Installations = {}
        self._dirty = asyncio.Event()
        self._pods = Informer(client, resources.PODS)
        self._pods.on_change(lambda _pod: self._dirty.set())
        self._events = events.Recorder(client, "kubette-gateway")

    def note(self, installations: plan.Installations) -> None:
        if installations != self._installations:
            self._installations = installations
            self._dirty.set()

    def routes(self, of_nodes: Mapping[str, str]) -> plan.Routes:
        if not self._pods.has_synced:
            return plan.Routes(dict(of_nodes))
        return plan.compute_routes(of_nodes, self._installations, self._pods.list())

    async def run(self) -> None:
        await self._dirty.wait()
        async with Scope() as scope:
            scope.start(self._pods.run(), "pods")
            scope.start(self._events.run(), "events")
            await self._pods.wait_synced()
            scope.start(self._follow(), "changes")
            scope.start(self._warn_of_modules(), "kernel modules")
            await scope.wait()

    async def _follow(self) -> None:
        while True:
            self._dirty.clear()
            self._changed()
            await asyncio.sleep(_PAUSE_S)
            await self._dirty.wait()

    async def _warn_of_modules(self) -> None:
        """Repeat the warning while it holds, so that the doctor lists it among the errors that still repeat."""
        while True:
            await asyncio.sleep(_MODULES_INTERVAL_S)  # The agents first get time to make the kernel load modules.
            for pod in self._pods.list():
                about = {**pod, "apiVersion": "v1", "kind": "Pod"}
                for module in plan.needed_modules(pod):
                    if advice := await asyncio.to_thread(survey.advice_on_module, module):
                        self._events.event(about, events.WARNING, "KernelModuleMissing", advice)
