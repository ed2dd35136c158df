"""Images go until the disk has room, whatever their sizes claim."""

import os
from types import SimpleNamespace

import pytest

from kubette.cri import api_pb2
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.upkeep.garbage_collection import GarbageCollector
from kubette.stdx.clock import SYSTEM_CLOCK


class Runtime:
    """`held` says how many percent of the disk each image's removal frees."""

    def __init__(self, **held: int) -> None:
        self.held = held

    async def images(self) -> list[api_pb2.Image]:
        return [api_pb2.Image(id=name, size=1 << 40) for name in self.held]

    async def list_containers(self) -> list[api_pb2.Container]:
        return [api_pb2.Container(image_id="running")]

    async def remove_image(self, name: str) -> None:
        del self.held[name]


@pytest.mark.parametrize(
    ("running", "left"), [(74, ["running", "newest"]), (70, ["running", "shared", "big", "newest"])]
)
async def test_from_the_high_mark_down_to_the_low_one(
    monkeypatch: pytest.MonkeyPatch, running: int, left: list[str]
) -> None:
    runtime = Runtime(running=running, shared=0, big=10, newest=2)
    monkeypatch.setattr(
        os, "statvfs", lambda _: SimpleNamespace(f_blocks=100, f_bavail=100 - sum(runtime.held.values()))
    )
    await GarbageCollector(Config("node", "node", image_minimum_age_s=0), runtime, None, SYSTEM_CLOCK)._collect()
    assert list(runtime.held) == left
