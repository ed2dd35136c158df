"""The whole API server in the process of the test, over an etcd in memory: its own handler, without sockets. A request
takes about a millisecond.

async with api_in_process.serving(tmp_path) as api:
    answer = await api("POST", "/api/v1/namespaces/default/configmaps", {...})
"""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

from aiohttp import web
from multidict import CIMultiDict, CIMultiDictProxy
from yarl import URL

from harness.kube_api.memory_etcd import MemoryEtcd
from harness.processes.eventually import eventually_async
from harness.processes.ports import free_port
from harness.tls import pki
from kubette.kube_apiserver import app, config
from kubette.program_options.kube_apiserver import options as apiserver_options

TOKEN = "admintoken"


@dataclass(frozen=True, slots=True)
class Answer:
    """`body` is the decoded JSON, or the text of what is none."""

    status: int
    body: Any
    headers: Any

    @property
    def warnings(self) -> list[str]:
        return [one.removeprefix('299 - "')[:-1].replace('\\"', '"') for one in self.headers.getall("Warning", [])]


class _Payload:
    """A request's body that has arrived whole."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    async def readany(self) -> bytes:
        data, self._data = self._data, b""
        return data


class _Request(dict[str, Any]):
    """As much of an aiohttp request as handlers of whole answers look at; the library's own mock takes longer to make
    than the server to answer.
    """

    transport = remote = None

    def __init__(self, method: str, url: URL, headers: list[tuple[str, str]], data: bytes) -> None:
        super().__init__()
        self.method, self.rel_url, self.path_qs, self.query = method, url, url.raw_path_qs, url.query
        self.headers = CIMultiDictProxy(CIMultiDict(headers))
        self.content, self.content_length, self.can_read_body = _Payload(data), len(data), bool(data)


def header_pairs(headers: dict[str, str | list[str]]) -> list[tuple[str, str]]:
    """A list repeats its header, and an empty list leaves it out."""
    pairs = []
    for name, values in headers.items():
        pairs += [(name, value) for value in ([values] if isinstance(values, str) else values)]
    return pairs


class Api:
    """Requests by an administrator."""

    def __init__(self, built: app.App) -> None:
        self.app = built
        self.url = f"https://127.0.0.1:{built.config.options.secure_port}"

    async def __call__(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        content_type: str = "application/json",
        query: dict[str, str] | None = None,
        **headers: str | list[str],
    ) -> Answer:
        raw = body if isinstance(body, bytes) else json.dumps(body).encode() if body is not None else b""
        sent = {"Authorization": f"Bearer {TOKEN}", **({"Content-Type": content_type} if raw else {})}
        request: Any = _Request(method, URL(path).update_query(query or {}), header_pairs(sent | headers), raw)
        response = await self.app.server.handle(request)
        assert isinstance(response, web.Response)
        data = response.body if isinstance(response.body, bytes) else b""
        try:
            return Answer(response.status, json.loads(data), response.headers)
        except ValueError:
            return Answer(response.status, data.decode(errors="replace"), response.headers)


def _build(directory: Path, flags: Sequence[str], etcd: MemoryEtcd) -> app.App:
    tokens = directory / "tokens.csv"
    tokens.write_text(f'{TOKEN},admin,admin,"system:masters"\n')
    own = [
        "--etcd-servers=http://127.0.0.1:1",
        "--advertise-address=192.0.2.10",
        f"--token-auth-file={tokens}",
    ]
    if not any(flag.startswith(("--authorization-config", "--authorization-mode")) for flag in flags):
        own.append("--authorization-mode=RBAC")
    options = apiserver_options.flag_set().parse(
        [*own, "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged=true", *flags]
    )
    with patch.object(app, "Client", lambda *_, **__: etcd):
        return app.App(config.load(options))


@contextlib.asynccontextmanager
async def running(directory: Path, flags: Sequence[str] = (), etcd: MemoryEtcd | None = None) -> AsyncIterator[Api]:
    """A ready server with all that its process would run. It also listens at `Api.url`, for watches and streams."""
    issued = pki.Authority(directory, "serving").issue("kube-apiserver", addresses=["127.0.0.1"])
    own = [
        "--bind-address=127.0.0.1",
        f"--secure-port={free_port()}",
        f"--tls-cert-file={issued.cert}",
        f"--tls-private-key-file={issued.key}",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        f"--service-account-signing-key-file={issued.key}",
        "--etcd-compaction-interval=0",
    ]
    api = Api(_build(directory, [*own, *flags], etcd or MemoryEtcd()))
    task = asyncio.create_task(api.app.run())
    try:
        async with asyncio.timeout(60):
            await api.app.post_start.hold()
        await eventually_async(lambda: api("GET", "/readyz"), lambda answer: answer.status == 200)
        yield api
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        await api.app.webhooks.connections.close()


@contextlib.asynccontextmanager
async def serving(directory: Path, flags: Sequence[str] = (), etcd: MemoryEtcd | None = None) -> AsyncIterator[Api]:
    """A server of the newest release, without its post-start hooks: the cluster is empty but for the namespace
    `default` and its service account.
    """
    built = _build(directory, flags, etcd or MemoryEtcd())
    await built.feed.start()
    following = [
        asyncio.create_task(part.run())
        for part in (built.feed, built.custom_resources, built.identity, built.core.auditor, built.at_rest)
        if part is not None
    ]
    api = Api(built)
    try:
        for path, kind in (
            ("/api/v1/namespaces", "Namespace"),
            ("/api/v1/namespaces/default/serviceaccounts", "ServiceAccount"),
        ):
            made = await api("POST", path, {"apiVersion": "v1", "kind": kind, "metadata": {"name": "default"}})
            assert made.status in (201, 409), made.body
        yield api
    finally:
        for task in following:
            task.cancel()
        await asyncio.gather(*following, return_exceptions=True)
        await built.core.auditor.shut_down()
