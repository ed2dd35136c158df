"""What a controller and its client tell of themselves, in client-go's names."""

import asyncio

from kubette.client.controller import Controller, NotYetError
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.monitoring.queue_metrics import QueueMetrics


class Hand:
    """A clock that is set by hand."""

    def __init__(self) -> None:
        self.at = 100.0

    def monotonic(self) -> float:
        return self.at

    def wall(self) -> float:
        return self.at


async def test_a_queue_tells_how_long_keys_waited_and_were_worked_on() -> None:
    clock, registry, started, go_on = Hand(), Registry(), asyncio.Event(), asyncio.Event()

    async def reconcile(key: str) -> None:
        started.set()
        await go_on.wait()
        if key == "bad":
            raise NotYetError

    controller = Controller("web", reconcile, workers=1, clock=clock, metrics=QueueMetrics(registry, clock.monotonic))
    for key in ("good", "good", "bad"):
        controller.enqueue_key(key)
    clock.at += 5
    running = asyncio.ensure_future(controller.run())
    await started.wait()
    clock.at += 2
    text = registry.render()
    assert 'workqueue_adds_total{name="web"} 2' in text
    assert 'workqueue_depth{name="web"} 1' in text
    assert 'workqueue_unfinished_work_seconds{name="web"} 2' in text
    assert 'workqueue_queue_duration_seconds_sum{name="web"} 5' in text
    go_on.set()
    for _ in range(10):  # turns of the loop
        await asyncio.sleep(0)
    text = registry.render()
    assert 'workqueue_retries_total{name="web"} 1' in text
    assert 'workqueue_work_duration_seconds_sum{name="web"} 2' in text
    running.cancel()
