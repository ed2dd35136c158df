"""However many write, a slow watch of etcd is not left behind."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process, memory_etcd
from kubette.kube_apiserver.storage.feed import LAG_REVISIONS_MAX


@pytest.mark.slow
async def test_no_write_is_answered_far_ahead_of_the_watch_cache(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def one_in_a_turn(watcher: Any) -> Any:
        await asyncio.sleep(0)
        return await watcher.responses.get()

    monkeypatch.setattr(memory_etcd._Watcher, "__anext__", one_in_a_turn)
    async with api_in_process.serving(tmp_path) as api:

        async def lag(number: int) -> int:
            made = await api("POST", "/api/v1/namespaces/default/configmaps", {"metadata": {"name": f"c{number}"}})
            return int(made.body["metadata"]["resourceVersion"]) - api.app.feed.revision

        assert 1 < max(await asyncio.gather(*map(lag, range(4 * LAG_REVISIONS_MAX)))) <= LAG_REVISIONS_MAX
