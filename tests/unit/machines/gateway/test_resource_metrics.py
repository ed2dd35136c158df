"""When kubelets are read, and what is made of two readings."""

import asyncio
from typing import Any

import pytest

from kubette.apimachinery import timestamps
from kubette.machines.gateway.resource_metrics.scraper import TIMEOUT_S, Scraper

pytestmark = pytest.mark.looptime


class Kubelets:
    """Client and clock in one. Everything uses a quarter of a core; the node `dead` never answers."""

    def __init__(self) -> None:
        self.readings, self.started = 0, self.monotonic()

    def monotonic(self) -> float:
        return asyncio.get_running_loop().time()

    async def request(self, method: str, path: str, params: Any) -> dict[str, Any]:
        if "/dead/" in path:
            await asyncio.Event().wait()
        self.readings += 1
        pod = {
            "podRef": {"namespace": "a", "name": "web", "uid": "1"},
            "containers": [{"name": "c", **self._since(self.started)}],
        }
        return {"node": self._since(0), "pods": [pod]}

    def _since(self, start: float) -> dict[str, Any]:
        cpu = {
            "time": timestamps.format_time(self.monotonic()),
            "usageCoreNanoSeconds": round((self.monotonic() - start) * 0.25e9),
        }
        return {"cpu": cpu, "memory": {"workingSetBytes": 3 << 20}}


async def test_those_who_ask_together_share_two_readings_and_a_dead_node_is_left_out() -> None:
    kubelets = Kubelets()
    scraper = Scraper(kubelets, kubelets)
    first, second = await asyncio.gather(scraper.usage(["node01", "dead"]), scraper.usage(["node01"]))
    assert (first, kubelets.readings) == (second, 2)
    assert kubelets.monotonic() - kubelets.started < TIMEOUT_S
    assert first["node01"].pods["a", "web"]["containers"] == [{"name": "c", "usage": {"cpu": "250m", "memory": "3Mi"}}]


async def test_the_window_is_the_time_since_the_last_question_unless_that_is_long_ago() -> None:
    kubelets = Kubelets()
    scraper = Scraper(kubelets, kubelets)
    for pause_s, window in ((0, "1s"), (15, "15s"), (600, "1s")):
        await asyncio.sleep(pause_s)
        assert (await scraper.usage(["node01"]))["node01"].node["window"] == window
    await asyncio.sleep(15)
    kubelets.started = kubelets.monotonic()  # its counter begins anew
    assert (await scraper.usage(["node01"]))["node01"].pods == {}
