"""The kubelet's client of the runtime."""

import asyncio
import gc
import warnings

from kubette.cri import api_pb2
from kubette.kubelet.cri.cri_client import CriClient


class OnePod(CriClient):
    async def list_sandboxes(self, uid=""):
        return [api_pb2.PodSandbox(id="s")]

    async def list_containers(self, uid=""):
        return [api_pb2.Container(id="c")]

    async def sandbox_status(self, sandbox_id):
        return api_pb2.PodSandboxStatus(id=sandbox_id)

    async def container_status(self, container_id):
        return api_pb2.ContainerStatus(id=container_id)


async def cancel_after(turns):
    reading = asyncio.create_task(OnePod("", timeout_s=60.0).pod("uid"))
    for _ in range(turns):
        await asyncio.sleep(0)
    reading.cancel()
    await asyncio.wait([reading])


async def test_reading_a_pod_can_be_cancelled_at_any_turn_without_a_warning():
    with warnings.catch_warnings(record=True) as logged:
        warnings.simplefilter("always")
        for turns in range(12):
            await asyncio.gather(cancel_after(turns), cancel_after(turns))
        gc.collect()
    assert [str(one.message) for one in logged if "OnePod" in str(one.message)] == []
