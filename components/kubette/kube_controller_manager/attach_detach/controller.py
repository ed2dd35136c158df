"""Keeps the VolumeAttachments of every node as its pods need them, and tells its kubelet what is attached."""

from kubette.apimachinery import k8s, meta, status
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, wait_synced
from kubette.client.store import by_node
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.absence import get_if_present
from kubette.kube_controller_manager.attach_detach import plan
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.persistent_volumes.controller import by_claim
from kubette.stdx import derived
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.mappings import get_in

RETRY_S = 10.0  # for a volume that another node still has, is still mounted, or is not attached yet
ATTACH_TIMEOUT_S = 120.0  # upstream's csiTimeout
# Upstream looks once a minute for drivers that no longer attach. Meanwhile a starting pod can still stage its volume.
DRIVER_CHANGE_DELAY_S = 60.0


class AttachDetachController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("attachdetach-controller")
        self._recorder = context.recorder("attachdetach-controller", self._client)
        self._pods = context.informer(resources.PODS, {"node": by_node, "claim": by_claim})
        self._nodes = context.informer(resources.NODES)
        self._claims = context.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._volumes = context.informer(resources.PERSISTENTVOLUMES)
        self._drivers = context.informer(resources.CSIDRIVERS)
        self._attachments = context.informer(resources.VOLUMEATTACHMENTS)
        self._caches = (self._pods, self._nodes, self._claims, self._volumes, self._drivers, self._attachments)
        self._controller = context.controller("attachdetach", self.reconcile, self._caches)
        # The attachments that a pod has needed, or that were found at the start. Any other belongs to whoever created
        # it.
        self._managed: set[str] = set()
        self._clock = ClusterClock(context.clock)
        self._forces_on_timeout = not context.options.disable_force_detach_on_timeout
        self._unwanted_since: dict[str, float] = {}
        # When each attachment began to wait, or when its last event was recorded.
        self._silent_since = derived.Dict[str, float]()
        self._attachments.add_handler(Handler(on_update=self._attachment_updated, on_delete=self._attachment_deleted))
        self._nodes.on_change(self._node_changed)
        self._volumes.on_change(self._volume_changed)
        self._drivers.on_change(self._driver_changed)
        self._pods.on_change(self._pod_changed)
        self._claims.on_change(lambda claim: self._used(meta.key(claim)))
        self._attachments.on_change(lambda one: self._controller.enqueue_key(one["spec"]["nodeName"]))

    def _attachment_updated(self, old: k8s.VolumeAttachment, new: k8s.VolumeAttachment) -> None:
        error = get_in(new, "status", "attachError")
        if not error or error == get_in(old, "status", "attachError"):
            return
        if one := self._wanted(new["spec"]["nodeName"]).get(meta.name(new)):
            text = f'AttachVolume.Attach failed for volume "{meta.name(one.volume)}" : {error.get("message", "")}'
            self._tell(one, events.WARNING, "FailedAttachVolume", f"{text} (CSI driver {new['spec']['attacher']})")

    def _attachment_deleted(self, attachment: k8s.VolumeAttachment) -> None:
        self._managed.discard(meta.name(attachment))
        self._unwanted_since.pop(meta.name(attachment), None)
        self._silent_since.pop(meta.name(attachment), None)
        # A pod on another node may be waiting for the volume.
        if volume := self._volumes.get(attachment["spec"]["source"].get("persistentVolumeName") or ""):
            self._volume_changed(volume)

    def _node_changed(self, node: k8s.Node) -> None:
        shown = objects.status(node)
        if shown.get("volumesAttached") or shown.get("volumesInUse") or self._unwanted_since:
            self._controller.enqueue_key(meta.name(node))

    def _volume_changed(self, volume: k8s.PersistentVolume) -> None:
        claim = volume["spec"].get("claimRef")
        if claim and "csi" in volume["spec"]:
            self._used(f"{claim.get('namespace')}/{claim.get('name')}")

    def _driver_changed(self, driver: k8s.CSIDriver) -> None:
        for volume in self._volumes.list():
            if get_in(volume, "spec", "csi", "driver") == meta.name(driver):
                self._volume_changed(volume)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        if by_claim(pod):
            for node in by_node(pod):
                self._controller.enqueue_key(node)

    def _used(self, claim: str) -> None:
        for pod in self._pods.store.by_index("claim", claim):
            self._pod_changed(pod)

    async def run(self) -> None:
        await wait_synced(self._caches)
        self._managed |= {
            meta.name(one) for one in self._attachments.list() if plan.is_of_a_volume(one, self._volumes.get)
        }
        await self._controller.run()

    def _wanted(self, node: str) -> dict[str, plan.Wanted]:
        on_node = self._pods.store.by_index("node", node)
        return plan.wanted(node, on_node, self._claims.get, self._volumes.get, self._drivers.get)

    async def reconcile(self, node: str) -> Result:
        wanted = self._wanted(node)
        everywhere = self._attachments.list()
        held = {meta.name(one): one for one in everywhere if one["spec"]["nodeName"] == node}
        self._managed |= held.keys() & wanted.keys()
        waits = await self._detach(node, held, wanted)
        for name in wanted.keys() - held.keys():
            one = wanted[name]
            users = self._pods.store.by_index("claim", "{namespace}/{name}".format_map(one.volume["spec"]["claimRef"]))
            if problem := plan.conflict(one, node, everywhere, users):
                waits = True
                self._tell(
                    one,
                    events.WARNING,
                    "FailedAttachVolume",
                    f'Multi-Attach error for volume "{meta.name(one.volume)}" {problem}',
                )
            elif self._nodes.get(node) is not None:
                await self._attach(one, node)
        for name in wanted.keys() & held.keys():
            if plan.is_unanswered(held[name]):
                waits = True
                self._report_silence(name, wanted[name])
        return Result(RETRY_S) if waits else DONE

    def _report_silence(self, name: str, one: plan.Wanted) -> None:
        """Tell the pods every two minutes that the driver's attacher has not responded."""
        now = self._clock.monotonic()
        if now - self._silent_since.setdefault(name, now) < ATTACH_TIMEOUT_S:
            return
        self._silent_since[name] = now
        source = one.volume["spec"]["csi"]
        text = (
            f'AttachVolume.Attach failed for volume "{meta.name(one.volume)}" : timed out waiting for '
            f"external-attacher of {source['driver']} CSI driver to attach volume {source['volumeHandle']}"
        )
        self._tell(one, events.WARNING, "FailedAttachVolume", text)

    async def _detach(self, node: str, held: dict[str, k8s.VolumeAttachment], wanted: dict[str, plan.Wanted]) -> bool:
        """Report what is attached, and detach what is not needed. Return whether a volume is still mounted."""
        live = {name for name, one in held.items() if name in self._managed and not meta.is_being_deleted(one)}
        unwanted = live - wanted.keys()
        for name in wanted:
            self._unwanted_since.pop(name, None)
        for name in unwanted:
            self._unwanted_since.setdefault(name, self._clock.monotonic())
        leaving = self._detachable(unwanted - self._spared(node, unwanted), self._nodes.get(node))
        # The kubelet hears first that a volume can no longer be mounted. It may just have begun to mount it, so the
        # decision is made again on the node as it is after that.
        await self._report(node, [held[name] for name in live - leaving], wanted)
        if leaving:
            leaving = self._detachable(leaving, await get_if_present(self._client, resources.NODES, "", node))
        for name in leaving:
            await self._client.delete(resources.VOLUMEATTACHMENTS, "", name)
        return leaving != unwanted

    def _spared(self, node: str, unwanted: set[str]) -> set[str]:
        """Return the attachments that pods would still need, had their CSIDriver not changed a moment ago."""
        now = self._clock.monotonic()
        recent = {name for name in unwanted if now - self._unwanted_since[name] < DRIVER_CHANGE_DELAY_S}
        if not recent:
            return recent
        on_node = self._pods.store.by_index("node", node)
        return recent & plan.wanted(node, on_node, self._claims.get, self._volumes.get, lambda _: None).keys()

    def _detachable(self, names: set[str], node: k8s.Node | None) -> set[str]:
        if node is None:
            return names
        detachable = names - plan.mounted(node)
        now = self._clock.monotonic()
        for name in names - detachable:
            waited_s = now - self._unwanted_since.get(name, now)
            if plan.may_force_detach(node, waited_s, forces_on_timeout=self._forces_on_timeout):
                detachable.add(name)
        return detachable

    async def _attach(self, one: plan.Wanted, node: str) -> None:
        self._managed.add(plan.attachment_name(one.volume, node))
        try:
            await self._client.create(resources.VOLUMEATTACHMENTS, "", plan.attachment(one.volume, node))
        except status.ApiError as error:
            if not status.is_already_exists(error):
                raise

    async def _report(self, name: str, attachments: list[k8s.VolumeAttachment], wanted: dict[str, plan.Wanted]) -> None:
        node = self._nodes.get(name)
        if node is None:
            return
        old = objects.status(node).get("volumesAttached") or []
        now = plan.reported(attachments, self._volumes.get)
        if {entry["name"] for entry in old} == {entry["name"] for entry in now.values()}:
            return
        entries = sorted(now.values(), key=lambda entry: entry["name"])
        await self._client.patch(
            resources.NODES, "", name, {"status": {"volumesAttached": entries or None}}, subresource="status"
        )
        for attached in [wanted[one] for one, entry in now.items() if entry not in old and one in wanted]:
            self._tell(
                attached,
                events.NORMAL,
                "SuccessfulAttachVolume",
                f'AttachVolume.Attach succeeded for volume "{meta.name(attached.volume)}" ',
            )

    def _tell(self, one: plan.Wanted, kind: str, reason: str, message: str) -> None:
        for pod in one.pods:
            self._recorder.event({**pod, "apiVersion": "v1", "kind": "Pod"}, kind, reason, message)
