"""Leader election on a Lease: of several replicas one acts (client-go's leaderelection with the Lease lock).

It is an optimisation, not mutual exclusion: a paused leader may still act for a moment, so every write of the leader's
work must be safe beside another leader's. Other replicas' timestamps are never compared with our clock: a lease is
stale when *we* have not seen it change for its duration.
"""

import asyncio
import contextlib
import random
import uuid
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field

from kubette.api import changes
from kubette.apimachinery import k8s, status, timestamps
from kubette.client import events, reflector, resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs, version
from kubette.component_base.cli.flags import format_duration
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK, Clock
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

RETRY_JITTER = 1.2  # upstream's JitterFactor: a candidate waits for up to so many more retry periods
# After a boot, `kubette up` frees the lease of the leader that went down with its machine. To notice that at once, a
# new candidate looks more often, until it has seen the holder renew.
_EAGER_PERIOD_S = 0.2
_EAGER_FOR_S = 10.0
_CANNOT_READ = "Error retrieving lease lock"


class LeadershipLost(Exception):
    """The lease could not be renewed in time. The process must exit, and its supervisor restarts it as a candidate."""


def new_identity(hostname: str) -> str:
    """Return a new identity in upstream's form, `host_uuid`."""
    return f"{hostname}_{uuid.uuid4()}"


@dataclass(frozen=True, slots=True)
class Config:
    """The lease, this candidate's identity and the durations, which have upstream's defaults."""

    name: str
    identity: str
    namespace: str = "kube-system"
    lease_duration_s: float = 15.0
    renew_deadline_s: float = 10.0
    retry_period_s: float = 2.0
    release_on_cancel: bool = True

    def validate(self) -> None:
        """Raise ValueError in upstream's words if the durations do not fit together."""
        if self.lease_duration_s <= self.renew_deadline_s:
            raise ValueError("leaseDuration must be greater than renewDeadline")
        if self.renew_deadline_s <= RETRY_JITTER * self.retry_period_s:
            raise ValueError("renewDeadline must be greater than retryPeriod*JitterFactor")
        if self.lease_duration_s <= 0:
            raise ValueError("leaseDuration must be greater than zero")
        if self.renew_deadline_s <= 0:
            raise ValueError("renewDeadline must be greater than zero")
        if self.retry_period_s <= 0:
            raise ValueError("retryPeriod must be greater than zero")


@dataclass(slots=True)
class Observation:
    """Pure part: the lease as last seen, and when we saw it change."""

    spec: k8s.LeaseSpec = field(default_factory=k8s.LeaseSpec)
    changed_at: float = float("-inf")

    def see(self, spec: k8s.LeaseSpec, now: float) -> None:
        if spec != self.spec:
            self.spec = spec.copy()
            self.changed_at = now

    @property
    def holder(self) -> str:
        return str(self.spec.get("holderIdentity") or "")

    @property
    def stale_at(self) -> float:
        return self.changed_at + float(self.spec.get("leaseDurationSeconds") or 0)

    def may_take(self, identity: str, now: float) -> bool:
        """Return whether `identity` holds it already, nobody does, or its holder was silent for the whole duration."""
        return self.holder in ("", identity) or self.stale_at <= now


def next_spec(old: k8s.LeaseSpec | None, config: Config, wall: float) -> k8s.LeaseSpec:
    """Return the lease's spec when `config.identity` takes or renews it."""
    now = timestamps.format_micro_time(wall)
    spec: k8s.LeaseSpec = {
        "holderIdentity": config.identity,
        "leaseDurationSeconds": int(config.lease_duration_s),
        "acquireTime": now,
        "renewTime": now,
        "leaseTransitions": 0,
    }
    if old is not None:
        transitions = int(old.get("leaseTransitions") or 0)
        if old.get("holderIdentity") == config.identity:
            spec["acquireTime"] = old.get("acquireTime") or now
            spec["leaseTransitions"] = transitions
        else:
            spec["leaseTransitions"] = transitions + 1
    return spec


