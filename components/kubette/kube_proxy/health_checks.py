"""Serves the health checks of Services with `externalTrafficPolicy: Local`. They tell load balancers whether this node
has endpoints (upstream: pkg/proxy/healthcheck).
"""

import json
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack

from aiohttp import web

from kubette.component_base import logs
from kubette.component_base.http import http_server
from kubette.component_base.run import StartupError
from kubette.kube_proxy.change_tracker import ServicePort
from kubette.program_options.kube_proxy.node_port_addresses import EVERY
from kubette.stdx import ip_family

log = logs.logger(__name__)

Name = tuple[str, str]  # namespace and name


class HealthChecks:
    """Runs one server per health check port, and starts and stops them as Services change."""

    def __init__(self, is_healthy: Callable[[], bool]) -> None:
        self._is_healthy = is_healthy
        self._servers: dict[tuple[Name, str, int], AsyncExitStack] = {}
        self._endpoints: dict[Name, set[str]] = {}

    async def apply(self, ports: Sequence[ServicePort], node_port_ips: tuple[str, ...] = EVERY) -> None:
        wanted = {
            ((port.namespace, port.name), address, port.health_port)
            for port in ports
            if port.health_port
            for address in node_port_ips
        }
        self._endpoints = {}
        for port in ports:  # The ports of one Service may lead to different pods.
            addresses = self._endpoints.setdefault((port.namespace, port.name), set())
            addresses.update(endpoint.address for endpoint in port.local_endpoints if endpoint.ready)
        for gone in self._servers.keys() - wanted:
            await self._servers.pop(gone).aclose()
        for new in sorted(wanted - self._servers.keys()):
            name, address, port_number = new
            stack = AsyncExitStack()
            try:
                await stack.enter_async_context(http_server.serving(self._app(name), address, port_number))
            except StartupError as error:
                # Tried again with the next change, as upstream does.
                log.error("Failed to start healthcheck", err=error, service="/".join(name), port=port_number)
                continue
            self._servers[new] = stack

    def _app(self, name: Name) -> web.Application:
        async def answer(request: web.Request) -> web.Response:
            count = len(ip_family.of(request.remote or "").among(self._endpoints.get(name, ())))
            is_healthy = self._is_healthy()
            body = {
                "service": {"namespace": name[0], "name": name[1]},
                "localEndpoints": count,
                "serviceProxyHealthy": is_healthy,
            }
            headers = {"X-Content-Type-Options": "nosniff", "X-Load-Balancing-Endpoint-Weight": str(count)}
            return web.Response(
                status=200 if count and is_healthy else 503,
                text=json.dumps(body, indent=1),
                content_type="application/json",
                headers=headers,
            )

        app = web.Application()
        app.router.add_get("/{path:.*}", answer)
        return app

    async def close(self) -> None:
        for stack in self._servers.values():
            await stack.aclose()
        self._servers.clear()
