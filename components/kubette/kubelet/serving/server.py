"""The kubelet's HTTPS API on 10250 and its health on 127.0.0.1:10248 (kubelet/server): pods, logs, exec, statistics.

Every path but the local health port is authenticated and authorized. exec, attach and port-forward are located here and
then passed through as bytes.
"""

import asyncio
import contextlib
import functools
import html
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from urllib.parse import quote

import orjson
from aiohttp import web

from kubette.apimachinery import k8s, request_info, timestamps
from kubette.client.rest import Client
from kubette.component_base import logs
from kubette.component_base.crypto import tls, tls_clients
from kubette.component_base.http import http_server
from kubette.component_base.monitoring import health
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.monitoring.slis import Slis
from kubette.component_base.run import FatalError
from kubette.kubelet.agent import Agent
from kubette.kubelet.configuration.config import Config, effective
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.cri.pleg import Pleg
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.serving import certificates, gauges, log_reader, stats, tunnel
from kubette.kubelet.serving.authorization import Gatekeeper
from kubette.kubelet.serving.stats import Statistics
from kubette.kubelet.status import container_statuses
from kubette.stdx import polling, system_errors
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

METRICS_TYPE = "text/plain; version=0.0.4"
Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
RUNTIME_METRICS_TIMEOUT_S = 2.0
HEALTH_PORT_RETRY_S = 5.0
_ENDINGS = ("", "/")  # Upstream's router ignores a slash at the end of these paths.
SANDBOX_IMAGE = "registry.k8s.io/pause:3.10"
# This limits logs, exec, attach, run and port-forward together. Upstream counts only those not yet connected.
STREAMS_MAX = 512
# Further followed logs do without inotify. A user has 128 instances for all machines, and the kubelets need theirs.
NOTIFIED_STREAMS_MAX = 16


