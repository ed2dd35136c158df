"""Writes a pod's choice of volumes, and waits for its claims to be bound (volumebinding/binder.go, PreBind)."""

import asyncio

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.informer import Handler, InformerFactory
from kubette.client.rest import Client
from kubette.kube_scheduler.framework import SchedulingError
from kubette.kube_scheduler.plugins.volume_binding import Choice

BIND_TIMEOUT_S = 600.0  # upstream's bindTimeoutSeconds


class BindError(SchedulingError):
    """The claims were not bound, so the pod must be scheduled again."""

    def __str__(self) -> str:
        return f'running PreBind plugin "VolumeBinding": binding volumes: {super().__str__()}'


class VolumeBinder:
    """The scheduler's writes to claims and volumes."""

    def __init__(self, client: Client, factory: InformerFactory) -> None:
        self._client = client
        self._claims = factory.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._pods = factory.informer(resources.PODS)
        self._change = asyncio.Event()
        self._claims.on_change(self._changed)
        self._pods.add_handler(Handler(on_delete=self._changed))

    def _changed(self, _: k8s.KubeObject) -> None:
        self._change.set()
        self._change = asyncio.Event()

    async def bind(self, pod: k8s.Pod, chosen: Choice, node: str, timeout_s: float) -> None:
        """Reserve the volumes, name the node to provisioners, and wait. Raises BindError and the client's errors."""
        for claim, volume in chosen.reserve:
            await self._client.update(resources.PERSISTENTVOLUMES, volumes.reserved_for(volume, claim))
        told = []
        for claim in chosen.provision:
            marks = {**meta.annotations(claim), volumes.SELECTED_NODE: node}
            if marks != meta.annotations(claim):
                claim = await self._client.update(
                    resources.PERSISTENTVOLUMECLAIMS, {**claim, "metadata": {**claim["metadata"], "annotations": marks}}
                )
            told.append(claim)
        reserved = [claim for claim, _ in chosen.reserve]
        try:
            async with asyncio.timeout(timeout_s):
                while self._is_wanted(pod):
                    # Check every claim each time, so that a pending one does not hide another's failure.
                    if all([*map(self._is_bound, reserved), *(self._is_provided(claim, node) for claim in told)]):
                        return
                    await self._change.wait()
        except TimeoutError:
            raise BindError("context deadline exceeded") from None

    def _is_wanted(self, pod: k8s.Pod) -> bool:
        """Return True while the pod exists, and raise BindError once it is gone."""
        now = self._pods.get(meta.key(pod))
        if now is None or meta.uid(now) != meta.uid(pod):
            raise BindError(f'pod does not exist any more: pod "{meta.name(pod)}" not found')
        return True

    def _is_bound(self, claim: k8s.PersistentVolumeClaim) -> bool:
        """Return whether a claim is bound. Raises BindError for a claim that is gone."""
        now = self._claims.get(meta.key(claim))
        if now is None or meta.uid(now) != meta.uid(claim):
            raise BindError(f'persistentvolumeclaim "{meta.name(claim)}" not found')
        return volumes.BIND_COMPLETED in meta.annotations(now)

    def _is_provided(self, told: k8s.PersistentVolumeClaim, node: str) -> bool:
        """Return whether the claim is bound. Raises BindError if its provisioner gave up and unset the chosen node."""
        is_bound = self._is_bound(told)
        now = self._claims.get(meta.key(told)) or told
        if int(meta.resource_version(now)) < int(meta.resource_version(told)):
            return False  # The cache has not seen our own write yet.
        if meta.annotations(now).get(volumes.SELECTED_NODE) != node:
            raise BindError(f'provisioning failed for PVC "{meta.name(told)}"')
        return is_bound
