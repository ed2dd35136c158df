"""The programs that watch files go on working when the host has no inotify instance or watch left."""

import asyncio
import contextlib
import errno
import os
from pathlib import Path
from typing import Any

import pytest

from kubette.init.commands import journalctl
from kubette.kernel import syscalls
from kubette.kubelet.serving import log_reader
from kubette.kubelet.sources import pod_sources
from kubette.stdx import inotify
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

POD = "{apiVersion: v1, kind: Pod, metadata: {name: NAME}, spec: {containers: [{name: c, image: nginx}]}}"
LIMITS = {
    "fs.inotify.max_user_instances": ("inotify_init", errno.EMFILE),
    "fs.inotify.max_user_watches": ("inotify_add_watch", errno.ENOSPC),
}


@pytest.fixture(params=LIMITS)
def sysctl(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """The name of the limit that is used up."""
    call, number = LIMITS[request.param]

    def refuse(*_: object) -> int:
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(syscalls, call, refuse)
    return str(request.param)


def test_the_refusal_names_the_sysctl(sysctl: str) -> None:
    assert sysctl in str(inotify.refusal())


async def test_static_pods_are_still_followed(sysctl: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod_sources, "POLL_S", 0.001)
    added: asyncio.Queue[Any] = asyncio.Queue()
    removed: list[Any] = []
    source = pod_sources.FileSource(str(tmp_path), "node01", SYSTEM_CLOCK, 600, added.put_nowait, removed.append)
    async with Scope() as scope, asyncio.timeout(30):
        scope.start(source.run())
        for name in ("a", "b"):
            (tmp_path / f"{name}.yaml").write_text(POD.replace("NAME", name))
            assert (await added.get())["metadata"]["name"] == f"{name}-node01"
            (tmp_path / f"{name}.yaml").write_text("{half written")
    assert removed == []


async def test_a_log_is_still_followed(sysctl: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_reader, "CHECK_S", 0.001)
    log = tmp_path / "0.log"
    log.touch()
    following = log_reader.read(str(log), log_reader.Options(follow=True), lambda: asyncio.sleep(0, True))
    async with contextlib.aclosing(following) as pieces:
        assert await anext(pieces) == b""
        log.write_text("2026-01-01T00:00:00.000000000Z stdout F hello\n")
        assert await anext(pieces) == b"hello\n"


def test_journalctl_says_that_it_polls(sysctl: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    journalctl.Follower(str(tmp_path))
    assert sysctl in capsys.readouterr().err
