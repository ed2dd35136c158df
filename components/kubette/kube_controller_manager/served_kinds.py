"""Discovers the server's kinds once for all controllers, and again when a CRD or an APIService changes.

Upstream's controllers each ask every 30 s, and do not know a new kind until then.
"""

import asyncio
import contextlib
from collections.abc import Callable

from kubette.apimachinery import k8s
from kubette.client import resources
from kubette.client.discovery import Discovery, discover
from kubette.client.informer import Informer
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

PERIOD_S = 30.0  # An aggregated server may change its kinds without any event.
SETTLE_S = 0.1  # CRDs are often installed by the dozen.
SECOND_LOOK_S = 1.0  # An API server may not serve a change yet when its event arrives.


class ServedKinds:
    def __init__(self, client: Client) -> None:
        self._client = client
        self.current = Discovery()
        self._handlers: list[Callable[[], None]] = []
        self._known = asyncio.Event()
        self._outdated = asyncio.Event()

    def on_change(self, handler: Callable[[], None]) -> None:
        self._handlers.append(handler)

    async def wait_known(self) -> None:
        await self._known.wait()

    async def run(self) -> None:
        async with Scope() as scope:
            for resource in (resources.CUSTOMRESOURCEDEFINITIONS, resources.APISERVICES):
                source = Informer(self._client, resource.carrying(k8s.KubeObject), metadata_only=True)
                source.on_change(lambda _: self._outdated.set())
                scope.start(source.run(), f"kinds of {resource.resource}")
            while True:
                was_told = self._outdated.is_set()
                self._outdated.clear()
                has_answered = await self._maybe_refresh()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(PERIOD_S if has_answered and not was_told else SECOND_LOOK_S):
                        await self._outdated.wait()
                await asyncio.sleep(SETTLE_S)

    async def _maybe_refresh(self) -> bool:
        try:
            found = await discover(self._client)
        except FAILURES as error:
            log.v(2, "Discovery failed", err=error)
            return False
        # A group whose discovery fails may still have its kinds.
        found.resources += [one for one in self.current.resources if one.resource.api_version in found.failed]
        if found != self.current:
            self.current = found
            for handler in self._handlers:
                handler()
        self._known.set()
        return True
