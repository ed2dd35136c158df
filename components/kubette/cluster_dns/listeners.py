"""The server's sockets. They outlive a configuration, so that a reload loses no query."""

import contextlib
import functools
from dataclasses import dataclass

from aiohttp import web

from kubette.cluster_dns import output, server
from kubette.cluster_dns.configuration import Address, Configuration
from kubette.component_base.http import http_server
from kubette.component_base.monitoring.metrics import Registry
from kubette.stdx.tasks import Scope

_PLUGIN_BY_PATH = {"/health": "health", "/ready": "ready", "/metrics": "prometheus"}


@dataclass(frozen=True, slots=True)
class _Socket:
    address: Address
    is_http: bool


class _Current:
    """Passes the queries of one address to the configuration that is current when they arrive."""

    def __init__(self, listeners: "Listeners", address: Address) -> None:
        self._listeners = listeners
        self._address = address

    async def resolve(self, wire: bytes, *, tcp: bool, client: str = "") -> bytes | None:
        dispatcher = self._listeners.configuration.dns.get(self._address)
        return await dispatcher.resolve(wire, tcp=tcp, client=client) if dispatcher else None


class Listeners:
    def __init__(self, scope: Scope, registry: Registry) -> None:
        self.configuration = Configuration()
        self._scope = scope
        self._registry = registry
        self._open: dict[_Socket, contextlib.AsyncExitStack] = {}

    async def switch(self, configuration: Configuration) -> None:
        """Serve another configuration. If a socket cannot be opened, raise StartupError and change nothing."""
        try:
            for wanted in _sockets(configuration):
                if wanted not in self._open:
                    await self._listen(wanted)
            self.configuration = configuration
        finally:
            for unused in self._open.keys() - _sockets(self.configuration):
                await self._open.pop(unused).aclose()

    async def aclose(self) -> None:
        """Close every socket. The configuration stays, because the queries that have arrived still need it."""
        while self._open:
            _, stack = self._open.popitem()
            await stack.aclose()

    async def _listen(self, wanted: _Socket) -> None:
        address = wanted.address
        stack = contextlib.AsyncExitStack()
        if wanted.is_http:
            app = web.Application()
            app.router.add_get("/{path}", functools.partial(self._answer_http, address))
            await stack.enter_async_context(http_server.serving(app, address.host, address.port))
        else:
            resolver = _Current(self, address)
            await stack.enter_async_context(
                server.serving(resolver, self._scope, address.host or "0.0.0.0", address.port)
            )
        self._open[wanted] = stack

    async def _answer_http(self, address: Address, request: web.Request) -> web.Response:
        plugin = _PLUGIN_BY_PATH.get(request.path)
        if plugin not in self.configuration.http.get(address, ()):
            return web.Response(status=404, text="404 page not found\n")
        if plugin == "prometheus":
            return web.Response(text=self._registry.render())
        if plugin == "ready" and not all(cluster.synced.is_set() for cluster in self.configuration.clusters):
            output.info('plugin/ready: Plugins not ready: "kubernetes"')
            return web.Response(status=503, text="kubernetes")
        return web.Response(text="OK")


def _sockets(configuration: Configuration) -> list[_Socket]:
    """List the sockets to open. DNS comes first, because the kubelet sends clients as soon as the probes succeed."""
    dns = [_Socket(address, is_http=False) for address in configuration.dns]
    return dns + [_Socket(address, is_http=True) for address in configuration.http]
