"""The deletion of namespaces, through the real controller and the API server."""

import asyncio
import time
from pathlib import Path

import pytest

from harness.kube_api.controllers_in_process import PATIENCE_S, running
from harness.processes.eventually import eventually
from kubette.apimachinery import meta, status
from kubette.client.resources import CONFIGMAPS, NAMESPACES
from kubette.kube_controller_manager.namespace import controller

pytestmark = pytest.mark.slow


async def test_the_contents_outlast_each_deletion_of_their_namespace_by_the_grace_period(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(controller, "GRACE_PERIOD_S", 0.4)
    async with running(tmp_path, "namespace") as cluster:
        for _ in range(2):  # The second namespace has the first one's name.
            await cluster.create(NAMESPACES, {"metadata": {"name": "shop"}})
            await cluster.client.create(CONFIGMAPS, "shop", {"metadata": {"name": "settings"}})
            await cluster.until(lambda: cluster.get(CONFIGMAPS, "settings") and cluster.get(NAMESPACES, "shop"))
            began = time.monotonic()
            await cluster.delete(NAMESPACES, "shop")
            await cluster.patch(NAMESPACES, "shop", {"metadata": {"labels": {"a": "change"}}})
            await cluster.until(lambda: not cluster.get(CONFIGMAPS, "settings"))
            assert time.monotonic() - began >= controller.GRACE_PERIOD_S
            await cluster.until(lambda: not cluster.get(NAMESPACES, "shop"))


async def test_the_sync_period_limits_the_pause_before_a_namespace_is_checked_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(controller, "GRACE_PERIOD_S", 0.01)
    monkeypatch.setattr(controller, "RECHECK_S", 3600.0)
    monkeypatch.setattr(controller, "RECHECK_S_MAX", 3600.0)
    async with running(tmp_path, "namespace", flags=["--namespace-sync-period=50ms"]) as cluster:
        await cluster.create(NAMESPACES, {"metadata": {"name": "shop"}})
        held = {"metadata": {"name": "held", "finalizers": ["shop.example/hold"]}}
        await cluster.client.create(CONFIGMAPS, "shop", held)
        await cluster.delete(NAMESPACES, "shop")
        # The controller's own write to the status prompts one more attempt. Only the period prompts later ones.
        attempt = "DELETE /api/v1/namespaces/shop/configmaps"
        await asyncio.to_thread(eventually, lambda: cluster.writes.count(attempt) >= 4, timeout_s=PATIENCE_S)
        await cluster.client.patch(CONFIGMAPS, "shop", "held", {"metadata": {"finalizers": None}})
        await cluster.until(lambda: not cluster.get(NAMESPACES, "shop"))


async def test_a_patch_for_a_replaced_namespace_is_a_conflict_for_a_controller(tmp_path: Path) -> None:
    async with running(tmp_path, "namespace") as cluster:
        made = await cluster.create(NAMESPACES, {"metadata": {"name": "shop"}})
        for subresource in ("", "status"):
            with pytest.raises(status.ApiError) as caught:
                await cluster.patch(NAMESPACES, "shop", {"metadata": {"uid": "earlier"}}, subresource)
            assert status.is_conflict(caught.value)
            await cluster.patch(NAMESPACES, "shop", {"metadata": {"uid": meta.uid(made)}}, subresource)
