"""Carries out the binder's plans. It has one worker, so that two claims never take the same volume at once."""

import asyncio
import shutil

from kubette.api import volumes
from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.component_base import logs
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import get_if_present
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.persistent_volumes import measures, plan, recycler
from kubette.kube_controller_manager.pods import is_terminal
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

_CLAIM = "claim:"
_VOLUME = "volume:"


def by_claim(pod: k8s.Pod) -> list[str]:
    return [f"{meta.namespace(pod)}/{name}" for name in volumes.claims_of(pod)]


def by_volume(claim: k8s.PersistentVolumeClaim) -> list[str]:
    name = objects.spec(claim).get("volumeName")
    return [name] if name else []


class PersistentVolumeBinder(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("persistent-volume-binder")
        self._recorder = context.recorder("persistentvolume-controller", self._client)
        self._clock = context.clock
        self._sync_period_s = context.options.pvclaimbinder_sync_period
        self._claims = context.informer(resources.PERSISTENTVOLUMECLAIMS, {"volume": by_volume})
        self._volumes = context.informer(resources.PERSISTENTVOLUMES)
        self._classes = context.informer(resources.STORAGECLASSES)
        self._pods = context.informer(resources.PODS, {"claim": by_claim})
        caches = (self._claims, self._volumes, self._classes, self._pods)
        self._controller = context.controller("persistentvolume_binder", self.reconcile, caches, workers=1)
        self._claims.on_change(self._claim_changed)
        self._volumes.on_change(self._volume_changed)
        self._classes.on_change(lambda _: self._ask_pending())
        self._pods.add_handler(Handler(self._pod_added))
        measures.register_counts(context.registry, self._volumes, self._claims)
        self._operations = measures.Operations(context.registry, context.clock.monotonic)
        self._claims.add_handler(Handler(on_delete=self._operations.abandon))
        self._volumes.add_handler(Handler(on_delete=self._operations.finish))

    def _claim_changed(self, claim: k8s.PersistentVolumeClaim) -> None:
        self._controller.enqueue_key(_CLAIM + meta.key(claim))
        name = objects.spec(claim).get("volumeName")
        if name:
            self._controller.enqueue_key(_VOLUME + name)

    def _volume_changed(self, volume: k8s.PersistentVolume) -> None:
        self._controller.enqueue_key(_VOLUME + meta.name(volume))
        for claim in self._claims.store.by_index("volume", meta.name(volume)):
            self._controller.enqueue_key(_CLAIM + meta.key(claim))
        reference = objects.spec(volume).get("claimRef")
        if reference:
            self._controller.enqueue_key(f"{_CLAIM}{reference.get('namespace')}/{reference.get('name')}")
        elif objects.status(volume).get("phase") == "Available":
            self._ask_pending()

    def _pod_added(self, pod: k8s.Pod) -> None:
        for key in by_claim(pod):
            claim = self._claims.get(key)
            if claim is not None and not objects.spec(claim).get("volumeName"):
                self._controller.enqueue_key(_CLAIM + key)

    def _ask_pending(self) -> None:
        for claim in self._claims.list():
            if volumes.BIND_COMPLETED not in meta.annotations(claim):
                self._controller.enqueue_key(_CLAIM + meta.key(claim))

    async def reconcile(self, key: str) -> Result:
        if key.startswith(_CLAIM):
            return await self._reconcile_claim(key.removeprefix(_CLAIM))
        return await self._reconcile_volume(key.removeprefix(_VOLUME))

    async def _reconcile_claim(self, key: str) -> Result:
        claim = self._claims.get(key)
        if claim is None:
            return DONE
        classes = {meta.name(one): one for one in self._classes.list()}
        world = plan.World(self._volumes.list(), classes, self._pods.store.by_index("claim", key))
        step = plan.for_claim(claim, world)
        if step.phase == "Bound" and step.volume is not None:
            await self._bind(claim, step.volume)
            self._operations.finish(claim)
            return DONE
        if step.storage_class:
            changed: k8s.PersistentVolumeClaim = {
                **claim,
                "spec": {**claim["spec"], "storageClassName": step.storage_class},
            }
            await self._client.update(resources.PERSISTENTVOLUMECLAIMS, changed)
            return DONE
        if step.told is not None and not (step.phase == "Lost" and objects.status(claim).get("phase") == "Lost"):
            self._tell(claim, "PersistentVolumeClaim", step.told)
        if step.provisioner:
            self._operations.begin(claim, "provision", step.provisioner)
            claim = await self._call(claim, step.provisioner)
        await self._set_claim_status(claim, plan.unbound_status(claim, step.phase))
        # A pending claim's event is repeated periodically, because old events expire.
        return DONE if step.phase == "Lost" else Result(self._sync_period_s)

    async def _bind(self, claim: k8s.PersistentVolumeClaim, volume: k8s.PersistentVolume) -> None:
        """Bind both objects. The volume is written first, so that it waits for its claim after a crash."""
        if get_in(volume["spec"], "claimRef", "uid") != meta.uid(claim):
            volume = await self._client.update(resources.PERSISTENTVOLUMES, volumes.reserved_for(volume, claim))
        await self._set_volume_phase(volume, "Bound")
        wanted = plan.claim_bound_to(claim, volume)
        if wanted["spec"] != claim["spec"] or meta.annotations(wanted) != meta.annotations(claim):
            claim = await self._client.update(resources.PERSISTENTVOLUMECLAIMS, wanted)
            log.info("Claim bound to volume", claim=meta.key(claim), volume=meta.name(volume))
        await self._set_claim_status(claim, plan.claim_status(claim, volume))

    async def _call(self, claim: k8s.PersistentVolumeClaim, provisioner: str) -> k8s.PersistentVolumeClaim:
        marks = dict.fromkeys(volumes.STORAGE_PROVISIONERS, provisioner)
        if all(meta.annotations(claim).get(k) == v for k, v in marks.items()):
            return claim
        return await self._client.update(resources.PERSISTENTVOLUMECLAIMS, objects.annotated(claim, marks))

    async def _set_claim_status(
        self, claim: k8s.PersistentVolumeClaim, wanted: k8s.PersistentVolumeClaimStatus
    ) -> None:
        if wanted != objects.status(claim):
            await self._client.update(resources.PERSISTENTVOLUMECLAIMS, objects.with_status(claim, wanted), "status")

    async def _reconcile_volume(self, name: str) -> Result:
        volume = self._volumes.get(name)
        if volume is None:
            return DONE
        reference = objects.spec(volume).get("claimRef") or {}
        key = f"{reference.get('namespace')}/{reference.get('name')}"
        claim = self._claims.get(key) if reference else None
        step = plan.for_volume(volume, claim)
        if step.reclaims and not await self._is_gone(reference):
            return Result(1.0)
        if step.has_wrong_mode and claim is not None:
            self._tell_wrong_mode(volume, claim)
        if step.unreserved is not None:
            volume = await self._client.update(resources.PERSISTENTVOLUMES, step.unreserved)
        volume = await self._set_volume_phase(volume, step.phase)
        if step.asks:
            self._controller.enqueue_key(_CLAIM + step.asks)
        if step.reclaims:
            await self._reclaim(volume)
        return DONE

    async def _is_gone(self, reference: k8s.ObjectReference) -> bool:
        """Ask the server whether the claim is gone, because a stale cache could get the volume's data deleted."""
        found = await get_if_present(
            self._client, resources.PERSISTENTVOLUMECLAIMS, reference["namespace"], reference["name"]
        )
        return found is None or meta.uid(found) != reference["uid"]

    async def _set_volume_phase(
        self, volume: k8s.PersistentVolume, phase: str, message: str = ""
    ) -> k8s.PersistentVolume:
        current = objects.status(volume)
        if current.get("phase") == phase:
            return volume
        wanted: k8s.PersistentVolumeStatus = {"phase": phase, "lastPhaseTransitionTime": self._now()}
        if message:
            wanted["message"] = message
        return await self._client.update(resources.PERSISTENTVOLUMES, objects.with_status(volume, wanted), "status")

    def _now(self) -> str:
        return timestamps.format_time(self._clock.wall())

    async def _reclaim(self, volume: k8s.PersistentVolume) -> None:
        policy = volume["spec"].get("persistentVolumeReclaimPolicy")
        # A provisioner may have deleted the volume while its phase was being written.
        if policy == "Delete" and self._volumes.get(meta.name(volume)) is not None:
            self._operations.begin(volume, "delete", self._deleter_of(volume))
        if meta.is_being_deleted(volume) or volumes.PROVISIONED_BY in meta.annotations(volume):
            return  # Its provisioner deletes it.
        if policy == "Delete":
            try:
                await asyncio.to_thread(shutil.rmtree, plan.disposal(volume), ignore_errors=True)
            except ValueError as error:
                await self._failed(volume, "VolumeFailedDelete", str(error))
                return
            await self._client.delete(resources.PERSISTENTVOLUMES, "", meta.name(volume), uid=meta.uid(volume))
        elif policy == "Recycle":
            await self._recycle(volume)

    def _deleter_of(self, volume: k8s.PersistentVolume) -> str:
        if volumes.PROVISIONED_BY not in meta.annotations(volume):
            return measures.plugin_of(volume)
        storage_class = self._classes.get(volumes.class_of(volume)) or {}
        return str(storage_class.get("provisioner", measures.NO_PLUGIN))

    async def _recycle(self, volume: k8s.PersistentVolume) -> None:
        key = "{namespace}/{name}".format_map(volume["spec"]["claimRef"])
        users = sorted(meta.key(pod) for pod in self._pods.store.by_index("claim", key) if not is_terminal(pod))
        # If there is a new claim of that name, the pods are taken to use that one.
        if users and self._claims.get(key) is None:
            message = f"Volume is used by pods: {','.join(users)}"
            self._tell(volume, "PersistentVolume", plan.Told("Normal", "VolumeFailedRecycle", message))
            self._controller.enqueue_after(_VOLUME + meta.name(volume), self._sync_period_s)
            return
        outcome = await recycler.step(self._client, volume)
        if outcome == recycler.RUNNING:
            self._controller.enqueue_after(_VOLUME + meta.name(volume), recycler.LOOK_AGAIN_S)
        elif outcome == recycler.DONE:
            self._tell(volume, "PersistentVolume", plan.Told("Normal", "VolumeRecycled", "Volume recycled"))
            await self._client.update(resources.PERSISTENTVOLUMES, plan.unreserved(volume))
        else:
            await self._failed(volume, "VolumeFailedRecycle", outcome)

    async def _failed(self, volume: k8s.PersistentVolume, reason: str, message: str) -> None:
        if objects.status(volume).get("phase") != "Failed":
            self._tell(volume, "PersistentVolume", plan.Told("Warning", reason, message))
        await self._set_volume_phase(volume, "Failed", message)

    def _tell_wrong_mode(self, volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim) -> None:
        to_volume = (
            f'Cannot bind PersistentVolume to requested PersistentVolumeClaim "{meta.name(claim)}" due to '
            "incompatible volumeMode."
        )
        to_claim = (
            f'Cannot bind PersistentVolume "{meta.name(volume)}" to requested PersistentVolumeClaim due to '
            "incompatible volumeMode."
        )
        self._tell(volume, "PersistentVolume", plan.Told("Warning", "VolumeMismatch", to_volume))
        self._tell(claim, "PersistentVolumeClaim", plan.Told("Warning", "VolumeMismatch", to_claim))

    def _tell(self, obj: k8s.KubeObject, kind: str, told: plan.Told) -> None:
        self._recorder.event({**obj, "apiVersion": "v1", "kind": kind}, told.type, told.reason, told.message)
