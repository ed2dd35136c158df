"""Repairs the allocations of Services after a crash during a write, a deleted IPAddress or a direct write to etcd.

Allocations and Services are not read at one instant, so a write in progress looks like a fault. Only a fault that a
second pass finds unchanged is repaired, by compare-and-swap. Of several servers, one succeeds and records an event.
"""

import asyncio
import math
import socket

from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.component_base import logs
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.allocators import findings
from kubette.kube_apiserver.allocators.findings import Finding, Remedy
from kubette.kube_apiserver.allocators.services import ServiceAllocators
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.storage.store import Store
from kubette.stdx.cluster_time import ClusterClock

log = logs.logger(__name__)

PERIOD_S = 180.0  # upstream's
PAUSE_S = 1.0  # the minimum time between two passes
SUSPICIOUS_PERIOD_S = 5.0


class Repair:
    """Repairs the allocations. With `expects_gaps`, a missing one is no news, as in a copy of another cluster."""

    def __init__(self, core: Core, allocators: ServiceAllocators, expects_gaps: bool = False) -> None:
        self._core = core
        self._expects_gaps = expects_gaps
        self._addresses = allocators.addresses
        self._ports = allocators.ports
        self._clock = ClusterClock(core.clock)
        self._due: dict[Finding, float] = {}

    async def run(self) -> None:
        """Run a repair pass periodically, and whenever an IPAddress changes."""
        watched = self._store("networking.k8s.io", "ipaddresses") or self._store("", "services")
        while watched is not None:
            await asyncio.sleep(PAUSE_S)
            try:
                await watched.wait_ready()
                position = watched.cacher.end
                await self.look()
            except (status.ApiError, EtcdError) as error:
                log.error("Failed to verify the allocations of services", err=error)
                await asyncio.sleep(SUSPICIOUS_PERIOD_S)
            else:
                until_due_s = min(self._due.values(), default=math.inf) - self._clock.monotonic()
                wait_s = PERIOD_S if until_due_s == math.inf else min(until_due_s, SUSPICIOUS_PERIOD_S)
                await watched.cacher.wait_changed(position, asyncio.get_running_loop().time() + wait_s)

    def _store(self, group: str, resource: str) -> Store | None:
        found = self._core.resources.by_group(group, resource)
        return found.store if found is not None else None

    async def look(self) -> None:
        if (store := self._store("", "services")) is None:
            return
        addresses = await self._addresses.stored()
        (ports, revision) = await self._ports.stored()
        await store.wait_ready()
        await store.consistent()
        services: list[k8s.Service] = await self._core.lister.list("", "services")
        found = [
            *findings.of_addresses(services, addresses, await self._addresses.ranges.known(), self._core.clock.wall()),
            *findings.of_ports(services, ports, self._ports.range),
        ]
        now = self._clock.monotonic()
        due = [finding for finding in found if self._due.get(finding, math.inf) <= now]
        self._due = {finding: self._due.get(finding, now + finding.wait_s) for finding in found}
        of_ports = [finding for finding in due if isinstance(finding.what, int) and finding.remedy is not Remedy.NONE]
        are_ports_mended = bool(of_ports) and await self._ports.swap(
            ports ^ {int(finding.what) for finding in of_ports}, revision
        )
        for finding in due:
            if finding.remedy is Remedy.NONE:
                self._due[finding] = math.inf  # Report it only once.
            elif not (are_ports_mended if finding in of_ports else await self._mend_address(finding)):
                continue
            if not (self._expects_gaps and finding.remedy is Remedy.TAKE):
                await self._tell(finding)

    async def _mend_address(self, finding: Finding) -> bool:
        if finding.remedy is Remedy.RELEASE:
            return await self._addresses.release_if(str(finding.what), finding.revision)
        assert finding.regarding is not None
        return await self._addresses.claim(finding.regarding, str(finding.what), finding.revision)

    async def _tell(self, finding: Finding) -> None:
        log.error("Unhandled Error", err=finding.message)
        if finding.regarding is not None:
            try:
                await Loopback(self._core).create(
                    "", "events", _event(finding, finding.regarding, self._core.clock.wall())
                )
            except status.ApiError as error:
                log.error("Failed to write an event", err=error, reason=finding.reason)


def _event(finding: Finding, regarding: k8s.KubeObject, wall: float) -> k8s.Event:
    is_port = isinstance(finding.what, int)
    controller = "portallocator-repair-controller" if is_port else "ipallocator-repair-controller"
    name = f"{meta.name(regarding).replace(':', '-')}.{int(wall * 1e9):x}"
    reference: k8s.ObjectReference = {"apiVersion": regarding["apiVersion"], "kind": regarding["kind"]}
    for key in ("name", "namespace", "uid", "resourceVersion"):
        if key in regarding["metadata"]:
            reference[key] = regarding["metadata"][key]
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": name, "namespace": meta.namespace(regarding) or "default"},
        "involvedObject": reference,
        "type": "Warning",
        "reason": finding.reason,
        "message": finding.message,
        "action": "PortAllocation"
        if is_port
        else "ClusterIPAllocation"
        if regarding["kind"] == "Service"
        else "IPAddressAllocation",
        "eventTime": timestamps.format_micro_time(wall),
        "reportingComponent": controller,
        "reportingInstance": f"{controller}-{socket.gethostname()}",
    }
