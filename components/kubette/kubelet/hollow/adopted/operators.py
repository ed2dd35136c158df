"""Brings back the pods that an operator has made in the original, and the mirrors of static pods.

A pod with a fixed name comes back when it is gone, as in a StatefulSet. One with a generated name is replaced as soon
as it is deleted, as in a ReplicaSet.
"""

from collections import Counter
from collections.abc import Sequence

from kubette.api import caveats
from kubette.api.copies.record import Operated, Original
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError, is_already_exists, is_not_found
from kubette.client import resources
from kubette.client.controller import Controller, NotYetError
from kubette.client.events import WARNING, CaveatRecorder, Recorder
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.client.store import by_controller_uid
from kubette.kubelet.hollow.adopted.nodes import Nodes
from kubette.kubelet.hollow.nodes import RETRIES
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

_GUESS = "Its pods come back as they were, although their controller does not run here and might decide otherwise."


class Operators:
    def __init__(
        self, client: Client, informers: InformerFactory, nodes: Nodes, original: Original, recorder: CaveatRecorder
    ) -> None:
        self._client = client
        self._nodes = nodes
        self._operated = original["operated"]
        self._caveats = recorder
        self._events = Recorder(client, "hollow-nodes")
        self._pods = informers.informer(resources.PODS, indexers={"owner": by_controller_uid})
        self.controller = Controller("operators", self._reconcile, [self._pods, nodes.informer], 8, RETRIES)
        self._pods.on_change(self._pod_changed)
        nodes.on_resume(self._node_resumed)
        for uid in self._operated:
            self.controller.enqueue_key(uid)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        for uid in self._operated.keys() & by_controller_uid(pod):
            self.controller.enqueue_key(uid)

    def _node_resumed(self, name: str) -> None:
        uid = meta.uid(self._nodes.informer.get(name) or {})
        if uid in self._operated:
            self.controller.enqueue_key(uid)

    async def _reconcile(self, uid: str) -> None:
        operated = self._operated[uid]
        owner = operated["owner"]
        if not missing(operated["pods"], self._pods.store.by_index("owner", uid)):
            return
        is_mirror = owner["kind"] == "Node"
        if is_mirror and not self._nodes.working(owner["name"]):
            return
        if not await self._is_owner_alive(operated):
            return
        # The cache may not show the pods of the last call yet.
        for pod in missing(operated["pods"], await self._present(operated)):
            await self._create(pod, owner)
            if not is_mirror:
                self._caveats.caveat(owner, caveats.Reason.OPERATOR_GUESSED, _GUESS)

    async def _is_owner_alive(self, operated: Operated) -> bool:
        if not operated["path"]:  # The input lacks it, so the user cannot have deleted it.
            return True
        try:
            owner = await self._client.request("GET", operated["path"])
        except ApiError as error:
            if not is_not_found(error):
                raise
            return False
        return meta.uid(owner) == operated["owner"]["uid"] and not meta.is_being_deleted(owner)

    async def _present(self, operated: Operated) -> list[k8s.Pod]:
        uid = operated["owner"]["uid"]
        if all("name" in pod["metadata"] for pod in operated["pods"]):  # The server refuses a second one by itself.
            return self._pods.store.by_index("owner", uid)
        pods, _ = await self._client.list_all(resources.PODS, operated["owner"]["namespace"])
        return [pod for pod in pods if uid in by_controller_uid(pod)]

    async def _create(self, pod: k8s.Pod, owner: k8s.ObjectReference) -> None:
        try:
            await self._client.create(resources.PODS, meta.namespace(pod), pod)
        except ApiError as error:
            if is_already_exists(error):
                return
            # A quota, or a webhook without pods, would refuse the real operator too.
            self._events.event(owner, WARNING, "FailedCreate", f"Error creating: {error}")
            await self._events.flush()
            raise NotYetError(str(error)) from error


def missing(wanted: Sequence[k8s.Pod], present: Sequence[k8s.Pod]) -> list[k8s.Pod]:
    """Pure: return the wanted pods that have to be created."""
    names = {meta.name(pod) for pod in present}
    live = [pod for pod in present if not pod_spec.is_deleted(pod) and not pod_spec.is_finished(pod["status"])]
    spare = Counter(pod["metadata"].get("generateName") for pod in live)
    places = [_place(pod) for pod in live]
    found = []
    # Pods with one prefix may differ. Those that are still there must use up the count first.
    for pod in sorted(wanted, key=lambda one: _place(one) not in places):
        prefix = pod["metadata"].get("generateName")
        if prefix and spare[prefix]:
            spare[prefix] -= 1
        elif prefix or meta.name(pod) not in names:
            found.append(pod)
    return found


def _place(pod: k8s.Pod) -> list[object]:
    """Return what ties a pod to some nodes."""
    spec = pod["spec"]
    claims = [one["persistentVolumeClaim"] for one in spec.get("volumes") or () if "persistentVolumeClaim" in one]
    return [claims, spec.get("nodeSelector"), get_in(spec, "affinity", "nodeAffinity")]
