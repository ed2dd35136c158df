"""Keeps the VolumeAttachments of every node as its pods need them, and tells its kubelet what is attached."""

from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Object
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, wait_synced
from kubette.client.store import by_node
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.attach_detach import plan
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.persistent_volumes.controller import by_claim

RETRY_S = 10.0  # for a volume that another node still has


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
        self._attachments.add_handler(Handler(on_delete=lambda one: self._managed.discard(meta.name(one))))
        self._pods.on_change(self._pod_changed)
        self._claims.on_change(lambda claim: self._used(meta.key(claim)))
        self._attachments.on_change(lambda one: self._controller.enqueue_key(one["spec"]["nodeName"]))

    def _pod_changed(self, pod: Object) -> None:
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

    async def reconcile(self, node: str) -> Result:
        wanted = plan.wanted(
            node, self._pods.store.by_index("node", node), self._claims.get, self._volumes.get, self._drivers.get
        )
        everywhere = self._attachments.list()
        held = {meta.name(one): one for one in everywhere if one["spec"]["nodeName"] == node}
        self._managed |= held.keys() & wanted.keys()
        # The kubelet hears first that a volume is no longer there to be mounted.
        await self._report(node, [one for name, one in held.items() if name in wanted], wanted)
        for name in held.keys() - wanted.keys():
            if name in self._managed and not meta.is_being_deleted(held[name]):
                await self._client.delete(resources.VOLUMEATTACHMENTS, "", name)
        waits = False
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
        return Result(RETRY_S) if waits else DONE

    async def _attach(self, one: plan.Wanted, node: str) -> None:
        self._managed.add(plan.attachment_name(one.volume, node))
        try:
            await self._client.create(resources.VOLUMEATTACHMENTS, "", plan.attachment(one.volume, node))
        except status.ApiError as error:
            if not status.is_already_exists(error):
                raise

    async def _report(self, name: str, attachments: list[Object], wanted: dict[str, plan.Wanted]) -> None:
        node = self._nodes.get(name)
        if node is None:
            return
        old = objects.status(node).get("volumesAttached") or []
        now = plan.reported(attachments, self._volumes.get)
        if {entry["name"] for entry in old} == {entry["name"] for entry in now.values()}:
            return
        entries = sorted(now.values(), key=lambda entry: str(entry["name"]))
        await self._client.patch(
            resources.NODES, "", name, {"status": {"volumesAttached": entries or None}}, subresource="status"
        )
        for attached in [wanted[attachment] for attachment, entry in now.items() if entry not in old]:
            self._tell(
                attached,
                events.NORMAL,
                "SuccessfulAttachVolume",
                f'AttachVolume.Attach succeeded for volume "{meta.name(attached.volume)}" ',
            )

    def _tell(self, one: plan.Wanted, kind: str, reason: str, message: str) -> None:
        for pod in one.pods:
            self._recorder.event({**pod, "apiVersion": "v1", "kind": "Pod"}, kind, reason, message)
