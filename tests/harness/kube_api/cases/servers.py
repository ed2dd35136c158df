"""Starts the server that a file of cases asks for, and plays the file on it. These rows apply to the whole file:

flag --a=b        A flag of the server.
file NAME YAML    Adds a line of JSON to the file `$dir/NAME`.
listen            Our server listens on a socket and creates its default objects. Otherwise the requests go straight
                  to its handler, which is much faster, and the only objects are the namespace and account `default`.
                  A server for webhooks and kubelets also listens, at `$url`.
newer --a=b       Our server runs as v1.36, which has this feature on by default. Only upstream's gets this flag.
controller NAME   A controller manager runs this controller. Our server is then a process too.
"""

import contextlib
import json
import string
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import aiohttp

from harness.kube_api import api_in_process, apiserver, auth_servers, current_etcd, extension_server
from harness.kube_api.api_in_process import Answer
from harness.kube_api.cases import notation
from harness.kube_api.cases.notation import CaseFile, Response
from harness.kube_api.cases.player import Player
from harness.kube_api.cases.request_rows import Surroundings, replying

# Nothing tells when upstream's informers have seen a write.
_UPSTREAMS_CACHE_DELAY_S = 0.1
_NEWER_RELEASE = "v1.36.0"


async def play_on_kubette(file: CaseFile, directory: Path) -> list[Response]:
    release = {"KUBETTE_KUBERNETES_VERSION": _NEWER_RELEASE if file.arguments_of("newer") else apiserver.REAL_RELEASE}
    with mock.patch.dict("os.environ", release), _surroundings(file, directory) as surroundings:
        flags = _flags(file, surroundings)
        if file.arguments_of("controller"):
            with apiserver.running(directory, flags, program=apiserver.ours_of_its_release()) as server:
                manager = apiserver.ours_of_its_release("kube-controller-manager")
                return await _play_on_process(file, surroundings, server, manager)
        if file.arguments_of("listen"):
            async with api_in_process.running(directory, flags) as api, _connected(api.url) as client:
                return await Player(file, client, surroundings).play()
        async with api_in_process.serving(directory, flags) as api:
            return await Player(file, api, surroundings).play()


async def play_on_upstream(file: CaseFile, directory: Path) -> list[Response]:
    with _surroundings(file, directory, _UPSTREAMS_CACHE_DELAY_S) as surroundings:
        flags = _flags(file, surroundings) + file.arguments_of("newer")
        with apiserver.running(
            directory, flags, etcd_program=current_etcd.command(), program=apiserver.real()
        ) as server:
            try:
                return await _play_on_process(file, surroundings, server, apiserver.real("kube-controller-manager"))
            finally:
                server.process.kill()  # It takes long to stop.


async def _play_on_process(
    file: CaseFile, surroundings: Surroundings, server: apiserver.Server, manager: list[str]
) -> list[Response]:
    with _controllers(file.arguments_of("controller"), server, manager):
        async with _connected(server.url) as client:
            if not file.arguments_of("listen"):
                await client("POST", "/api/v1/namespaces", {"metadata": {"name": "default"}})
                await client("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
            return await Player(file, client, surroundings).play()


@contextlib.contextmanager
def _controllers(names: list[str], server: apiserver.Server, manager: list[str]) -> Iterator[None]:
    if not names:
        yield
        return
    flags = [f"--kubeconfig={server.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
    with subprocess.Popen([*manager, *flags, f"--controllers={','.join(names)}"]) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def _surroundings(file: CaseFile, directory: Path, cache_delay_s: float = 0.0) -> Iterator[Surroundings]:
    if not file.arguments_of("listen"):
        yield Surroundings(directory, None, {}, cache_delay_s)
        return
    with extension_server.running(directory) as other:
        client = other.authority.issue("client")
        variables = {
            "dir": str(directory),
            "url": other.url,
            "port": str(other.server_port),
            "closed": other.nobody["url"],
            "ca": other.ca_bundle,
            "cert": client.cert,
            "key": client.key,
            "kubeconfig": str(auth_servers.webhook_kubeconfig(directory, other, "backend", replying({}))),
        }
        yield Surroundings(directory, other, variables, cache_delay_s)


def _flags(file: CaseFile, surroundings: Surroundings) -> list[str]:
    """Write the files that the flags name, and return the flags."""

    def filled(text: str) -> str:
        return string.Template(text).safe_substitute(surroundings.variables)

    for argument in file.arguments_of("file"):
        name, _, text = filled(argument).partition(" ")
        with (surroundings.directory / name).open("a") as content:
            print(json.dumps(notation.value_of(text)), file=content)
    return [filled(flag) for flag in file.arguments_of("flag")]


class _Client:
    """Takes the arguments of `api_in_process.Api`, and sends the request over a socket."""

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session

    async def __call__(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        content_type: str = "application/json",
        query: dict[str, str] | None = None,
        events: int = 0,
        **headers: str | list[str],
    ) -> Answer:
        """Of a watch, read only this many `events`."""
        usual = {"Authorization": f"Bearer {apiserver.TOKEN}", "Content-Type": content_type}
        async with self._session.request(
            method,
            path,
            params=query,
            data=None if body is None else json.dumps(body),
            headers=api_in_process.header_pairs(usual | headers),
            allow_redirects=False,
        ) as response:
            if events and response.ok:
                received: Any = {"events": [json.loads(await response.content.readline()) for _ in range(events)]}
            else:
                text = await response.text(errors="replace")
                received = json.loads(text) if text.startswith("{") else text
            return Answer(response.status, received, response.headers)


@contextlib.asynccontextmanager
async def _connected(url: str) -> AsyncIterator[_Client]:
    connector = aiohttp.TCPConnector(ssl=False)
    async with aiohttp.ClientSession(url, connector=connector, timeout=aiohttp.ClientTimeout(60)) as session:
        yield _Client(session)
