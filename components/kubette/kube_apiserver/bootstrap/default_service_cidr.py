"""Keeps the ServiceCIDR `kubernetes` in existence, like upstream's defaultservicecidr controller.

An existing object is never changed. To move a cluster to another range, an administrator changes the flag and deletes
the object, which then comes back with the new range.
"""

from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.component_base import logs
from kubette.kube_apiserver.allocators.needs import Network
from kubette.kube_apiserver.allocators.ranges import DEFAULT_NAME, GROUP, RESOURCE
from kubette.kube_apiserver.bootstrap import objects
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.core import Core
from kubette.stdx import ip_family

log = logs.logger(__name__)


class DefaultServiceCIDR:
    def __init__(self, core: Core, of_flag: Network, second: ip_family.Network | None) -> None:
        self._core = core
        self._loopback = Loopback(core)
        self._cidrs = [str(network) for network in (of_flag, second) if network]
        self._has_reported_mismatch = False

    async def reconcile(self) -> None:
        current = await self._loopback.get(GROUP, RESOURCE, "", DEFAULT_NAME)
        if current is None:
            await self._create()
        elif current["spec"]["cidrs"] == self._cidrs or meta.is_being_deleted(current):
            return
        elif current["spec"]["cidrs"] == self._cidrs[:1]:  # The cluster has gained a second family.
            await self._loopback.update(GROUP, RESOURCE, {**current, "spec": {"cidrs": self._cidrs}})
        else:
            await self._report_mismatch(current)

    async def _create(self) -> None:
        made = await self._loopback.create_unless_taken(GROUP, RESOURCE, objects.service_cidr(*self._cidrs))
        if made is None:
            return
        made["status"] = objects.service_cidr_status(self._core.now())
        try:
            await self._loopback.update(GROUP, RESOURCE, made, "status")
        except status.ApiError as error:
            # After a conflict, the controller manager has seen the object and sets the condition itself.
            if not status.is_conflict(error):
                raise

    async def _report_mismatch(self, current: k8s.ServiceCIDR) -> None:
        if self._has_reported_mismatch:
            return
        self._has_reported_mismatch = True
        stored = " ".join(current["spec"]["cidrs"])
        flag = " ".join(self._cidrs)
        log.info("Found that the default ServiceCIDR differs from the flag", flag=flag, stored=stored)
        message = f"The default ServiceCIDR [{stored}] does not match the controller flag configurations [{flag}]"
        try:
            await self._loopback.create("", "events", _mismatch_event(current, message, self._core.clock.wall()))
        except status.ApiError as error:  # A lost event must not keep the server from becoming ready.
            log.error("Failed to write an event", err=error)


def _mismatch_event(service_cidr: k8s.ServiceCIDR, message: str, wall: float) -> k8s.Event:
    now = timestamps.format_time(wall)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{DEFAULT_NAME}.{int(wall * 1e9):x}", "namespace": "default"},
        "involvedObject": {
            "apiVersion": service_cidr["apiVersion"],
            "kind": service_cidr["kind"],
            "name": DEFAULT_NAME,
            "uid": meta.uid(service_cidr),
        },
        "type": "Warning",
        "reason": "KubernetesDefaultServiceCIDRInconsistent",
        "message": message,
        "source": {"component": "kubernetes-service-cidr-controller"},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }
