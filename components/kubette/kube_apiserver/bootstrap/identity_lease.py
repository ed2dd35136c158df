"""Keeps the Lease by which an API server shows that it runs (upstream's identity lease controller and its collector).

Nothing here delays readiness, because a webhook that refuses the Lease can be removed only through a ready server.
The periods are in real time, so a fast clock adds no writes. A Lease that was deleted returns at its next renewal.
"""

import asyncio
import uuid

from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.component_base import logs
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.server_id import api_server_id

log = logs.logger(__name__)

GROUP = "coordination.k8s.io"
RESOURCE = "leases"
HOOKS = ("start-kube-apiserver-identity-lease-controller", "start-kube-apiserver-identity-lease-garbage-collector")
RENEW_S = 10.0

_NAMESPACE = "kube-system"
_LABEL = "apiserver.kubernetes.io/identity"
_COMPONENT = "kube-apiserver"
_DURATION_S = 3600
_RENEWALS_PER_COLLECTION = 360


class IdentityLease:
    def __init__(self, core: Core, leases: Definition, hostname: str) -> None:
        self._clock = core.clock
        self._loopback = Loopback(core)
        self._leases = leases
        self._hostname = hostname
        self._name = api_server_id(hostname)
        self._holder = f"{self._name}_{uuid.uuid4()}"

    async def run(self) -> None:
        renewals = 0
        while True:
            try:
                await self._renew()
                if renewals % _RENEWALS_PER_COLLECTION == 0:
                    await self._collect()
                renewals += 1
            except status.ApiError as error:
                if not (status.is_conflict(error) or status.is_not_found(error)):
                    log.error("Failed to update lease", err=error, lease=self._name)
            await asyncio.sleep(RENEW_S)

    async def _renew(self) -> None:
        stored: k8s.Lease | None = await self._loopback.get(GROUP, RESOURCE, _NAMESPACE, self._name)
        lease: k8s.Lease = stored or {
            "apiVersion": f"{GROUP}/v1",
            "kind": "Lease",
            "metadata": {"name": self._name, "namespace": _NAMESPACE},
        }
        labels = {_LABEL: _COMPONENT, "kubernetes.io/hostname": self._hostname}
        lease["metadata"]["labels"] = {**meta.labels(lease), **labels}
        lease["spec"] = {
            "holderIdentity": self._holder,
            "leaseDurationSeconds": _DURATION_S,
            "renewTime": timestamps.format_micro_time(self._clock.wall()),
        }
        if stored is None:
            await self._loopback.create_unless_taken(GROUP, RESOURCE, lease)
        else:
            await self._loopback.update(GROUP, RESOURCE, lease)

    async def _collect(self) -> None:
        """Delete the Leases of the servers that have gone."""
        assert self._leases.store is not None
        records, _, _ = await self._leases.store.list_at(_NAMESPACE, revision=0, start="", limit=0)
        for record in records:
            lease = record.object()
            if meta.labels(lease).get(_LABEL) == _COMPONENT and _is_expired(lease.get("spec", {}), self._clock.wall()):
                await self._loopback.delete_object(self._leases, lease)


def _is_expired(spec: k8s.LeaseSpec, now: float) -> bool:
    if not spec.get("renewTime") or not spec.get("leaseDurationSeconds"):
        return True
    return timestamps.parse_time(spec["renewTime"]) + spec["leaseDurationSeconds"] < now
