"""Logs who is stale after a restore of etcd. Upstream's server says nothing, so the cause is hard to find there.

A line is repeated for as long as it holds, because `kubette doctor` reads only the end of the log.
"""

import asyncio
import collections
import contextlib
from collections.abc import Iterator

from kubette.component_base import logs
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.storage.feed import Feed

log = logs.logger(__name__)

PERIOD_S = 5.0
_CLIENTS_SHOWN_MAX = 20


class Staleness:
    """Knows the open watches that began at a revision which the caches had not reached."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._watches = collections.Counter[tuple[str, int]]()

    @contextlib.contextmanager
    def waiting(self, client: str, revision: int) -> Iterator[None]:
        self._watches[client, revision] += 1
        try:
            yield
        finally:
            self._watches -= collections.Counter([(client, revision)])

    async def run(self) -> None:
        """Report until cancelled."""
        was_stale = False
        while True:
            await asyncio.sleep(PERIOD_S)
            with contextlib.suppress(EtcdError):
                is_stale = await self._maybe_report()
                if was_stale and not is_stale:
                    log.info("Found nothing stale any more")
                was_stale = is_stale

    async def _maybe_report(self) -> bool:
        # These are taken before etcd is asked, so only another history can have a revision beyond its response.
        seen = self._feed.revision
        ahead = [(client, revision) for client, revision in self._watches if revision > seen]
        if not ahead and not self._feed.has_diverged:
            return False
        current = await self._feed.probe()
        if self._feed.has_diverged:
            log.warning("Kept stale caches after a restore of etcd", etcdRevision=current, seenRevision=seen)
            return True
        stale = {client: revision for client, revision in ahead if revision > current}
        if stale:
            log.warning(
                "Kept stale watches after a restore of etcd",
                etcdRevision=current,
                seenRevision=max(stale.values()),
                clients=", ".join(sorted(stale)[:_CLIENTS_SHOWN_MAX]),
            )
        return bool(stale)
