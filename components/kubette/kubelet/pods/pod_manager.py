"""The pods this node shall run, from all sources, and which mirror stands for which static pod (kubelet/pod).

It only holds state, and the caller that changes it notifies the workers. Keys: uid for pods, `name_namespace` to pair a
static pod with its mirror.
"""

from kubette.apimachinery import k8s
from kubette.kubelet.pods import pod_spec


class PodManager:
    """Holds the static pods and the API's pods that shall run here. Mirror pods are kept apart."""

    def __init__(self) -> None:
        self._pods: dict[str, k8s.Pod] = {}
        self._mirrors: dict[str, k8s.Pod] = {}

    def put(self, pod: k8s.Pod) -> None:
        if pod_spec.is_mirror(pod):
            self._mirrors[pod_spec.full_name(pod)] = pod
        else:
            self._pods[pod_spec.uid(pod)] = pod

    def remove(self, pod: k8s.Pod) -> None:
        if pod_spec.is_mirror(pod):
            known = self._mirrors.get(pod_spec.full_name(pod))
            if known is not None and pod_spec.uid(known) == pod_spec.uid(pod):
                del self._mirrors[pod_spec.full_name(pod)]
        else:
            self._pods.pop(pod_spec.uid(pod), None)

    def get(self, uid: str) -> k8s.Pod | None:
        return self._pods.get(uid)

    def pods(self) -> list[k8s.Pod]:
        return list(self._pods.values())

    def mirrors(self) -> list[k8s.Pod]:
        return list(self._mirrors.values())

    def mirror_of(self, pod: k8s.Pod) -> k8s.Pod | None:
        return self._mirrors.get(pod_spec.full_name(pod))

    def static_of(self, mirror: k8s.Pod) -> k8s.Pod | None:
        """Return the static pod a mirror stands for."""
        wanted = pod_spec.full_name(mirror)
        return next((p for p in self._pods.values() if pod_spec.is_static(p) and pod_spec.full_name(p) == wanted), None)

    def find(self, namespace: str, name: str) -> k8s.Pod | None:
        """Find a pod by its name in the API. A static pod has its mirror's name."""
        return next((p for p in self._pods.values() if pod_spec.key(p) == f"{namespace}/{name}"), None)

    def find_uid(self, uid: str) -> k8s.Pod | None:
        """Find a pod by its own UID or its mirror's."""
        if uid in self._pods:
            return self._pods[uid]
        mirror = next((m for m in self._mirrors.values() if pod_spec.uid(m) == uid), None)
        return self.static_of(mirror) if mirror is not None else None

    def api_pod(self, pod: k8s.Pod) -> k8s.Pod | None:
        """Return the pod's object in the API, which for a static pod is its mirror."""
        return self.mirror_of(pod) if pod_spec.is_static(pod) else self._pods.get(pod_spec.uid(pod))
