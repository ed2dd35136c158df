"""Runs socket units. Each listens for its service, and has it started when a client comes (systemd's socket.c)."""

import asyncio
import collections
import os
import socket
from collections.abc import Callable
from dataclasses import dataclass

from kubette.init import priorities
from kubette.init.execution import accounts, listeners
from kubette.init.method_error import MethodError
from kubette.init.output.journal import Journal
from kubette.init.unit_files.socket_spec import Listen, SocketSpec
from kubette.init.units.shutdown import Shutdown
from kubette.stdx.clock import Clock


@dataclass(frozen=True, slots=True)
class SocketContext:
    """What all socket units share.

    `activate` starts a service, and calls its second argument at the end of the job. It raises MethodError.
    """

    clock: Clock
    journal: Journal
    shutdown: Shutdown
    is_up: Callable[[str], bool]
    activate: Callable[[str, Callable[[], None]], None]
    on_change: Callable[[str], None]


class Socket:
    """Owns the unit's descriptors. It watches them only while no service does."""

    def __init__(self, context: SocketContext, name: str, spec: SocketSpec) -> None:
        self.spec = spec
        self.result = "success"
        self.accepted = 0
        self.connections: dict[str, socket.socket] = {}  # by the instance that serves each
        self._context = context
        self._name = name
        self._open: dict[Listen, int] = {}
        self._is_watching = False
        self._triggers: collections.deque[float] = collections.deque()

    @property
    def active_state(self) -> str:
        if self._open:
            return "active"
        return "inactive" if self.result == "success" else "failed"

    @property
    def sub_state(self) -> str:
        if self._open:
            return "listening" if self._is_watching else "running"
        return "dead" if self.result == "success" else "failed"

    def start(self) -> None:
        """Open the listeners, or fail. A port that is open stays so, because the service may still hold it."""
        self.result = "success"
        self._close([listen for listen in self._open if listen.is_file or listen not in self.spec.listens])
        try:
            accounts.resolve(self.spec.user, self.spec.group)
        except accounts.UnknownAccount as error:
            account = self.spec.user if str(error) == "user" else self.spec.group
            self._fail("exit-code", f"Failed to resolve {error} {account}: No such process")
            return
        for listen in self.spec.listens:
            try:
                is_open = listen in self._open
                self._open[listen] = self._open.pop(listen) if is_open else listeners.open_listener(listen, self.spec)
            except OSError as error:
                self._fail("resources", f"Failed to create listening socket ({listen}): {error.strerror or error}")
                return
        self._refresh()

    def stop(self) -> None:
        if self.spec.removes_on_stop:
            for listen in self._open:
                listeners.remove_file(listen)
        self._close(list(self._open))

    def descriptors_for(self, service: str) -> list[tuple[int, str]]:
        """Return the descriptors that a service inherits from this unit, each with its name."""
        if service in self.connections:
            return [(self.connections[service].fileno(), self.spec.descriptor_name)]
        if service != self.spec.service:
            return []
        return [(descriptor, self.spec.descriptor_name) for descriptor in self._open.values()]

    def service_changed(self, service: str, result: str) -> None:
        if service == self.spec.service and result == "start-limit-hit" and self._open:
            self._fail("service-start-limit-hit")
        elif service == self.spec.service:
            self._refresh()
        else:
            self._release(service)

    def _close(self, listens: list[Listen]) -> None:
        self._watch(False)
        for listen in listens:
            os.close(self._open.pop(listen))

    def _fail(self, result: str, cause: str = "") -> None:
        self.stop()
        self.result = result
        if cause:
            self._log(priorities.ERR, cause)
        self._log(priorities.WARNING, f"Failed with result '{result}'.")
        self._context.on_change(self._name)

    def _log(self, priority: int, text: str) -> None:
        self._context.journal.manager(priority, f"{self._name}: {text}", self._name)

    def _refresh(self) -> None:
        self._watch(bool(self._open) and not self._context.is_up(self.spec.service))

    def _watch(self, is_wanted: bool) -> None:
        if is_wanted == self._is_watching:
            return
        self._is_watching = is_wanted
        loop = asyncio.get_running_loop()
        for descriptor in self._open.values():
            if is_wanted:
                loop.add_reader(descriptor, self._client_came, descriptor)
            else:
                loop.remove_reader(descriptor)

    def _client_came(self, descriptor: int) -> None:
        if self._context.shutdown.going_down:
            self._watch(False)
            return
        if self._is_over_limit():
            self._fail("trigger-limit-hit", "Trigger limit hit, refusing further activation.")
            return
        try:
            if self.spec.accepts:
                self._accept(descriptor)
            else:
                self._watch(False)
                self._context.activate(self.spec.service, self._refresh)
        except MethodError as error:
            self._fail("resources", f"Failed to queue service startup job: {error}")

    def _is_over_limit(self) -> bool:
        """Count one more activation. A service that never takes its client would otherwise be started for ever."""
        now = self._context.clock.monotonic()
        self._triggers.append(now)
        while self._triggers and self._triggers[0] <= now - self.spec.trigger_interval_s:
            self._triggers.popleft()
        return 0 < self.spec.trigger_burst < len(self._triggers)

    def _accept(self, descriptor: int) -> None:
        try:
            connection = listeners.accept(descriptor)
        except OSError:
            return  # The client has left.
        if len(self.connections) >= self.spec.connections_max:
            count = len(self.connections)
            self._log(priorities.WARNING, f"Too many incoming connections ({count}), dropping connection.")
            connection.close()
            return
        instance = self.spec.service.replace("@", f"@{self.accepted}")
        self.accepted += 1
        self.connections[instance] = connection
        try:
            self._context.activate(instance, lambda: self._release(instance))
        except MethodError:
            self._release(instance)
            raise

    def _release(self, instance: str) -> None:
        """Close an instance's connection once the instance has ended."""
        if instance in self.connections and not self._context.is_up(instance):
            self.connections.pop(instance).close()


class Sockets(dict[str, Socket]):
    """The socket units, by name."""

    def sockets_of(self, name: str) -> list[tuple[int, str]]:
        """Return the descriptors that the units hold for a service, each with its name."""
        found = []
        for unit in self.values():
            found += unit.descriptors_for(name)
        return found
