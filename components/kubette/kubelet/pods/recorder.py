"""Records events about pods, containers and the node. A standalone kubelet drops them."""

from kubette.apimachinery import k8s
from kubette.client.events import CaveatRecorder, Recorder
from kubette.kubelet.pods import pod_spec

NORMAL = "Normal"
WARNING = "Warning"


class EventRecorder:
    """Records events in upstream's form. As upstream, those of a static pod carry the static pod's UID."""

    def __init__(self, sink: Recorder | None, node_name: str, caveats: CaveatRecorder | None = None) -> None:
        self._caveats = caveats
        self._sink = sink
        self._node = {"kind": "Node", "name": node_name, "uid": node_name}

    def follow_uid(self, node: k8s.Node) -> None:
        """Let the node's events name its first UID. Until then they have its name, by which kubectl also searches."""
        if self._node["uid"] == self._node["name"]:
            self._node = {**self._node, "uid": node["metadata"]["uid"]}

    def pod(
        self,
        pod: k8s.Pod,
        type: str,
        reason: str,
        message: str,
        container: str = "",
        annotations: dict[str, str] | None = None,
    ) -> None:
        if self._sink is None:
            return
        field_path = pod_spec.field_path(pod, container) if container else ""
        self._sink.event(_reference(pod), type, reason, message, annotations, field_path=field_path)

    def claim(self, claim: k8s.PersistentVolumeClaim, type: str, reason: str, message: str) -> None:
        if self._sink is not None:
            self._sink.event({**claim, "kind": "PersistentVolumeClaim", "apiVersion": "v1"}, type, reason, message)

    def caveat(self, pod: k8s.Pod, reason: str, message: str, container: str = "") -> None:
        if self._caveats is not None:
            field_path = pod_spec.field_path(pod, container) if container else ""
            self._caveats.caveat(_reference(pod), reason, message, field_path)

    def claim_caveat(self, claim: k8s.PersistentVolumeClaim, reason: str, message: str) -> None:
        if self._caveats is not None:
            self._caveats.caveat({**claim, "kind": "PersistentVolumeClaim", "apiVersion": "v1"}, reason, message)

    def node(self, type: str, reason: str, message: str) -> None:
        if self._sink is not None:
            self._sink.event(self._node, type, reason, message)

    def node_caveat(self, reason: str, message: str) -> None:
        if self._caveats is not None:
            self._caveats.caveat(self._node, reason, message)


def _reference(pod: k8s.Pod) -> k8s.ObjectReference:
    metadata = pod["metadata"]
    uid = pod_spec.uid(pod)
    if pod_spec.is_static(pod):
        # The API server knows only the mirror pod. Upstream's events use the static pod's hash as the UID.
        uid = pod_spec.annotations(pod).get(pod_spec.CONFIG_HASH, uid)
    reference: k8s.ObjectReference = {
        "kind": "Pod",
        "namespace": pod_spec.namespace(pod),
        "name": pod_spec.name(pod),
        "uid": uid,
        "apiVersion": "v1",
    }
    if metadata.get("resourceVersion"):
        reference["resourceVersion"] = metadata["resourceVersion"]
    return reference
