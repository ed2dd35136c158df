"""Runs the proxy in a thread of the chaos daemon. That thread is in the switch's network, and has the only event loop.

The methods are called by the daemon's other threads, and block.
"""

import asyncio
import concurrent.futures
import contextlib
import functools
import os
import socket
import threading
import traceback
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, NamedTuple, TypeVar

from aiohttp import web

from kubette.cluster.errors import ClusterError
from kubette.component_base import logs
from kubette.component_base.crypto import tls, tls_port
from kubette.component_base.http import http_server
from kubette.component_base.run import StartupError
from kubette.kernel import descriptors
from kubette.machines.errors import ControlError
from kubette.stdx import ip_family, polling
from kubette.stdx.tasks import Scope
from kubette.tools import netns
from kubette.tools.chaos import aiming, names, targets
from kubette.tools.chaos.clients import calls, redirect
from kubette.tools.chaos.clients.backend import Backend
from kubette.tools.chaos.clients.embedded import Attribution
from kubette.tools.chaos.clients.host_webhooks import HostWebhooks
from kubette.tools.chaos.clients.proxy import Interceptor, Proxy
from kubette.tools.chaos.clients.recorder import Recorder
from kubette.tools.chaos.targets import Process, Site
from kubette.tools.check import site as servers

log = logs.logger(__name__)

T = TypeVar("T")
START_TIMEOUT_S = 30.0
LOOK_S = 1.0
RECONNECT_WAIT_S = 3.0
_ALL_PODS = "pod/*"
_LASTING_LOOKS = 5  # An error that is gone sooner may come from a machine that is booting.


class _Recording(NamedTuple):
    recorder: Recorder
    follower: asyncio.Task[None]
    explorer: Process