class KubeletServer:
    """Has a handler for each path of the kubelet's API."""

    def __init__(
        self,
        config: Config,
        cri: CriClient,
        agent: Agent,
        pods: PodManager,
        node: NodeState,
        metrics: Registry,
        statistics: Statistics,
    ) -> None:
        self._config = config
        self._cri = cri
        self._agent = agent
        self._pods = pods
        self._metrics = metrics
        self._statistics = statistics
        self._streams = 0

    def install(self, app: web.Application, read_only: bool = False) -> None:
        """Add the routes. With `read_only`, add those of the unauthenticated read-only port."""
        routes = app.router
        for slash in _ENDINGS:
            routes.add_get(f"/pods{slash}", self.list_pods)
            routes.add_get(f"/runningpods{slash}", self.list_running_pods)
            routes.add_get(f"/stats/summary{slash}", self.summary)
        routes.add_get("/metrics", self.metrics)
        routes.add_get("/metrics/resource", self.resource_metrics)
        routes.add_get("/metrics/cadvisor", self.cadvisor_metrics)
        routes.add_get("/metrics/probes", self.probe_metrics)
        if read_only:
            return
        routes.add_get("/configz", self.configz)
        if not self._config.debugging_handlers:
            for name in ("run", "exec", "attach", "portForward", "containerLogs", "logs"):
                routes.add_route("*", f"/{name}/{{rest:.*}}", _refuse_debugging)
            return
        routes.add_get("/containerLogs/{namespace}/{pod}/{container}", self._counted(self.container_logs))
        if self._config.system_log_handler:
            routes.add_get("/logs/{path:.*}", self.node_logs)
        for verb, handler in (("exec", self.exec), ("attach", self.attach), ("run", self.run)):
            for path in (
                f"/{verb}/{{namespace}}/{{pod}}/{{container}}",
                f"/{verb}/{{namespace}}/{{pod}}/{{uid}}/{{container}}",
            ):
                routes.add_post(path, self._counted(handler))
                routes.add_get(path, self._counted(handler))
        for path in ("/portForward/{namespace}/{pod}", "/portForward/{namespace}/{pod}/{uid}"):
            routes.add_post(path, self._counted(self.port_forward))
            routes.add_get(path, self._counted(self.port_forward))

    def _counted(self, handler: Handler) -> Handler:
        async def counted(request: web.Request) -> web.StreamResponse:
            if self._streams >= STREAMS_MAX:
                return web.Response(
                    status=429, text="maximum number of in-flight requests exceeded\n", headers={"Retry-After": "1"}
                )
            self._streams += 1
            try:
                return await handler(request)
            finally:
                self._streams -= 1

        return counted

    async def list_pods(self, request: web.Request) -> web.Response:
        return _pod_list([self._agent.shown(p) for p in self._pods.pods()])

    async def list_running_pods(self, request: web.Request) -> web.Response:
        items = []
        for sandbox in await self._cri.list_sandboxes():
            if sandbox.state == 0:
                metadata = {
                    "name": sandbox.metadata.name,
                    "namespace": sandbox.metadata.namespace,
                    "uid": sandbox.metadata.uid,
                }
                runtime = self._agent.runtime_of(sandbox.metadata.uid)
                containers = [
                    {"name": c.name, "image": c.image, "resources": {}} for c in (runtime.running() if runtime else [])
                ]
                items.append(
                    {
                        "metadata": {**metadata, "creationTimestamp": None},
                        "spec": {"containers": containers},
                        "status": {},
                    }
                )
        return _pod_list(items)

    async def summary(self, request: web.Request) -> web.Response:
        is_short = request_info.is_true(request.query.get("only_cpu_and_memory"))
        found = await self._statistics.summary(is_short)
        for entry in () if is_short else found["pods"]:
            uid = entry["podRef"]["uid"]
            volumes = (self._pods.get(uid) or {"spec": {}})["spec"].get("volumes") or ()
            local = {volume["name"] for volume in volumes if pod_spec.is_on_node_disk(volume)}
            stats.add_volumes(entry, await self._agent.volume_stats(uid), local)
        return _json(found)

    async def metrics(self, request: web.Request) -> web.Response:
        text = self._metrics.render() + self._agent.volume_metrics()
        # The kubelet's own metrics matter most when the runtime is down.
        with contextlib.suppress(CriError, TimeoutError):
            async with asyncio.timeout(RUNTIME_METRICS_TIMEOUT_S):
                containers = await self._cri.list_containers()
            text += gauges.of_containers(containers) + await self._statistics.log_metrics(containers)
        return web.Response(text=text, headers={"Content-Type": METRICS_TYPE})

    async def probe_metrics(self, request: web.Request) -> web.Response:
        return web.Response(text=self._agent.prober.metrics(), headers={"Content-Type": METRICS_TYPE})

    async def resource_metrics(self, request: web.Request) -> web.Response:
        return web.Response(text=await self._statistics.resource_metrics(), headers={"Content-Type": METRICS_TYPE})

    async def cadvisor_metrics(self, request: web.Request) -> web.Response:
        return web.Response(
            text=await self._statistics.cadvisor_metrics(self._config.sandbox_image or SANDBOX_IMAGE),
            headers={"Content-Type": METRICS_TYPE},
        )

    async def configz(self, request: web.Request) -> web.Response:
        return _json({"kubeletconfig": effective(self._config)})

    async def node_logs(self, request: web.Request) -> web.StreamResponse:
        """Serve the files below /var/log, as upstream's file server does."""
        root = Path(self._config.pod_logs_dir).parent.resolve()
        path = file_below(root, request.match_info["path"])
        if path is None:
            return web.Response(status=404, text="404 page not found\n")
        if path.is_file():
            return web.FileResponse(path, headers={"Content-Type": "text/plain; charset=utf-8"})
        names = sorted(f"{entry.name}/" if entry.is_dir() else entry.name for entry in path.iterdir())
        text = "<pre>\n" + "".join(f'<a href="{quote(name)}">{html.escape(name)}</a>\n' for name in names) + "</pre>\n"
        return web.Response(text=text, content_type="text/html")

    async def container_logs(self, request: web.Request) -> web.StreamResponse:
        name = request.match_info["pod"]
        namespace = request.match_info["namespace"]
        container = request.match_info["container"]
        pod = self._pods.find(namespace, name)
        if pod is None:
            return web.Response(status=404, text=f'pod "{name}" does not exist\n')
        if pod_spec.find_container(pod, container) is None:
            return web.Response(status=404, text=f'container "{container}" not found in pod "{name}"\n')
        try:
            options = log_options(request.query)
            is_previous = request_info.is_true(request.query.get("previous"))
            container_id = log_container(self._agent.shown(pod), container, is_previous)
            path = (await self._cri.container_status(container_id)).log_path
        except ValueError as error:
            return web.Response(status=400, text=f"{error}\n")
        except CriError as error:
            # Upstream has sent its status 200 by now, so kubectl prints this as if it were the log.
            log.v(4, "Failed to get container status", containerID=container_id, err=error)
            return web.Response(text=f"unable to retrieve container logs for containerd://{container_id}")

        async def is_running() -> bool:
            try:
                return (await self._cri.container_status(container_id)).state in (0, 1)
            except CriError:
                return False

        response = web.StreamResponse(headers={"Content-Type": "text/plain", "X-Content-Type-Options": "nosniff"})
        if request.version < (1, 1):  # Without chunks, only the end of the connection can end the log.
            response.force_close()
        try:
            pieces = log_reader.read(path, options, is_running, is_notified=self._streams <= NOTIFIED_STREAMS_MAX)
            first = await anext(pieces, b"")
        except FileNotFoundError:
            return web.Response(
                status=400,
                text=f"failed to try resolving symlinks in path {path!r}: lstat {path}: no such file or directory\n",
            )
        except OSError as error:
            return web.Response(status=400, text=f'failed to open log file "{path}": {system_errors.cause(error)}\n')
        async with contextlib.aclosing(pieces):
            await response.prepare(request)
            if first:
                await response.write(first)
            async for piece in pieces:
                await response.write(piece)
        await response.write_eof()
        return response

    def _pod_of(self, request: web.Request) -> k8s.Pod | None:
        pod = self._pods.find(request.match_info["namespace"], request.match_info["pod"])
        uid = request.match_info.get("uid")
        return None if uid and self._pods.find_uid(uid) is not pod else pod

    def _running_container(self, request: web.Request) -> tuple[str, str]:
        """Return the container's ID and an error text, one of which is empty."""
        container = request.match_info["container"]
        if (pod := self._pod_of(request)) is None:
            return "", "pod does not exist"
        runtime = self._agent.runtime_of(pod_spec.uid(pod))
        latest = runtime.latest(container) if runtime else None
        if latest is None or latest not in (runtime.running() if runtime else []):
            return "", f'container not found ("{container}")'
        return latest.id, ""

    async def exec(self, request: web.Request) -> web.StreamResponse:
        command = list(request.query.getall("command", []))
        return await self._pass_streams(request, functools.partial(self._cri.exec_url, command=command))

    async def attach(self, request: web.Request) -> web.StreamResponse:
        return await self._pass_streams(request, self._cri.attach_url)

    async def _pass_streams(self, request: web.Request, url_of: Callable[..., Awaitable[str]]) -> web.StreamResponse:
        container_id, problem = self._running_container(request)
        if problem:
            return web.Response(status=404 if self._pod_of(request) is None else 500, text=problem)
        streams = _streams(request.query)
        if not any((streams["stdin"], streams["stdout"], streams["stderr"])):
            return web.Response(status=400, text="you must specify at least 1 of stdin, stdout, stderr")
        if streams["tty"]:
            streams["stderr"] = False
        return await self._pass(request, url_of(container_id, **streams))

    async def port_forward(self, request: web.Request) -> web.StreamResponse:
        if (pod := self._pod_of(request)) is None:
            return web.Response(status=404, text="pod does not exist")
        runtime = self._agent.runtime_of(pod_spec.uid(pod))
        sandbox = runtime.ready_sandbox if runtime else None
        if sandbox is None:
            return web.Response(
                status=500, text=f"failed to find sandbox of pod {pod_spec.described(pod)}: it is not running"
            )
        ports = []
        for text in [part for value in request.query.getall("port", []) for part in value.split(",")]:
            if not text.isdigit() or not 0 < int(text) < 65536:
                return web.Response(status=400, text=f'unable to parse "{text}" as a port')
            ports.append(int(text))
        return await self._pass(request, self._cri.port_forward_url(sandbox.id, ports))

    async def _pass(self, request: web.Request, url: Awaitable[str]) -> web.StreamResponse:
        if "upgrade" not in request.headers.get("Connection", "").lower():
            return web.Response(status=400, text="unable to upgrade: missing upgrade headers in request")
        try:
            where = await url
        except CriError as error:
            return web.Response(status=500, text=str(error))
        return await tunnel.upgrade(request, where, self._config.streaming_idle_timeout_s)

    async def run(self, request: web.Request) -> web.StreamResponse:
        """Run a command and return what it wrote."""
        container_id, problem = self._running_container(request)
        if problem:
            return web.Response(status=404, text=problem)
        form = await request.post() if request.method == "POST" else {}
        command = request.query.get("cmd") or str(form.get("cmd") or "")
        if not command:
            return web.Response(status=400, text="missing cmd parameter")
        try:
            code, output = await self._cri.exec_sync(container_id, command.split(" "), self._config.runtime_timeout_s)
        except CriError as error:
            return web.Response(status=500, text=str(error))
        suffix = b"" if code == 0 else f"command terminated with exit code {code}\n".encode()
        return web.Response(body=output + suffix, content_type="text/plain")


