"""Health-checks the control planes for the API load balancer, as in kubeadm's HA guide.

A single control plane is not checked, because there is no other choice. With several, each one's `/readyz` is requested
every two seconds. Like a real balancer, this one is not told when a machine loses power.

A server that is not ready gets no new connections while another one is. What happens to its open connections depends on
the cause:

- A stopping server keeps them. It finishes its requests, and closes them itself.
- A silent server loses them, as with HAProxy's `on-marked-down shutdown-sessions`.
- Any other server keeps them for a minute, because its etcd may only be restarting. Then it loses them, or its clients'
  watches would stay stale.
"""

import asyncio
import contextlib
import enum
import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from kubette.component_base import logs
from kubette.component_base.crypto import tls
from kubette.component_base.http.health_line import HealthLine
from kubette.machines import spec
from kubette.machines.gateway.forwarding import Candidate
from kubette.stdx import ip_family
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

CHECK_INTERVAL_S = 2.0
CHECK_TIMEOUT_S = 2.0  # a server that is only busy keeps its connections
RECHECK_INTERVAL_S = 0.5  # after a first failure, so that a silent machine is left within some six seconds
FALL = 2  # checks without a response until a backend is down; one success brings it back
_DRAIN_S = 60.0  # the default of --request-timeout


class _Health(enum.Enum):
    READY = enum.auto()
    UNREADY = enum.auto()
    STOPPING = enum.auto()  # It says so, or it has closed its port.
    SILENT = enum.auto()


@dataclass(slots=True)
class Backend:
    machine: spec.Machine
    failures: int = FALL  # A backend is down until its first response.
    line: HealthLine = field(default_factory=HealthLine)
    _silences: int = field(default=0, init=False)  # checks in a row without a response
    _unready_since: float | None = field(default=None, init=False)

    @property
    def is_up(self) -> bool:
        return self.failures < FALL

    def _record(self, health: _Health, now: float) -> None:
        if health is _Health.SILENT:
            self._silences += 1
            self.failures = min(self.failures + 1, FALL)
            return
        self._silences = 0
        self.failures = 0 if health is _Health.READY else FALL
        if health is not _Health.UNREADY:
            self._unready_since = None
        elif self._unready_since is None:
            self._unready_since = now

    def is_given_up(self, now: float) -> bool:
        if self._silences >= FALL:
            return True
        return self._unready_since is not None and now >= self._unready_since + _DRAIN_S


class LoadBalancer:
    """The API servers of a cluster, best first."""

    def __init__(self, machines: Sequence[spec.Machine], on_down: Callable[[str], None]) -> None:
        self.backends = [Backend(m) for m in machines]
        self._on_down = on_down
        self._turn = 0

    def set_machines(self, machines: Sequence[spec.Machine]) -> None:
        """Follow a change of the control planes."""
        before = {(backend.machine.name, backend.machine.api_endpoint): backend for backend in self.backends}
        self.backends = [before.pop((each.name, each.api_endpoint), Backend(each)) for each in machines]
        for removed in before.values():
            removed.line.close()
            self._on_down(removed.machine.name)

    def candidates(self) -> list[Candidate]:
        """Return the machines in round-robin order, with the healthy ones first."""
        self._turn += 1
        rotated = self.backends[self._turn % len(self.backends) :] + self.backends[: self._turn % len(self.backends)]
        up = [b for b in rotated if b.is_up]
        down = [b for b in rotated if not b.is_up]
        return [(b.machine.name, b.machine.address, b.machine.found.api_port) for b in up + down]

    async def check_for_ever(self) -> None:
        context = tls.Context(ssl.PROTOCOL_TLS_CLIENT)
        # A health check tests only whether the server responds. The clients verify its identity.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        while True:
            if len(self.backends) < 2:
                await asyncio.sleep(CHECK_INTERVAL_S)  # A control plane may be added.
                continue
            # The interval runs beside the checks, so that a silent machine does not make those of the others rarer.
            await asyncio.gather(asyncio.sleep(CHECK_INTERVAL_S), *(self._check(b, context) for b in self.backends))

    async def _check(self, backend: Backend, context: ssl.SSLContext) -> None:
        self._note(backend, await _health(backend, context))
        while 0 < backend.failures < FALL:
            await asyncio.sleep(RECHECK_INTERVAL_S)
            self._note(backend, await _health(backend, context))

    def note(self, backend: Backend, is_well: bool) -> None:
        """Record that a server is ready, or that it has not responded."""
        self._note(backend, _Health.READY if is_well else _Health.SILENT)

    def note_refusal(self, machine: str) -> None:
        """Take a server out that has refused a client. It may listen again before the next check, and not be ready."""
        for backend in self.backends:
            if backend.machine.name == machine:
                self._note(backend, _Health.STOPPING)

    def _note(self, backend: Backend, health: _Health) -> None:
        now = SYSTEM_CLOCK.monotonic()
        was_up = backend.is_up
        backend._record(health, now)  # noqa: SLF001
        if was_up and not backend.is_up:
            log.warning("Control plane went down", machine=backend.machine.name)
        elif backend.is_up and not was_up:
            log.info("Control plane came up", machine=backend.machine.name)
        if not any(each.is_up for each in self.backends):
            return  # The clients have nowhere better to go.
        for each in self.backends:
            if each.is_given_up(now):
                self._on_down(each.machine.name)


async def _health(backend: Backend, context: ssl.SSLContext) -> _Health:
    asking = _ask(backend.machine, backend.line, context, "/readyz")
    if not backend.failures:
        return await asking
    # A server without its etcd takes as long over /readyz as we wait. Only a ping tells it from a silent one.
    with contextlib.closing(HealthLine()) as line:
        health, ping = await asyncio.gather(asking, _ask(backend.machine, line, context, "/livez/ping"))
    if health is _Health.SILENT and ping is not _Health.SILENT:
        return _Health.UNREADY
    return health


async def _ask(machine: spec.Machine, line: HealthLine, context: ssl.SSLContext, path: str) -> _Health:
    headers = {"Host": ip_family.bracketed(machine.address)}
    try:
        async with asyncio.timeout(CHECK_TIMEOUT_S):
            head, body = await line.get((machine.address, machine.found.api_port), context, path, headers)
    except ConnectionRefusedError:
        return _Health.STOPPING
    except (OSError, TimeoutError, ValueError):
        return _Health.SILENT
    if head.status < 500:  # 401 and 403 mean that the server responds, but refuses anonymous clients.
        return _Health.READY
    return _Health.STOPPING if b"[-]shutdown " in body else _Health.UNREADY