class Service:
    def __init__(self, site: Site) -> None:
        self._site = site
        self.proxy = Proxy(Backend(servers.of(site.cluster_dir)))
        self._lock = threading.RLock()
        self._ports: dict[str, int] = {}
        self._wanted: dict[Interceptor, Sequence[str]] = {}  # the clients on machines that each must see
        self._rules: dict[int, frozenset[redirect.Address]] = {}  # by the PID 1 of their machine
        # These processes are older than the rules, so their connections bypass the proxy.
        self._direct: set[Process] = set()
        self._recording: _Recording | None = None
        started = concurrent.futures.Future[tuple[asyncio.AbstractEventLoop, Scope]]()
        serve = (site.switch(), lambda: asyncio.run(_serve(started)))
        threading.Thread(target=netns.inside, args=serve, daemon=True).start()
        self._loop, self._scope = started.result(START_TIMEOUT_S)
        self._switch_address = site.cluster.switch_addresses[0]
        family = ip_family.of(self._switch_address).number
        listener = self._in_loop(lambda: socket.create_server((self._switch_address, 0), family=family))
        self._switch_port = self._accept(listener, "")
        self._webhooks = HostWebhooks(site, self._scope)
        self.proxy.interceptors.append(self._webhooks)
        threading.Thread(target=_keep_looking, args=(self._look_after,), daemon=True).start()

    def _run(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def _in_loop(self, work: Callable[[], T]) -> T:
        async def call() -> T:
            return work()

        return self._run(call())

    def _accepting(
        self, listener: socket.socket, owner: str, context: tls_port.CurrentContext
    ) -> contextlib.AbstractAsyncContextManager[None]:
        handler = functools.partial(self.proxy.handle, owner)
        server = web.Server(handler, handler_cancellation=True, **http_server.OPTIONS)
        return tls_port.accepting(listener, server, context)

    def _accept(self, listener: socket.socket, owner: str) -> int:
        async def accept() -> None:
            async with self._accepting(listener, owner, lambda: self.proxy.backend.serving):
                await asyncio.Event().wait()

        self._in_loop(lambda: self._scope.start(accept()))
        return int(listener.getsockname()[1])

    def _renew_backend(self) -> None:
        """Read the certificates and etcd's members again, since they may have changed."""
        former = self.proxy.backend
        self.proxy.backend = Backend(servers.of(self._site.cluster_dir))
        self._in_loop(former.close)

    def listen(self, client: str) -> int:
        """Return the port of the host's loopback on which all requests count as this client's."""
        with self._lock:
            self._renew_backend()
            if client not in self._ports:
                self._ports[client] = self._accept(socket.create_server(("127.0.0.1", 0)), client)
            return self._ports[client]

    def listen_for_suite(self, pid: int, address: str, port: int, tls_files: Sequence[str]) -> None:
        """Serve the scenario at the address of an envtest suite's API server, until the process `pid` ends."""
        certificate, key, client_ca = tls_files
        try:
            context = tls.server_context(certificate, key, client_ca)
            listener = socket.create_server((address, port), family=ip_family.of(address).number)
            process = descriptors.pidfd_open(pid)
        except (StartupError, OSError) as error:
            raise names.ChaosError(str(error)) from None

        async def accept() -> None:
            ended = asyncio.Event()
            self._loop.add_reader(process, ended.set)
            try:
                async with self._accepting(listener, calls.SCENARIO, lambda: context):
                    await ended.wait()
            finally:
                self._loop.remove_reader(process)
                os.close(process)
                listener.close()

        self._in_loop(lambda: self._scope.start(accept()))

    def add(self, interceptor: Interceptor, clients: Sequence[str]) -> None:
        """Activate an interceptor, and route the requests of these clients through the proxy."""
        with self._lock:
            if not self._wanted:
                self._renew_backend()
            self._wanted[interceptor] = [client for client in clients if not client.startswith(names.PROGRAM)]
            self._update_rules()
            # A client that lost its watch lists again, so the interceptor would not see what changes meanwhile.
            for client in self._wanted[interceptor]:
                self._reconnect(client)
            self._in_loop(lambda: self.proxy.interceptors.append(interceptor))

    def remove(self, interceptor: Interceptor) -> None:
        def end() -> None:
            self.proxy.interceptors = [each for each in self.proxy.interceptors if each is not interceptor]
            interceptor.over.set()

        with self._lock:
            self._in_loop(end)
            self._wanted.pop(interceptor, None)
            self._update_rules()

    def _addresses(self) -> frozenset[redirect.Address]:
        clients = [client for wanted in self._wanted.values() for client in wanted]
        of_components = any(map(names.component_behind, clients))
        return redirect.api_addresses(self._site.cluster, of_components) if clients else frozenset()

    def _update_rules(self) -> None:
        if addresses := self._addresses():
            for machine, init_pid in self._site.running().items():
                if self._rules.get(init_pid) != addresses:
                    redirect.install(init_pid, addresses, self._switch_port, self._switch_address)
                    self._rules[init_pid] = addresses
                    self._direct.update(self._site.processes([machine]))
        elif self._rules:
            self._rules.clear()
            self._direct.clear()
            redirect.remove(self._site)

    def _reconnect(self, client: str) -> None:
        if client == _ALL_PODS:
            processes = {each for each in self._direct if each.pod and not each.is_component}
        else:
            processes = self._direct.intersection(aiming.of_client(self._site, client, self._direct))
        self._direct -= processes
        before = list(self.proxy.watches)
        addresses = self._addresses()
        count = sum(redirect.disconnect(process, addresses) for process in processes)

        def has_reconnected() -> bool:
            return len(set(map(id, self.proxy.watches)) - set(map(id, before))) >= count

        polling.wait_for(has_reconnected, RECONNECT_WAIT_S)

    def _look_after(self) -> None:
        """Give the rule to machines that have booted, and end a recording whose explorer has died."""
        with self._lock:
            # This comes first, because a recording may hold requests back, and the rules may keep failing.
            if self._recording and self._recording.explorer.has_exited:
                self.end_recording()
            self._update_rules()

    def record(self, pid: int, clients: Sequence[str], pause_at: int, holds_deletions: bool = False) -> None:
        """Begin to record these clients, or all, for the explorer in the process `pid`."""
        with self._lock:
            self._look_after()
            if self._recording:
                raise names.ChaosError("this cluster is already being explored")
            self.proxy.attribution = Attribution()
            recorder = Recorder(self.proxy, pause_at, holds_deletions)
            task = self._in_loop(lambda: self._scope.start(recorder.follow_etcd()))
            self._recording = _Recording(recorder, task, Process("", "explorer", pid, targets.started_at(pid), pid))
            self._run(recorder.loaded.wait())
            self.add(recorder, clients or [_ALL_PODS])

    def _recorder(self) -> Recorder:
        if self._recording is None:
            raise names.ChaosError("the recording was lost, because the cluster or its chaos daemon has restarted")
        return self._recording.recorder

    def fetch(self) -> dict[str, object]:
        entries = self._run(self._recorder().fetch())
        watches = [(watch.clients, watch.resource) for watch in list(self.proxy.watches) if watch.clients]
        return {"entries": entries, "watches": watches}

    def resume(self) -> None:
        self._in_loop(self._recorder().resumed.set)

    def end_recording(self) -> None:
        with self._lock:
            if self._recording:
                recorder, task, _ = self._recording
                self._recording = None
                try:
                    self.remove(recorder)
                finally:
                    self._in_loop(recorder.resumed.set)
                    self._in_loop(task.cancel)
                    self._run(self._webhooks.close())


def _keep_looking(look: Callable[[], None]) -> None:
    """Call `look` at intervals. An error that lasts gets one line in the daemon's log."""
    failures = 0
    for _ in polling.Attempts(pause=LOOK_S):
        try:
            look()
            failures = 0
        except (ClusterError, ControlError, OSError) as error:
            failures += 1
            if failures == _LASTING_LOOKS:
                with contextlib.suppress(OSError):  # The log may be on a full disk.
                    log.warning("Failed to route a machine's requests through the faults", err=error)


async def _serve(started: concurrent.futures.Future[tuple[asyncio.AbstractEventLoop, Scope]]) -> None:
    async with Scope(traceback.print_exception) as scope:
        started.set_result((asyncio.get_running_loop(), scope))
        await scope.wait()