def file_below(root: Path, name: str) -> Path | None:
    """Return the file or directory of that name, unless the name or a symlink leads out of `root`."""
    try:
        path = (root / name).resolve()
        return path if path.is_relative_to(root) and (path.is_file() or path.is_dir()) else None
    except (OSError, RuntimeError, ValueError):  # The name is too long, or has a symlink loop or a NUL.
        return None


def log_container(pod: k8s.Pod, container: str, previous: bool) -> str:
    """Return the ID of the container whose log is requested (validateContainerLogStatus). Raises ValueError."""
    status = pod.get("status") or {}
    name = pod_spec.name(pod)
    found = next((s for s in container_statuses.all_of(status) if s["name"] == container), None)
    if found is None:
        raise ValueError(f'container "{container}" in pod "{name}" is not available')
    state = found.get("state") or {}
    last = get_in(found, "lastState", "terminated")
    chosen = ""
    if previous:
        if not last or not last.get("containerID"):
            raise ValueError(f'previous terminated container "{container}" in pod "{name}" not found')
        chosen = last["containerID"]
    elif state.get("running"):
        chosen = found["containerID"]
    elif state.get("terminated"):
        chosen = state["terminated"].get("containerID") or (last or {}).get("containerID") or ""
    elif last:
        chosen = last.get("containerID") or ""
    elif state.get("waiting"):
        reason = state["waiting"].get("reason", "")
        text = {"ErrImagePull": "image can't be pulled", "ImagePullBackOff": "trying and failing to pull image"}.get(
            reason, reason
        )
        raise ValueError(f'container "{container}" in pod "{name}" is waiting to start: {text}')
    if not chosen:
        raise ValueError(f'container "{container}" in pod "{name}" is terminated')
    return str(chosen).removeprefix(container_statuses.RUNTIME_PREFIX)


