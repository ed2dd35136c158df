"""Faults on the requests of one client. They are armed at once, and hit when the client sends a matching request."""

from __future__ import annotations

import contextlib
import dataclasses
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from kubette.machines import errors
from kubette.tools.chaos import aiming, names, process_faults, questions, recovery
from kubette.tools.chaos.fault import Fault
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Site

if TYPE_CHECKING:
    from kubette.tools.chaos.clients.calls import Call
    from kubette.tools.chaos.clients.proxy import Interceptor
    from kubette.tools.chaos.clients.service import Service

_FAILURES = (names.ChaosError, errors.ControlError, OSError)


class ClientFault(Fault):
    """A fault that waits for a request of its client.

    `proof` is empty until the fault has hit, and `on_hit` is called then.
    """

    def __init__(
        self, site: Site, request: Request, service: Callable[[], Service], on_hit: Callable[[], None]
    ) -> None:
        super().__init__(site, request)
        self._service = service
        self._on_hit = on_hit
        self._interceptor: Interceptor | None = None
        self._stop: process_faults.ProcessFault | None = None
        self._stopping = threading.Lock()
        self._failure = ""

    def aim(self) -> None:
        asked = self.request
        self.component = asked.target
        if asked.verb in ("kill", "pause", "stale") and not names.can_be_stopped(asked.client):
            raise names.ChaosError(f"{asked.client} runs inside the test, so it cannot be killed, paused or restarted")
        entry = self.site.program_entries().get(asked.client)
        if entry is not None and not entry.is_proxied:
            raise names.ChaosError(f"{asked.client} talks to the API directly; start it with spawn(..., name=NAME)")
        if asked.client in names.ELECTED and self.site.cluster.style != "kubeadm":
            raise names.ChaosError(
                f"{asked.client} reaches the API over loopback in this style, where no proxy fits in"
            )
        exact = f"/api/v1/namespaces?limit=1&resourceVersionMatch=Exact&resourceVersion={asked.revision}"
        if asked.verb == "stale" and not questions.read_object(self.site, exact):
            raise names.ChaosError(f"the API cannot show revision {asked.revision}: it is compacted or in the future")

    def hit(self) -> str:
        from kubette.tools.chaos.clients import interceptors  # It imports aiohttp, which other faults do without.

        service = self._service()
        self._interceptor = interceptors.KINDS[self.request.verb](self, service.proxy)
        service.add(self._interceptor, [self.request.client])
        self.mark_time()
        if self.request.verb == "stale":
            self._signal(self.request.client, "kill")
            return f"{self.request.client} is restarting, and the fault waits for a read that may be stale"
        runs = aiming.of_client(self.site, self.request.client)
        awaited = "watch event for" if self.request.verb in ("delay", "hide") else "request of"
        return f"it waits for a matching {awaited} {self.request.client}{'' if runs else ', which does not run yet'}"

    def prove(self, proof: str) -> None:
        if not self.proof and not self.over.is_set():
            self.mark_time()
            self._note(proof)

    def _note(self, proof: str) -> None:
        self.proof = proof
        self._on_hit()

    def has_stopped(self) -> bool:
        return self._stop is not None

    def stop_sender(self, call: Call, moment: str) -> None:
        # Of the replicas that share a service account, only the one that has sent the request is stopped.
        sender = next((name for name in call.clients if not name.startswith(names.SERVICE_ACCOUNT)), call.clients[0])
        with self._stopping:
            try:
                if not self.over.is_set():
                    self._note(f"{self._signal(sender, self.request.verb)} {moment}")
            except _FAILURES as error:
                self._failure = f"it did not hit: {error}"

    def _signal(self, sender: str, verb: str) -> str:
        namespace, target = names.split_client(sender)
        is_elected = target in names.ELECTED and len(self.site.components(target)) > 1
        asked = dataclasses.replace(self.request, verb=verb, target=target, namespace=namespace)
        asked = dataclasses.replace(asked, leader=is_elected, all=not is_elected)
        stop = (process_faults.Kill if verb == "kill" else process_faults.Pause)(self.site, asked)
        stop.aim()
        self.machines = stop.machines
        self.memo.update(stop.memo)
        proof = stop.hit()
        self._stop = stop
        self.time = stop.time
        if verb == "kill":
            threading.Thread(target=self._bring_back, daemon=True).start()
        return proof

    def _bring_back(self) -> None:
        """Skip the kubelet's back-off. If the client stays away, healing the fault reports that."""
        with contextlib.suppress(*_FAILURES):
            recovery.bring_back(self.site, process_faults.posts_of(self), False, self.over.is_set)

    def ended(self) -> str:
        if not self.proof:
            return self._failure
        if self.request.verb == "fail":
            return "later requests pass"
        return self._stop.ended() if self._stop and self.request.verb != "stale" else ""

    def lapse(self) -> str:
        return self._stop.lapse() if self._stop else ""

    def undo(self) -> str:
        with self._stopping:
            if "stopped" in self.memo:
                pause = process_faults.Pause(self.site, self.request)
                pause.memo.update(self.memo)
                pause.undo()
        if self._interceptor is not None:
            self._service().remove(self._interceptor)
        return f"{self.request.client} is undisturbed again" if self.proof else "it never hit"
