"""Watches the plugins_registry directory, and keeps the plugin behind each socket registered.

Every socket has a task of its own, so a plugin that hangs delays no other.
"""

import asyncio
import contextlib
import os
import stat
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from kubette.component_base import logs
from kubette.kubelet.plugins.handler import Handler, Plugin, PluginError
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.stdx import inotify, polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

RETRY = Backoff(base_s=0.5, cap_s=122.0)
POLL_S = 1.0  # Only where inotify cannot be used.


@dataclass(frozen=True, slots=True)
class _Socket:
    """Identifies a socket. A restarted plugin creates a new one at the old path, and may even get the old inode."""

    path: str
    inode: int
    modified_ns: int


@dataclass(slots=True)
class _Registration:
    """The state of one plugin's socket.

    `plugin` is what the socket last said of itself, and `handler` is set while it has the plugin.
    """

    socket: _Socket
    plugin: Plugin | None = None
    handler: Handler | None = None
    removed: asyncio.Event = field(default_factory=asyncio.Event)
    finished: asyncio.Event = field(default_factory=asyncio.Event)


class PluginManager:
    """Registers and deregisters the node's plugins.

    `handlers` has a function for each plugin type that returns its handler.
    The function is first called when a plugin of its type appears, so it may import what the handler needs. It must
    return the same handler every time.
    """

    def __init__(self, root_dir: str, handlers: Mapping[str, Callable[[], Handler]], recorder: EventRecorder) -> None:
        self._directory = Path(root_dir) / "plugins_registry"
        self._handlers = handlers
        self._recorder = recorder
        self._registrations: dict[str, _Registration] = {}
        # The manifests of drivers mount both directories as hostPath volumes that must exist.
        for directory in (self._directory, Path(root_dir) / "plugins"):
            directory.mkdir(mode=0o750, parents=True, exist_ok=True)

    async def run(self) -> None:
        """Register and deregister plugins until cancelled."""
        async with contextlib.AsyncExitStack() as stack:
            scope = await stack.enter_async_context(Scope(_report))
            try:
                watcher = stack.enter_context(inotify.Watcher())
            except OSError as error:
                log.warning("Cannot watch the plugin directory, polling it instead", err=inotify.describe(error))
                watcher = None
            while True:
                sockets, is_watched = self._scan(watcher)
                self._reconcile(scope, sockets)
                if watcher is not None and is_watched:
                    await watcher.wait()
                else:
                    await asyncio.sleep(POLL_S)

    def _scan(self, watcher: inotify.Watcher | None) -> tuple[dict[str, _Socket], bool]:
        """Return the sockets by path, and whether every directory is watched."""
        sockets = {}
        directories = [str(self._directory)]
        is_watched = True
        while directories:
            directory = directories.pop()
            # The watch comes before the listing, so that no new socket is missed.
            try:
                if watcher is not None:
                    watcher.add(directory, inotify.CHANGES_OF_DIRECTORY)
            except OSError:
                is_watched = False
            for path, found in _entries(directory).items():
                if stat.S_ISDIR(found.st_mode):
                    directories.append(path)
                elif stat.S_ISSOCK(found.st_mode):
                    sockets[path] = _Socket(path, found.st_ino, found.st_mtime_ns)
        return sockets, is_watched

    def _reconcile(self, scope: Scope, sockets: Mapping[str, _Socket]) -> None:
        for path in sockets.keys() | self._registrations.keys():
            socket = sockets.get(path)
            old = self._registrations.get(path)
            if old is not None and old.socket == socket:
                continue
            if old is not None:
                old.removed.set()
            if socket is not None:
                new = self._registrations[path] = _Registration(socket)
                scope.start(self._keep(new, old), name=f"plugin {path}")

    async def _keep(self, registration: _Registration, predecessor: _Registration | None) -> None:
        """Keep a plugin registered until its socket is removed. A kubelet that stops deregisters nothing."""
        try:
            if predecessor is not None:
                await predecessor.finished.wait()
            async with Scope(_report) as scope:
                scope.start(self._register_until_done(registration))
                await registration.removed.wait()
            await self._deregister(registration)
        finally:
            registration.finished.set()
            if self._registrations.get(registration.socket.path) is registration:
                del self._registrations[registration.socket.path]

    async def _register_until_done(self, registration: _Registration) -> None:
        path = registration.socket.path
        async for failures in polling.Attempts(pause=RETRY):
            try:
                await self._register(registration)
                return
            except PluginError as error:
                plugin = registration.plugin
                named = f"plugin {plugin.name}" if plugin else "the plugin"
                # A socket exists a moment before its server listens.
                if failures or error.code != "Unavailable":
                    log.error("RegisterPlugin error", socket=path, err=error)
                    text = f"Cannot register {named} at {path}: {error}"
                    self._recorder.node(WARNING, "FailedPluginRegistration", text)
            await self._deregister(registration)

    async def _register(self, registration: _Registration) -> None:
        from kubette.kubelet.plugins import registration as protocol

        path = registration.socket.path
        plugin = registration.plugin = await protocol.get_info(path)
        try:
            if plugin.type not in self._handlers:
                raise PluginError(f"no handler registered for plugin type: {plugin.type}")
            handler = registration.handler = self._handlers[plugin.type]()
            await handler.register(plugin)
        except PluginError as error:
            registration.handler = None
            with contextlib.suppress(PluginError):
                await protocol.notify(path, f"RegisterPlugin error -- plugin registration failed with err: {error}")
            raise
        await protocol.notify(path)
        log.info("Registered plugin", type=plugin.type, name=plugin.name, endpoint=plugin.endpoint)

    async def _deregister(self, registration: _Registration) -> None:
        handler = registration.handler
        registration.handler = None
        if handler is not None and registration.plugin is not None:
            await handler.deregister(registration.plugin)


def _entries(directory: str) -> dict[str, os.stat_result]:
    """Return the entries of a directory by path, without the hidden ones."""
    entries = {}
    with contextlib.suppress(OSError):
        for name in os.listdir(directory):
            if not name.startswith("."):
                with contextlib.suppress(OSError):
                    entries[f"{directory}/{name}"] = os.lstat(f"{directory}/{name}")
    return entries


def _report(error: BaseException) -> None:
    log.error("Plugin handler failed", err=error)