def _streams(query: Mapping[str, str]) -> dict[str, bool]:
    names = {"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"}
    return {ours: request_info.is_true(query.get(theirs)) for ours, theirs in names.items()}


def log_options(query: Mapping[str, str]) -> log_reader.Options:
    """Read the query of a request for logs. Raises ValueError in the API's words."""
    numbers: dict[str, int | None] = {}
    for name, lowest in (("tailLines", 0), ("sinceSeconds", 1), ("limitBytes", 1)):
        text = query.get(name, "")
        if text and (not text.lstrip("-").isdigit() or int(text) < lowest):
            raise ValueError(f'{name}: Invalid value: "{text}": must be greater than or equal to {lowest}')
        numbers[name] = int(text) if text else None
    since = 0.0
    if numbers["sinceSeconds"] is not None:
        since = SYSTEM_CLOCK.wall() - numbers["sinceSeconds"]
    elif query.get("sinceTime"):
        since = timestamps.parse_time(query["sinceTime"])
    stream = query.get("stream", "All").lower()
    return log_reader.Options(
        follow=request_info.is_true(query.get("follow")),
        tail=numbers["tailLines"],
        since=since,
        timestamps=request_info.is_true(query.get("timestamps")),
        limit_bytes=numbers["limitBytes"],
        stream="" if stream == "all" else stream,
    )


