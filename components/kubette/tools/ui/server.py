"""The routes of the page's server, all below the token."""

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path

from aiohttp import web

from kubette.apimachinery.status import ApiError
from kubette.client import rest
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.clock.api import Clock
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.tools.doctor import copy_facts
from kubette.tools.lab import exam_record
from kubette.tools.ui import actions, details, explanation, guard, lab_view, source_lines
from kubette.tools.ui.api_watch import ApiWatch
from kubette.tools.ui.feed import Feed
from kubette.tools.ui.recorder import Recorder
from kubette.tools.ui.runner import Runner
from kubette.tools.ui.runs import Runs
from kubette.tools.ui.world import World

PAGE = Path(__file__).with_name("page")
PAGES_MAX = 32
HEARTBEAT_S = 30.0
_TYPES = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".svg": "image/svg+xml",
    ".txt": "text/plain",
}
_GROUP_VERSION = re.compile(r"([a-z0-9][a-z0-9.-]*/)?[a-z0-9]+")


class Server:
    """The page's web server. `environment` is the user's: it says where their kubectl leads."""

    def __init__(
        self,
        cluster_dir: layout.Layout,
        cluster: spec.Cluster,
        world: World,
        api: ApiWatch,
        recorder: Recorder,
        runs: Runs,
        token: str,
        environment: dict[str, str],
    ) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster
        self._world = world
        self._api = api
        self._recorder = recorder
        self._runs = runs
        self._token = token
        self._environment = environment
        self._runner = Runner(cluster_dir.kubeconfig, self._lines, runs)
        self._files = {path.relative_to(PAGE).as_posix(): path for path in PAGE.rglob("*") if path.suffix in _TYPES}
        self._sockets: set[web.WebSocketResponse] = set()
        self._pages = 0

    def has_pages(self) -> bool:
        return self._pages > 0

    def application(self) -> web.Application:
        application = web.Application(middlewares=[self._guard])
        routes = {
            "": self._slash,
            "/world": self._world_socket,
            "/run": self._run_socket,
            "/why/{namespace}/{name}": self._why,
            "/pod/{namespace}/{name}": self._pod,
            "/node/{name}": self._node,
            "/schema/{version:.+}": self._schema,
            "/source/{name}": self._source,
            "/lab": self._lab,
            "/{file:.*}": self._file,
        }
        application.add_routes(web.get(f"/{self._token}{path}", handler) for path, handler in routes.items())
        application.on_response_prepare.append(_add_headers)
        application.on_shutdown.append(self._hang_up)
        return application

    @web.middleware
    async def _guard(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        if refusal := guard.refusal(
            self._token, request.path, request.headers.get("Host", ""), request.headers.get("Origin")
        ):
            return web.Response(status=403, text=refusal + "\n")
        try:
            return await handler(request)
        except ApiError as error:
            return web.Response(status=error.code, text=str(error))
        except (*rest.FAILURES, CommandError, spec.SpecError) as error:
            return web.Response(status=503, text=str(error))

    def _lines(self) -> dict[str, str]:
        is_current = False
        with contextlib.suppress(CommandError, OSError):
            is_current = kubeconfig_file.current_context(self._environment) == self._cluster.context
        # The user of a copy also has the original's context, and may paste a line after switching to it.
        is_implied = is_current and not self._cluster.is_copy
        return actions.lines(self._cluster.name, "" if is_implied else self._cluster.context)

    def _client(self) -> rest.Client:
        if self._api.api is None:
            raise CommandError("cannot ask the API server: the cluster has no kubeconfig")
        return self._api.api

    async def _slash(self, request: web.Request) -> web.Response:
        raise web.HTTPFound(f"/{self._token}/")

    async def _file(self, request: web.Request) -> web.Response:
        path = self._files.get(request.match_info["file"] or "index.html")
        if path is None:
            raise web.HTTPNotFound
        return web.Response(body=path.read_bytes(), content_type=_TYPES[path.suffix], charset="utf-8")

    @contextlib.asynccontextmanager
    async def _socket(self, request: web.Request) -> AsyncIterator[web.WebSocketResponse]:
        page = web.WebSocketResponse(heartbeat=HEARTBEAT_S, compress=False)
        await page.prepare(request)
        self._sockets.add(page)
        try:
            yield page
        finally:
            self._sockets.discard(page)

    async def _hang_up(self, _: web.Application) -> None:
        await asyncio.gather(*(page.close() for page in self._sockets))

    async def _world_socket(self, request: web.Request) -> web.StreamResponse:
        if self._pages >= PAGES_MAX:
            raise web.HTTPTooManyRequests(text=f"{PAGES_MAX} pages are open already")
        self._pages += 1
        try:
            async with self._socket(request) as page:
                hello = {
                    "cluster": self._cluster.name,
                    "version": self._cluster.kubernetes_version,
                    "isCopy": self._cluster.is_copy,
                    "lines": self._lines(),
                }
                await Feed(page, self._world, self._recorder, self._runs).serve(hello)
        finally:
            self._pages -= 1
        return page

    async def _run_socket(self, request: web.Request) -> web.StreamResponse:
        async with self._socket(request) as page:
            await self._runner.serve(page)
        return page

    async def _why(self, request: web.Request) -> web.Response:
        of_copy = await asyncio.to_thread(copy_facts.read, self._cluster_dir, self._cluster)
        now = Clock(self._cluster_dir).now()
        why = await explanation.of_pod(self._client(), **request.match_info, now=now, of_copy=of_copy)
        if await asyncio.to_thread(exam_record.is_being_sat, self._cluster_dir):
            why["causes"] = []  # The events and the log stay, because kubectl shows them too.
        return web.json_response(why)

    async def _pod(self, request: web.Request) -> web.Response:
        return web.json_response(await details.of_pod(self._client(), **request.match_info))

    async def _node(self, request: web.Request) -> web.Response:
        return web.json_response(await details.of_node(self._client(), **request.match_info))

    async def _schema(self, request: web.Request) -> web.Response:
        version = request.match_info["version"]
        if not _GROUP_VERSION.fullmatch(version):
            raise web.HTTPNotFound(text="not an apiVersion")
        document = await self._client().request_bytes(
            "GET", f"/openapi/v3/{'apis' if '/' in version else 'api'}/{version}"
        )
        return web.Response(body=document, content_type="application/json")

    async def _source(self, request: web.Request) -> web.Response:
        if request.match_info["name"] not in source_lines.TABLE:
            raise web.HTTPNotFound
        return web.json_response(source_lines.find(request.match_info["name"]))

    async def _lab(self, request: web.Request) -> web.Response:
        return web.json_response(await asyncio.to_thread(lab_view.document, self._cluster_dir))


async def _add_headers(_: web.Request, response: web.StreamResponse) -> None:
    response.headers.update(guard.HEADERS)
