"""Health-checks the control planes for the API load balancer, as in kubeadm's HA guide.

A single control plane is not checked, because there is no other choice. With several, each one's `/readyz` is requested
every two seconds. Like a real balancer, this one is not told when a machine loses power. It ends the connections to a
server that has failed its checks, as HAProxy does with `on-marked-down shutdown-sessions`.
"""

import asyncio
import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from kubette.component_base import logs
from kubette.component_base.crypto import tls
from kubette.component_base.http.health_line import HealthLine
from kubette.machines import spec
from kubette.machines.gateway.forwarding import Candidate
from kubette.stdx import ip_family

log = logs.logger(__name__)

CHECK_INTERVAL_S = 2.0
CHECK_TIMEOUT_S = 2.0  # a server that is only busy keeps its connections
RECHECK_INTERVAL_S = 0.5  # after a first failure, so that a silent machine is left within some six seconds
FALL = 2  # failures in a row until a backend is down; one success brings it back


@dataclass(slots=True)
class Backend:
    machine: spec.Machine
    failures: int = FALL  # A backend is down until its first response.
    line: HealthLine = field(default_factory=HealthLine)

    @property
    def is_up(self) -> bool:
        return self.failures < FALL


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
        self.note(backend, await _answers(backend, context))
        while 0 < backend.failures < FALL:
            await asyncio.sleep(RECHECK_INTERVAL_S)
            self.note(backend, await _answers(backend, context))

    def note(self, backend: Backend, is_well: bool) -> None:
        """Record a health check. A failing server loses its connections only if another server is up."""
        was_up = backend.is_up
        backend.failures = 0 if is_well else min(backend.failures + 1, FALL)
        if backend.is_up == was_up:
            return
        if was_up:
            log.warning("Control plane went down", machine=backend.machine.name)
        else:
            log.info("Control plane came up", machine=backend.machine.name)
        if any(each.is_up for each in self.backends):
            for each in self.backends:
                if not each.is_up:
                    self._on_down(each.machine.name)


async def _answers(backend: Backend, context: ssl.SSLContext) -> bool:
    address = backend.machine.address
    try:
        async with asyncio.timeout(CHECK_TIMEOUT_S):
            head, _ = await backend.line.get(
                (address, backend.machine.found.api_port), context, "/readyz", {"Host": ip_family.bracketed(address)}
            )
    except (OSError, TimeoutError, ValueError):
        return False
    return head.status < 500  # 401 and 403 mean that the server responds, but refuses anonymous clients.
