"""When a file of authentication or authorization is applied again."""

import asyncio
import re
from types import SimpleNamespace

import pytest

from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.auth import config_reload
from kubette.stdx.tasks import Scope


@pytest.mark.looptime
async def test_an_edit_is_tried_once_unless_its_failure_may_pass(tmp_path, monkeypatch):
    now = asyncio.get_running_loop().time
    monkeypatch.setattr(config_reload, "SYSTEM_CLOCK", SimpleNamespace(monotonic=now, wall=now))
    registry = Registry()
    file = tmp_path / "config"
    file.write_text("first")

    async def apply(source):
        if source.content != b"good":
            raise config_reload.TryAgain("later") if source.content == b"early" else ValueError("never")

    async def counts_after(seconds):
        await asyncio.sleep(seconds)
        return dict(re.findall(r'reloads_total{.*?status="(\w+)"} (\d+)', str(registry.render())))

    async with Scope() as scope:
        scope.start(
            config_reload.Reloader("authorization", config_reload.read(str(file)), apply, registry).run(), "reload"
        )
        assert await counts_after(5) == {}
        file.write_text("early")
        assert await counts_after(70) == {"failure": "2"}
        file.write_text("bad")
        assert await counts_after(70) == {"failure": "3"}
        file.unlink()
        assert await counts_after(5) == {"failure": "4"}
        file.write_text("good")
        assert await counts_after(5) == {"failure": "4", "success": "1"}
