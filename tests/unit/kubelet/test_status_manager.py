"""What others write over a pod's status does not stay."""

import asyncio
import types

import pytest

from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.status.status_manager import StatusManager
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

from .builders import pod


def ready(value):
    return {"conditions": [{"type": "Ready", "status": value}]}


@pytest.mark.looptime
async def test_a_pod_that_is_marked_unready_again_and_again_is_put_right_each_time():
    written, pods, shown = asyncio.Queue(), PodManager(), {**pod(), "status": ready("False")}
    client = types.SimpleNamespace(patch=lambda resource, namespace, name, body, *_: written.put(body["status"]))
    statuses = StatusManager(
        client, pods, types.SimpleNamespace(monotonic=asyncio.get_running_loop().time), lambda uid: False
    )
    pods.put(shown)
    statuses.set(shown, ready("True"))
    async with asyncio.timeout(100), Scope() as scope:
        scope.start(statuses.run())
        for _ in range(4):
            assert await written.get() == ready("True")
            statuses.observed(shown, shown["metadata"]["uid"])  # the node controller was at it


async def test_a_finished_pod_that_is_deleted_during_a_write_is_removed():
    pods, shown = PodManager(), {**pod(), "status": ready("True")}
    removed = asyncio.Event()

    async def patch(*_):
        deleted = {
            **shown,
            "metadata": {**shown["metadata"], "deletionTimestamp": "2026-01-01T00:00:00Z"},
            "status": ready("False"),
        }
        pods.put(deleted)
        statuses.observed(deleted, "1234")

    async def delete(*_, **__):
        removed.set()

    statuses = StatusManager(types.SimpleNamespace(patch=patch, delete=delete), pods, SYSTEM_CLOCK, lambda uid: True)
    pods.put(shown)
    statuses.set(shown, ready("False"))
    async with asyncio.timeout(5), Scope() as scope:
        scope.start(statuses.run())
        await removed.wait()
