"""Pure: leases, and the keys that are attached to them.

Only the leader's lessor is *primary*: it alone lets leases expire, by proposing their revocation. A new leader extends
all of them (it does not know when they were last renewed). Times are the driver's monotonic seconds: wall-clock jumps
have no effect.
"""

import heapq
from dataclasses import dataclass, field

NO_LEASE = 0
MAX_TTL_S = 9_000_000_000
FOREVER = float("inf")


class LeaseNotFoundError(Exception):
    """No such lease."""


class LeaseExistsError(Exception):
    """The id is taken."""


class LeaseTtlTooLargeError(Exception):
    """The TTL exceeds MAX_TTL_S."""


@dataclass(slots=True)
class Lease:
    """One lease. `ttl` is in seconds, as it was granted. `expiry` is FOREVER unless the lessor is primary."""

    id: int
    ttl: int
    expiry: float = FOREVER
    keys: dict[bytes, None] = field(default_factory=dict)
    heard_at: float = 0.0  # when its TTL last started
    is_kept_alive: bool = False


class Lessor:
    """Holds all leases. `min_ttl` makes a lease outlast an election."""

    def __init__(self, min_ttl: int) -> None:
        self.min_ttl = min_ttl
        self.primary = False
        self.leases: dict[int, Lease] = {}
        self._lease_of: dict[bytes, int] = {}
        self._expiries: list[tuple[float, int]] = []  # a heap; may hold old times of leases renewed since

    def take_over(self, loaded: "Lessor") -> None:
        """Replace all leases by those of a snapshot. Only a follower installs one, so no lease has an expiry."""
        self.leases = loaded.leases
        self._lease_of = loaded._lease_of  # noqa: SLF001
        self._expiries = []

    def grant(self, lease_id: int, ttl: int, now: float) -> Lease:
        if lease_id == NO_LEASE:
            raise LeaseNotFoundError
        if ttl > MAX_TTL_S:
            raise LeaseTtlTooLargeError
        if lease_id in self.leases:
            raise LeaseExistsError
        lease = Lease(lease_id, max(ttl, self.min_ttl))
        self.leases[lease_id] = lease
        if self.primary:
            self._begin(lease, now)
        return lease

    def revoke(self, lease_id: int) -> list[bytes]:
        """Forget a lease; returns its keys, sorted, which the caller deletes in one revision."""
        lease = self.leases.pop(lease_id, None)
        if lease is None:
            raise LeaseNotFoundError
        for key in lease.keys:
            del self._lease_of[key]
        return sorted(lease.keys)

    def renew(self, lease_id: int, now: float) -> int:
        """Restart a lease's TTL, and return the TTL. Only the primary may do this.

        An expired lease counts as gone, even if it has not been revoked yet.
        """
        assert self.primary, "only the primary lessor renews"
        lease = self.leases.get(lease_id)
        if lease is None or lease.expiry <= now:
            raise LeaseNotFoundError
        lease.is_kept_alive = True
        self._begin(lease, now)
        return lease.ttl

    def attach(self, key: bytes, lease_id: int) -> None:
        """Detach a key from its previous lease, and attach it to the given one, if any."""
        before = self._lease_of.pop(key, NO_LEASE)
        if before:
            self.leases[before].keys.pop(key, None)
        if lease_id:
            self.leases[lease_id].keys[key] = None
            self._lease_of[key] = lease_id

    def lease_of(self, key: bytes) -> int:
        return self._lease_of.get(key, NO_LEASE)

    def remaining(self, lease: Lease, now: float) -> int:
        """Whole seconds left, at least 0."""
        if lease.expiry == FOREVER:
            return lease.ttl
        return max(0, int(lease.expiry - now + 0.999))

    def promote(self, now: float, extend_s: float) -> None:
        """Become the primary. Every lease gets its full TTL from now, plus the time that an election may have taken."""
        self.primary = True
        self._expiries = []
        for lease in self.leases.values():
            self._begin(lease, now, extend_s)

    def skip(self, seconds: float, silence_s_min: float) -> None:
        """Shorten every lease by `seconds` of skipped time, but leave its holder enough time to renew it. A lease keeps
        `silence_s_min` from its last renewal, or half its TTL if it is kept alive, since clients renew after a third.
        """
        if not self.primary:
            return
        for lease in self.leases.values():
            spared_until = lease.heard_at + max(silence_s_min, lease.ttl / 2 if lease.is_kept_alive else 0.0)
            if lease.expiry > spared_until:
                self._set_expiry(lease, max(lease.expiry - seconds, spared_until))

    def demote(self) -> None:
        self.primary = False
        self._expiries = []
        for lease in self.leases.values():
            lease.expiry = FOREVER

    def expired(self, now: float, limit: int) -> list[int]:
        """Return up to `limit` expired leases.

        They are returned again after a while, in case their revocation gets lost.
        """
        found: list[int] = []
        while self.primary and self._expiries and self._expiries[0][0] <= now and len(found) < limit:
            at, lease_id = heapq.heappop(self._expiries)
            lease = self.leases.get(lease_id)
            if lease is None or (lease.expiry > at and lease.expiry > now) or lease_id in found:
                continue
            found.append(lease_id)
            heapq.heappush(self._expiries, (now + 3.0, lease_id))
        return found

    def next_expiry(self) -> float:
        """When to call `expired` next."""
        return self._expiries[0][0] if self._expiries else FOREVER

    def _begin(self, lease: Lease, now: float, extend_s: float = 0.0) -> None:
        lease.heard_at = now
        self._set_expiry(lease, now + lease.ttl + extend_s)

    def _set_expiry(self, lease: Lease, expiry: float) -> None:
        lease.expiry = expiry
        heapq.heappush(self._expiries, (expiry, lease.id))
        # Renewals leave old times behind: rebuild before they outnumber the leases.
        if len(self._expiries) > 64 + 4 * len(self.leases):
            self._expiries = [(each.expiry, each.id) for each in self.leases.values()]
            heapq.heapify(self._expiries)
