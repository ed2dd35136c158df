"""Remembers the pods that a controller has deleted, until its cache shows that."""

from kubette.apimachinery import k8s, meta
from kubette.client.informer import Handler, Informer
from kubette.stdx import derived


class OwnDeletions:
    """A second deletion would change nothing, but it would be counted and recorded as an event again."""

    def __init__(self, pods: Informer[k8s.Pod]) -> None:
        self._pods = pods
        self._uids = derived.Dict[str, str]()  # by the pod's key
        pods.add_handler(Handler(on_update=lambda _, new: self._updated(new), on_delete=self._forget))

    def note(self, pod: k8s.Pod) -> None:
        """Record a deletion that the API server has accepted."""
        cached = self._pods.get(meta.key(pod))
        if cached is not None and meta.uid(cached) == meta.uid(pod) and not meta.is_being_deleted(cached):
            self._uids[meta.key(pod)] = meta.uid(pod)

    def is_unseen(self, pod: k8s.Pod) -> bool:
        """Return whether the pod has been deleted, although the cache does not show it yet."""
        return self._uids.get(meta.key(pod)) == meta.uid(pod)

    def _updated(self, pod: k8s.Pod) -> None:
        if meta.is_being_deleted(pod) or not self.is_unseen(pod):
            self._forget(pod)

    def _forget(self, pod: k8s.Pod) -> None:
        self._uids.pop(meta.key(pod), None)
