"""Creates, resizes and deletes volumes as `plan` decides (upstream: external-provisioner and external-resizer)."""

import asyncio
import uuid
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import cast

from kubette.api import volumes
from kubette.apimachinery import k8s, meta, status, timestamps
from kubette.apimachinery.objects import Kind
from kubette.client import events, resources
from kubette.client.controller import DONE, Controller, NotYetError, Result
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.component_base import logs
from kubette.machines import layout, spec
from kubette.machines.gateway.local_path import folders, plan, settings
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

_CLAIM = "claim:"
_VOLUME = "volume:"


class Provisioner:
    """Provisions volumes during one session with the API. All its state is in the API and on the disks."""

    def __init__(self, client: Client, cluster_dir: layout.Layout, cluster: spec.Cluster) -> None:
        self._client = client
        self._layout = cluster_dir
        self._cluster = cluster
        # As in upstream's pods, the name consists of the provisioner, the host and an ID for this run.
        self._recorder = events.Recorder(client, f"{plan.PROVISIONER}_local-path-provisioner_{uuid.uuid4()}")
        self._factory = InformerFactory(client)
        self._claims = self._factory.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._volumes = self._factory.informer(resources.PERSISTENTVOLUMES)
        self._controller = Controller("local-path", self._reconcile, (self._claims, self._volumes))
        self._claims.on_change(lambda one: self._controller.enqueue_key(_CLAIM + meta.key(one)))
        self._volumes.on_change(self._volume_changed)

    def set_cluster(self, cluster: spec.Cluster) -> None:
        """Follow a change of the cluster's machines."""
        self._cluster = cluster

    async def run(self) -> None:
        async with Scope() as scope:
            self._factory.start(scope)
            scope.start(self._recorder.run(), "events")
            scope.start(self._controller.run(), "controller")
            await scope.wait()

    def _volume_changed(self, volume: k8s.PersistentVolume) -> None:
        self._controller.enqueue_key(_VOLUME + meta.name(volume))

    async def _reconcile(self, key: str) -> Result:
        if key.startswith(_VOLUME):
            volume = self._volumes.get(key.removeprefix(_VOLUME))
            if volume is not None and plan.is_to_go(volume):
                await self._delete(volume)
            elif volume is not None and plan.is_provided(volume) and plan.finalizers(volume) != meta.finalizers(volume):
                await self._set_finalizers(volume, plan.finalizers(volume))
            return DONE
        claim = self._claims.get(key.removeprefix(_CLAIM))
        if claim is None:
            return DONE
        if plan.is_ours(claim):
            await self._provision({"apiVersion": "v1", "kind": "PersistentVolumeClaim", **claim})
        elif plan.wants_more(claim, volume := self._volumes.get(claim["spec"].get("volumeName") or "")):
            assert volume is not None
            await self._grow({"apiVersion": "v1", "kind": "PersistentVolumeClaim", **claim}, volume)
        return DONE

    async def _provision(self, claim: k8s.PersistentVolumeClaim) -> None:
        if self._volumes.get(plan.volume_name(claim)) is not None:
            return  # The binder takes over from here.
        storage_class = await self._find(resources.STORAGECLASSES, volumes.class_of(claim))
        if (
            storage_class is None
            or storage_class.get("provisioner") != plan.PROVISIONER
            or not plan.is_due(claim, storage_class)
        ):
            return
        name = meta.annotations(claim).get(volumes.SELECTED_NODE) or ""
        node = await self._find(resources.NODES, name)
        machine = plan.machine_of(node, name, self._cluster.nodes)
        if name and (node is None or machine is None):
            await self._choose_again(claim, name)
            return
        message = f'External provisioner is provisioning volume for claim "{meta.key(claim)}"'
        self._recorder.event(claim, events.NORMAL, "Provisioning", message)
        try:
            wanted = await self._settings(meta.name(storage_class), plan.is_shared_class(storage_class))
            volume = plan.volume_for(claim, storage_class, node, wanted)
            await self._on_disks(folders.make, volume, wanted)
        except (settings.Refused, OSError) as error:
            message = f'failed to provision volume with StorageClass "{meta.name(storage_class)}": {error}'
            self._recorder.event(claim, events.WARNING, "ProvisioningFailed", message)
            raise NotYetError(str(error)) from error
        try:
            await self._client.create(resources.PERSISTENTVOLUMES, "", volume)
        except status.ApiError as error:
            if not status.is_already_exists(error):
                raise
        log.info("Provisioned volume", volume=meta.name(volume), claim=meta.key(claim), node=name)
        self._recorder.event(
            claim, events.NORMAL, "ProvisioningSucceeded", f"Successfully provisioned volume {meta.name(volume)}"
        )

    async def _choose_again(self, claim: k8s.PersistentVolumeClaim, node: str) -> None:
        """Remove a selected node that no longer exists from the claim, so that the scheduler chooses again."""
        self._recorder.event(claim, events.WARNING, "ProvisioningFailed", f'nodes "{node}" not found')
        marks = {key: value for key, value in meta.annotations(claim).items() if key != volumes.SELECTED_NODE}
        await self._client.update(
            resources.PERSISTENTVOLUMECLAIMS, {**claim, "metadata": {**claim["metadata"], "annotations": marks}}
        )

    async def _on_disks(
        self, act: Callable[[Path, str, Sequence[str]], None], volume: k8s.PersistentVolume, wanted: settings.Settings
    ) -> None:
        """Make or remove a volume's directory wherever its pods may run. Raises Refused or OSError."""
        base = plan.base_of(volume, wanted)
        name, parts = plan.folder_of(volume, base)
        machines = list(self._cluster.nodes)
        if name:
            own = plan.machine_of(await self._find(resources.NODES, name), name, machines)
            machines = [own] if own else []
        for root, below in {folders.on_host(self._layout, self._cluster, machine, base) for machine in machines}:
            await asyncio.to_thread(act, root, below, parts)

    async def _settings(self, class_name: str, is_shared: bool) -> settings.Settings:
        """Read the settings for each volume. That is cheaper than a watch, and an edit needs no restart."""
        if is_shared:
            return settings.SHARED  # Scripts for kind replace the whole of `config.json`, so it cannot hold these.
        config_map = await self._find(resources.CONFIGMAPS, settings.CONFIG_MAP, settings.NAMESPACE)
        return settings.of_class(config_map, class_name)

    async def _find(self, resource: resources.Resource[Kind], name: str, namespace: str = "") -> Kind | None:
        if not name:
            return None
        try:
            return await self._client.get(resource, namespace, name)
        except status.ApiError as error:
            if status.is_not_found(error):
                return None
            raise

    async def _delete(self, volume: k8s.PersistentVolume) -> None:
        now = await self._find(resources.PERSISTENTVOLUMES, meta.name(volume))
        if now is None or meta.uid(now) != meta.uid(volume) or not plan.is_to_go(now):
            return  # The cache was stale, and acting on it could lose data.
        try:
            wanted = await self._settings(now["spec"].get("storageClassName") or "", plan.is_in_shared_directory(now))
            await self._on_disks(folders.remove, now, wanted)
        except (settings.Refused, OSError) as error:
            self._recorder.event(
                {"apiVersion": "v1", "kind": "PersistentVolume", **now},
                events.WARNING,
                "VolumeFailedDelete",
                str(error),
            )
            raise NotYetError(str(error)) from error
        if not meta.is_being_deleted(now):
            deleted = await self._client.delete(resources.PERSISTENTVOLUMES, "", meta.name(now), uid=meta.uid(now))
            now = cast(k8s.PersistentVolume, deleted)
            log.info("Deleted volume", volume=meta.name(volume))
        if plan.FINALIZER in meta.finalizers(now):
            await self._set_finalizers(now, [one for one in meta.finalizers(now) if one != plan.FINALIZER])

    async def _set_finalizers(self, volume: k8s.PersistentVolume, wanted: list[str]) -> None:
        await self._client.update(
            resources.PERSISTENTVOLUMES, {**volume, "metadata": {**volume["metadata"], "finalizers": wanted}}
        )

    async def _grow(self, claim: k8s.PersistentVolumeClaim, volume: k8s.PersistentVolume) -> None:
        now = timestamps.format_time(SYSTEM_CLOCK.wall())
        claim = await self._client.update(
            resources.PERSISTENTVOLUMECLAIMS, {**claim, "status": plan.growing(claim, now)}, "status"
        )
        self._recorder.event(
            claim, events.NORMAL, "Resizing", f"External resizer is resizing volume {meta.name(volume)}"
        )
        capacity = {**volume["spec"]["capacity"], "storage": plan.requested(claim)}
        if capacity != volume["spec"]["capacity"]:
            await self._client.update(
                resources.PERSISTENTVOLUMES, {**volume, "spec": {**volume["spec"], "capacity": capacity}}
            )
        claim = await self._client.update(
            resources.PERSISTENTVOLUMECLAIMS, {**claim, "status": plan.grown(claim)}, "status"
        )
        self._recorder.event(claim, events.NORMAL, "VolumeResizeSuccessful", "Resize volume succeeded")
