"""Serves the logs of all hollow nodes on one kubelet port. A client needs access to every node."""

import contextlib

from aiohttp import web
from aiohttp.typedefs import Handler

from kubette.apimachinery import request_info, timestamps
from kubette.client.rest import Client
from kubette.component_base.crypto import tls
from kubette.component_base.http import http_server
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.hollow.pods import Pods
from kubette.kubelet.serving import log_reader
from kubette.kubelet.serving.authorization import Gatekeeper
from kubette.kubelet.serving.server import log_container, log_options
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK


def serving(config: Config, client: Client, pods: Pods) -> contextlib.AbstractAsyncContextManager[int]:
    gatekeeper = Gatekeeper(config, client, SYSTEM_CLOCK)

    @web.middleware
    async def authorized(request: web.Request, handler: Handler) -> web.StreamResponse:
        refusal = await gatekeeper.check(request)
        return await handler(request) if refusal is None else refusal

    async def logs(request: web.Request) -> web.StreamResponse:
        return await _logs(request, pods)

    async def anything_else(_: web.Request) -> web.Response:
        return web.Response(status=400, text="this node is hollow: its pods have no processes")

    app = web.Application(middlewares=[authorized])
    app.router.add_get("/containerLogs/{namespace}/{pod}/{container}", logs)
    app.router.add_route("*", "/{path:.*}", anything_else)
    return http_server.serving(
        app,
        config.node_ips[0],
        config.port,
        tls.server_context(config.tls_cert_file, config.tls_key_file, config.client_ca_file),
    )


def _has_ended(pods: Pods, key: str, container_id: str) -> bool:
    found = pods.find(key)
    container = found[1].container(container_id) if found else None
    return not container or bool(container.finished_at)


async def _logs(request: web.Request, pods: Pods) -> web.StreamResponse:
    """Serve the log of a hollow container, which writes all of its text when it starts."""
    key = "{namespace}/{pod}".format_map(request.match_info)
    if (found := pods.find(key)) is None:
        return web.Response(status=404, text=f'pod "{request.match_info["pod"]}" does not exist\n')
    pod, book, settings = found
    try:
        options = log_options(request.query)
        is_previous = request_info.is_true(request.query.get("previous"))
        container_id = log_container(pod, request.match_info["container"], is_previous)
    except ValueError as error:
        return web.Response(status=400, text=f"{error}\n")
    response = web.StreamResponse(headers={"Content-Type": "text/plain"})
    await response.prepare(request)
    if (
        (container := book.container(container_id))
        and container.started_at >= options.since
        and options.stream != "stderr"
    ):
        lines = settings.get("logs", "").splitlines()
        stamp = f"{timestamps.format_micro_time(container.started_at)} " if options.timestamps else ""
        first = 0 if options.tail is None else max(0, len(lines) - options.tail)
        await response.write("".join(f"{stamp}{line}\n" for line in lines[first:]).encode()[: options.limit_bytes])
    if options.follow:
        await polling.until(lambda: _has_ended(pods, key, container_id), pause=log_reader.CHECK_S)
    return response