class LeaderElector:
    """Acquires the lease, renews it while the leader's work runs, and may release it at the end."""

    def __init__(
        self,
        client: Client,
        config: Config,
        clock: Clock = SYSTEM_CLOCK,
        rng: random.Random | None = None,
        recorder: events.Recorder | None = None,
    ) -> None:
        config.validate()
        self._client = client
        self._config = config
        self._clock = clock
        self._recorder = recorder
        self._rng = rng or random.Random()
        self._timeout = format_duration(max(1.0, config.renew_deadline_s / 2))  # This leaves time for a second try.
        self._observed = Observation()
        self._lease: k8s.Lease | None = None
        self._errors = 0  # errors since the API server's last usable response
        self._first_seen_at: float | None = None
        self.is_leader = False
        self.on_new_leader: Callable[[str], None] | None = None

    @property
    def leader(self) -> str:
        """Return the identity of the holder as last seen."""
        return self._observed.holder

    def healthy(self, tolerance_s: float = 20.0) -> bool:
        """Return False for a leader that still runs although its lease ended more than `tolerance_s` ago."""
        if not self.is_leader:
            return True
        return self._clock.monotonic() <= self._observed.changed_at + self._config.lease_duration_s + tolerance_s

    async def run(self, lead: Callable[[], Awaitable[None]]) -> None:
        """Acquire, then run `lead` until cancelled; a lost lease raises LeadershipLost and cancels `lead`."""
        await self._acquire()
        try:
            async with Scope() as scope:
                scope.start(self._keep(), "leader election renewal")
                scope.start(_run(lead), "led work")
                await scope.wait()
        finally:
            self.is_leader = False
            if self._config.release_on_cancel:
                await self._release()

    async def _acquire(self) -> None:
        log.info("Attempting to acquire leader lease", lease=f"{self._config.namespace}/{self._config.name}")
        while True:
            if await self._try_acquire_or_renew():
                break
            if not await self._client.back_off(self._retry_delay_s()) and self._errors:
                self._errors -= 1
        self.is_leader = True
        if self._recorder is not None and self._lease is not None:
            subject = {**self._lease, "apiVersion": "coordination.k8s.io/v1", "kind": "Lease"}
            self._recorder.event(subject, events.NORMAL, "LeaderElection", f"{self._config.identity} became leader")
        log.info("Successfully acquired lease", lease=f"{self._config.namespace}/{self._config.name}")

    def _retry_delay_s(self) -> float:
        delay_s = self._config.retry_period_s * (1 + RETRY_JITTER * self._rng.random())
        if self._errors:
            # The retry period applies when another candidate holds the lease. Retry sooner if the API server does not
            # respond, for example because it is still starting.
            return min(delay_s, reflector.RETRY.delay(self._errors - 1, self._rng))
        changed_at = self._observed.changed_at
        # The eager looks end well before the lease does, so that an expiry is noticed no sooner than upstream.
        eager_s = min(_EAGER_FOR_S, self._config.renew_deadline_s)
        if changed_at == self._first_seen_at and self._clock.monotonic() < changed_at + eager_s:
            return min(delay_s, _EAGER_PERIOD_S)
        return delay_s

    async def _keep(self) -> None:
        """Renew every retry period; raise when it did not succeed for a whole renew deadline."""
        config = self._config
        while True:
            await asyncio.sleep(config.retry_period_s)
            try:
                async with asyncio.timeout(config.renew_deadline_s):
                    if await self._try_acquire_or_renew():
                        continue
                    # As in client-go, a failed fast path is followed at once by a try that reads the lease first.
                    async for _ in polling.Attempts(pause=config.retry_period_s):
                        if await self._try_acquire_or_renew():
                            break
            except TimeoutError:
                log.info(
                    "Failed to renew lease",
                    lease=f"{config.namespace}/{config.name}",
                    err="timed out waiting for the condition",
                )
                raise LeadershipLost("leaderelection lost") from None

    async def _try_acquire_or_renew(self) -> bool:
        try:
            has_it = await self._try_once()
        except FAILURES as error:
            self._lease = None  # it may have changed: read it before the next attempt
            self._errors = 0 if _is_lost_race(error) else self._errors + 1
            return False
        self._errors = 0
        return has_it

    async def _try_once(self) -> bool:
        config = self._config
        # The holder's own copy is the newest there is: renewing needs one request, not two (client-go's fast path).
        lease = self._lease if self.is_leader else None
        if lease is None:
            with self._logging(_CANNOT_READ):
                lease = await self._read()
            if lease is None:
                body: k8s.Lease = {
                    "metadata": {"name": config.name, "namespace": config.namespace},
                    "spec": next_spec(None, config, self._clock.wall()),
                }
                with self._logging("Error initially creating lease lock"):
                    self._saw(
                        await self._client.create(resources.LEASES, config.namespace, body, timeout=self._timeout)
                    )
                return True
            self._saw(lease)
        if not self._observed.may_take(config.identity, self._clock.monotonic()):
            return False
        old = lease.get("spec") or {}
        spec = old | next_spec(old, config, self._clock.wall())
        with self._logging("Failed to update lease"):
            self._saw(await self._client.update(resources.LEASES, {**lease, "spec": spec}, timeout=self._timeout))
        return True

    async def _read(self) -> k8s.Lease | None:
        try:
            return await self._client.get(
                resources.LEASES, self._config.namespace, self._config.name, timeout=self._timeout
            )
        except status.ApiError as error:
            if not status.is_not_found(error):
                raise
            return None

    @contextlib.contextmanager
    def _logging(self, message: str) -> Iterator[None]:
        """Log a failed request, which then ends the attempt. client-go has a message for each kind of request."""
        try:
            yield
        except FAILURES as error:
            lock = f"{self._config.namespace}/{self._config.name}"
            if message == _CANNOT_READ and not changes.STRUCTURED_ELECTION_LOG.is_in(version.minor()):
                log.unstructured("E", f"error retrieving resource lock {lock}: {error}")
            elif not _is_lost_race(error):
                log.error(message, err=error, lock=lock)
            raise

    def _saw(self, lease: k8s.Lease) -> None:
        before = self._observed.holder
        self._lease = lease
        self._observed.see(lease.get("spec") or {}, self._clock.monotonic())
        if self._first_seen_at is None:
            self._first_seen_at = self._observed.changed_at
        if self._observed.holder != before:
            log.info("New leader elected", identity=self._observed.holder)
            if self.on_new_leader is not None:
                self.on_new_leader(self._observed.holder)

    async def _release(self) -> None:
        """Give the lease up so that the next candidate need not wait for it to run out."""
        config = self._config
        try:
            async with asyncio.timeout(config.renew_deadline_s):
                # Read the lease first, as client-go does. A failed or interrupted renewal may have changed it.
                lease = await self._client.get(resources.LEASES, config.namespace, config.name)
                spec = lease.get("spec") or {}
                if spec.get("holderIdentity") != config.identity:
                    return
                now = timestamps.format_micro_time(self._clock.wall())
                given_up: k8s.LeaseSpec = {
                    "holderIdentity": "",
                    "leaseDurationSeconds": 1,
                    "renewTime": now,
                    "acquireTime": now,
                }
                await self._client.update(resources.LEASES, {**lease, "spec": {**spec, **given_up}})
        except (*FAILURES, TimeoutError) as error:
            log.error("Failed to release lease", err=error)


async def _run(lead: Callable[[], Awaitable[None]]) -> None:
    await lead()


def _is_lost_race(error: Exception) -> bool:
    return status.is_conflict(error) or status.is_already_exists(error)
