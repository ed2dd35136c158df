"""etcd leases for objects that expire (events): one lease is shared by all objects written within a minute, as upstream
does.

An object lives at least its TTL and at most a minute longer; etcd keeps a few dozen leases instead of one per event.
"""

import asyncio

from kubette.etcd_client import Client
from kubette.stdx.clock import Clock

REUSE_S = 60.0  # upstream's leaseReuseDurationSeconds
ATTACHED_MAX = 1000  # upstream's defaultMaxObjectCount


class Leases:
    """Grants etcd leases and reuses them."""

    def __init__(self, client: Client, clock: Clock) -> None:
        self._client = client
        self._clock = clock
        self._current: dict[int, tuple[int, float, int]] = {}  # TTL → lease, when it was granted, objects attached
        # A lock would admit one waiter per loop iteration, so on a busy server its queue would never drain.
        self._no_grant = asyncio.Event()
        self._no_grant.set()

    def forget(self) -> None:
        """Forget the leases, because a replaced etcd does not know them."""
        self._current.clear()

    async def lease_for(self, ttl_s: int) -> int:
        """Return a lease that outlives `ttl_s`. Raises EtcdError."""
        while not (lease := self._maybe_reuse(ttl_s)):
            if not self._no_grant.is_set():
                await self._no_grant.wait()
                continue
            self._no_grant.clear()
            try:
                now = self._clock.monotonic()
                lease = int((await self._client.lease_grant(int(ttl_s + min(REUSE_S, max(1.0, ttl_s * 0.05))))).ID)
                self._current[ttl_s] = (lease, now, 1)
                break
            finally:
                self._no_grant.set()
        return lease

    def _maybe_reuse(self, ttl_s: int) -> int:
        """Return a recent lease that has room for another object, or 0 if there is none."""
        lease, granted, attached = self._current.get(ttl_s, (0, 0.0, 0))
        if not lease or self._clock.monotonic() - granted > min(REUSE_S, ttl_s * 0.05) or attached >= ATTACHED_MAX:
            return 0
        self._current[ttl_s] = (lease, granted, attached + 1)
        return lease
