"""Notices a provisioned volume that holds more than its size. It is a directory, so nothing refuses the writes."""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from kubette.api.caveats import Reason
from kubette.apimachinery import meta, quantity
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.kubelet.pods.recorder import EventRecorder
from kubette.kubelet.volumes import usage
from kubette.kubelet.volumes.persistent import Claimed
from kubette.stdx import derived

PERIOD_S = 2.0
REST_FACTOR = 100  # Volumes with many files are measured so rarely that it takes one percent of a processor.
WAIT_S_MAX = 2.0  # The end of a pod waits no longer than this for a measurement.

Use = tuple[Claimed, Path]


class ClaimSizes:
    """Measures the volumes in use regularly, and those of a pod once more when it ends."""

    def __init__(self, client: Client, recorder: EventRecorder, in_use: Callable[[str | None], Iterable[Use]]) -> None:
        self._client = client
        self._recorder = recorder
        self._in_use = in_use
        self._reported = derived.Set[str]()  # the names of volumes

    async def run(self) -> None:
        while True:
            self._reported.intersection_update(held.name for held, _ in self._in_use(None))
            cpu_s = await self._check(self._in_use(None))
            await asyncio.sleep(max(PERIOD_S, REST_FACTOR * cpu_s))

    async def check_pod(self, uid: str) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S_MAX):
                await self._check(self._in_use(uid))

    async def _check(self, uses: Iterable[Use]) -> float:
        """Measure each volume once, and return the CPU time that this took."""
        due = {held.name: (held, path) for held, path in uses if held.is_provisioned_directory}
        total_s = 0.0
        for name in due.keys() - self._reported:
            held, path = due[name]
            with contextlib.suppress(OSError, *FAILURES):  # The next round tries again.
                used, cpu_s = await asyncio.to_thread(_measure, path)
                total_s += cpu_s
                if used > quantity.parse(held.volume["spec"]["capacity"]["storage"]).value:
                    await self._report(held, used)
        return total_s

    async def _report(self, held: Claimed, used: int) -> None:
        # The volume may have been expanded since the pod's last sync.
        volume = await self._client.get(resources.PERSISTENTVOLUMES, "", meta.name(held.volume))
        size = volume["spec"]["capacity"]["storage"]
        if used > quantity.parse(size).value:
            self._reported.add(held.name)
            message = f"The volume holds more than its size of {size}. A real disk would have run out of space."
            self._recorder.claim_caveat(held.claim, Reason.CLAIM_SIZE, message)


def _measure(path: Path) -> tuple[int, float]:
    began = time.thread_time()
    used = usage.of_folder(path).used
    return used, time.thread_time() - began
