"""Logs, exec and checkpoints as a way to wear a kubelet out: strangers get nothing, and who may ask gets so much."""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import aiohttp
import pytest

from harness.processes.ports import free_port
from harness.tls.pki import Authority
from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.serving import log_reader, server

NEVER_S = 30.0
LOGS = "/containerLogs/default/p/c?follow=true"
STREAMS = (
    LOGS,
    "/exec/default/p/c?output=1",
    "/attach/default/p/c?output=1",
    "/run/default/p/c?cmd=x",
    "/portForward/default/p",
)
CHECKPOINT = "/checkpoint/default/p/c"
POD = {
    "metadata": {"name": "p", "uid": "1"},
    "spec": {"containers": [{"name": "c"}]},
    "status": {
        "containerStatuses": [
            {"name": "c", "containerID": "containerd://1", "state": {"running": {"startedAt": "now"}}}
        ]
    },
}


def line(text: str) -> str:
    return f"2026-01-01T00:00:00Z stdout F {text}\n"


async def review(_resource: Any, _namespace: str, body: Any) -> Any:
    """An API server for which a token is its user's name, and `admin` alone has rights."""
    spec = body["spec"]
    return {
        "status": {
            "authenticated": True,
            "user": {"username": spec.get("token")},
            "allowed": spec.get("user") == "admin",
        }
    }


@contextlib.asynccontextmanager
async def kubelet(directory: Path) -> AsyncIterator[tuple[aiohttp.ClientSession, str]]:
    """Its ports, with one pod that runs: a session of `admin` with the guarded one, and the address of the one for
    everybody.
    """
    (directory / "0.log").write_text(line("first"))
    issued = Authority(directory, "ca").issue("server")
    ports = {"address": "127.0.0.1", "port": free_port(), "read_only_port": free_port(), "healthz_port": 0}
    guards = {"anonymous": False, "webhook_authentication": True, "authorization_mode": "Webhook"}
    given: Any = {
        **ports,
        **guards,
        "tls_cert_file": str(issued.cert),
        "tls_key_file": str(issued.key),
        "cert_dir": str(directory),
    }
    config = Config(hostname="n", node_name="n", **given)
    parts: Any = SimpleNamespace(
        create=review,
        container_status=lambda _: asyncio.sleep(0, SimpleNamespace(log_path=str(directory / "0.log"), state=1)),
        shown=lambda pod: pod,
        find=lambda *_: POD,
        pods=lambda: [POD],
        addresses=(),
        machine=None,
    )
    async with contextlib.AsyncExitStack() as stack, asyncio.timeout(NEVER_S):
        await server.start(stack, config, parts, parts, parts, parts, parts, Registry(), parts)
        connector, admin = aiohttp.TCPConnector(ssl=False), {"Authorization": "Bearer admin"}
        async with aiohttp.ClientSession(
            f"https://127.0.0.1:{config.port}", connector=connector, headers=admin
        ) as session:
            yield session, f"http://127.0.0.1:{config.read_only_port}"


async def code(session: aiohttp.ClientSession, path: str, **options: Any) -> int:
    async with session.request("GET" if "Logs" in path or path == "/pods" else "POST", path, **options) as answer:
        return answer.status


async def test_strangers_get_no_stream_and_nobody_a_checkpoint(tmp_path: Path) -> None:
    async with kubelet(tmp_path) as (session, open_to_all), aiohttp.ClientSession(open_to_all) as anybody:
        for path in (*STREAMS, CHECKPOINT):
            assert await code(session, path, headers={"Authorization": ""}) == 401
            assert await code(session, path, headers={"Authorization": "Bearer stranger"}) == 403
            assert await code(anybody, path) == 404
        assert await code(session, CHECKPOINT) == 404


async def test_streams_are_so_many_and_one_that_ends_makes_room(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "STREAMS_MAX", 2)
    async with kubelet(tmp_path) as (session, _), session.get(LOGS) as first, session.get(LOGS) as second:
        assert [await one.content.readline() for one in (first, second)] == [b"first\n"] * 2
        assert [await code(session, path) for path in STREAMS] == [429] * len(STREAMS)
        assert await code(session, LOGS, headers={"Authorization": "Bearer stranger"}) == 403
        assert await code(session, "/pods") == 200
        first.close()
        while (answered := await code(session, LOGS)) == 429:  # until the kubelet has heard of it
            pass
        assert answered == 200


def descriptors(part: str) -> int:
    """How many of this process lead to something with that in its name."""
    with os.scandir("/proc/self/fd") as entries:
        return sum(part in os.readlink(entry.path) for entry in entries)


async def test_followers_leave_inotify_instances_to_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A user has 128 on all his machines, and a kubelet that gets none does not start."""
    monkeypatch.setattr(server, "NOTIFIED_STREAMS_MAX", 2)
    monkeypatch.setattr(log_reader, "CHECK_S", 0.01)
    before = descriptors("anon_inode:inotify")
    async with kubelet(tmp_path) as (session, _), contextlib.AsyncExitStack() as stack:
        followers = [await stack.enter_async_context(session.get(LOGS)) for _ in range(5)]
        assert descriptors("anon_inode:inotify") - before == 2
        with (tmp_path / "0.log").open("a") as log:
            log.write(line("second"))
        for follower in followers:
            assert await follower.content.readexactly(13) == b"first\nsecond\n"


async def test_a_follower_keeps_no_rotated_log_on_the_disk(tmp_path: Path) -> None:
    log = tmp_path / "0.log"
    log.write_text(line("0"))
    async with contextlib.aclosing(
        log_reader.read(str(log), log_reader.Options(follow=True), lambda: asyncio.sleep(0, True))
    ) as pieces:
        for number in range(3):
            assert await anext(pieces) == b"%d\n" % number
            assert descriptors(str(log)) == 1
            log.unlink()
            log.write_text(line(str(number + 1)))


@pytest.mark.parametrize(("content", "query"), [("", ""), (line("old"), "&tailLines=0")])
async def test_a_follower_gets_its_response_before_the_first_line(tmp_path: Path, content: str, query: str) -> None:
    async with kubelet(tmp_path) as (session, _):
        (tmp_path / "0.log").write_text(content)
        async with session.get(LOGS + query) as follower:
            with (tmp_path / "0.log").open("a") as log:
                log.write(line("new"))
            assert await follower.content.readline() == b"new\n"