def _pod_list(items: Sequence[object]) -> web.Response:
    return _json({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": items})


def _json(body: object) -> web.Response:
    return web.Response(body=orjson.dumps(body), content_type="application/json")


async def start(
    stack: contextlib.AsyncExitStack,
    config: Config,
    client: Client | None,
    cri: CriClient,
    agent: Agent,
    pods: PodManager,
    node: NodeState,
    metrics: Registry,
    pleg: Pleg,
) -> None:
    """Serve both ports until the stack is closed."""
    gauges.register(metrics, agent, pods, config.node_name, pleg)
    slis = Slis(SYSTEM_CLOCK.wall())
    checks = {"log": _log_is_written, "syncloop": _syncloop(pleg)}
    if config.healthz_port:
        local = web.Application()
        health.install(local, "/healthz", checks, slis)
        (await stack.enter_async_context(Scope())).start(_serve_health(local, config), name="healthz")
    if not config.enable_server:
        return
    gatekeeper = Gatekeeper(config, client, SYSTEM_CLOCK)

    @web.middleware
    async def authorized(request: web.Request, handler: Handler) -> web.StreamResponse:
        refusal = await gatekeeper.check(request)
        if refusal is not None:
            return refusal
        try:
            return await handler(request)
        except CriError as error:
            return web.Response(status=500, text=f"{error}\n")

    app = web.Application(middlewares=[authorized])
    health.install(app, "/healthz", checks, slis)
    health.install_slis(app, slis)
    statistics = Statistics(cri, node.machine, config.node_name, config.root_dir, SYSTEM_CLOCK, config.pod_logs_dir)
    handlers = KubeletServer(config, cri, agent, pods, node, metrics, statistics)
    handlers.install(app)
    if config.read_only_port:
        open_to_all = web.Application()
        health.install(open_to_all, "/healthz", checks, slis)
        health.install_slis(open_to_all, slis)
        handlers.install(open_to_all, read_only=True)
        await _listen(stack, open_to_all, config.address, config.read_only_port)
    context = await _tls(stack, config, client, node, metrics)
    log.info("Starting to listen", address=config.address, port=config.port)
    await _listen(stack, app, config.address, config.port, context)


async def _tls(
    stack: contextlib.AsyncExitStack, config: Config, client: Client | None, node: NodeState, metrics: Registry
) -> http_server.Tls:
    """Return the TLS that shows the serving certificate."""
    new_context = functools.partial(
        tls.server_context,
        client_ca_file=config.client_ca_file,
        min_version=config.tls_min_version,
        cipher_suites=config.tls_cipher_suites,
        kind=tls_clients.Context,
    )
    if config.server_tls_bootstrap and client is not None:
        signed = certificates.ServingCertificates(config, SYSTEM_CLOCK, node.addresses)
        (await stack.enter_async_context(Scope())).start(signed.serve(client, new_context), name="serving certificate")
        signed.show(metrics)
        return signed.context
    # As upstream, a self-signed certificate names no address. metrics-server's well-known error says so.
    cert_file, key_file = certificates.serving_pair(config, (), SYSTEM_CLOCK.wall())
    return new_context(cert_file, key_file)


async def _listen(
    stack: contextlib.AsyncExitStack, app: web.Application, host: str, port: int, context: http_server.Tls = None
) -> None:
    # Upstream's kubelet exits at once, and cuts the requests that it has begun. For aiohttp, zero would mean no limit.
    try:
        await stack.enter_async_context(http_server.serving(app, host, port, context, grace_s=0.001))
    except http_server.ListenError as error:
        raise FatalError("Failed to listen and serve", error.cause) from error


async def _serve_health(app: web.Application, config: Config) -> None:
    """Serve the health port. The kubelet works without it, so a failure to listen is retried, as upstream does."""
    async for _ in polling.Attempts(pause=HEALTH_PORT_RETRY_S):
        try:
            async with http_server.serving(app, config.healthz_address, config.healthz_port):
                await asyncio.Event().wait()
        except http_server.ListenError as error:
            log.error("Failed to start healthz server", err=error.cause)


async def _refuse_debugging(request: web.Request) -> web.Response:
    return web.Response(status=405, text="Debug endpoints are disabled.\n")


async def _log_is_written() -> str | None:
    """Always pass. The log is written from the event loop, so a process with a blocked log never gets this far."""
    return None


def _syncloop(pleg: Pleg) -> health.Check:
    async def check() -> str | None:
        return pleg.healthy() or None

    return check
