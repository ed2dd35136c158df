"""The pod lifecycle event generator on a runtime that has no events."""

import asyncio
from typing import Any

import pytest

from kubette.cri import api_pb2
from kubette.kubelet.cri import pleg
from kubette.kubelet.cri.cri_client import CriError
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


class OldRuntime:
    """Its pod has another sandbox at each look."""

    lists = streams = 0

    async def list_sandboxes(self) -> list[api_pb2.PodSandbox]:
        self.lists += 1
        return [api_pb2.PodSandbox(id=str(self.lists), metadata=api_pb2.PodSandboxMetadata(uid="web"))]

    async def list_containers(self) -> list[api_pb2.Container]:
        return []

    def events(self) -> None:
        self.streams += 1
        raise CriError("Unimplemented", "unknown method GetContainerEvents")


async def test_it_is_asked_for_them_once_and_listed_from_then_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pleg, "RELIST_S", 0)
    runtime: Any = OldRuntime()
    changes: asyncio.Queue[str] = asyncio.Queue()
    async with Scope() as scope:
        scope.start(pleg.Pleg(runtime, SYSTEM_CLOCK, changes.put_nowait).run())
        assert [await changes.get() for _ in range(5)] == ["web"] * 5
    assert runtime.streams == 1
