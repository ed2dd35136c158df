"""The scheduler's check `sched-handler-sync`, which fails until it has been able to read the cluster.

Upstream's scheduler fills all its caches before the election. Ours does that only as the leader, so it lists the nodes
once instead.
"""

import random

from kubette.client import reflector, resources
from kubette.client.rest import FAILURES, PAGE_SIZE, Client


class Readiness:
    name = "sched-handler-sync"

    def __init__(self) -> None:
        self._has_listed = False

    async def check(self) -> str | None:
        return None if self._has_listed else "waiting for handlers to sync"

    async def run(self, client: Client) -> None:
        failures = 0
        while not self._has_listed:
            try:
                await client.list(resources.NODES, limit=PAGE_SIZE, resource_version="0", metadata_only=True)
                self._has_listed = True
            except FAILURES as error:
                if await client.back_off(reflector.RETRY.delay(failures, random.Random())):
                    failures += 1
                    reflector.report(resources.NODES, error, failures, is_listing=True)
