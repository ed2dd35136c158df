"""Empties a node as `kubectl drain --ignore-daemonsets --delete-emptydir-data --force` does (kubectl/pkg/drain)."""

import asyncio

from kubette.api import drains, mirror_pod
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError, is_namespace_terminating, is_not_found
from kubette.client import resources
from kubette.client.rest import Client
from kubette.rehearsal.night.witness import Witness

FLAGS = "--ignore-daemonsets --delete-emptydir-data --force"
_RETRY_S = 5.0


def is_evicted(pod: k8s.Pod, daemon_sets: set[str]) -> bool:
    """Pure: return whether kubectl evicts a pod. `daemon_sets` has the keys of those that exist."""
    return not mirror_pod.is_mirror(pod) and drains.daemon_set_of(pod) not in daemon_sets


class Eviction:
    """The eviction of one pod. `error` is the last refusal, and `is_over` says that kubectl no longer waits."""

    def __init__(self, client: Client, witness: Witness, pod: k8s.Pod) -> None:
        self.pod = pod
        self.error: ApiError | None = None
        self.was_refused = False
        self.is_over = False
        self._client = client
        self._witness = witness

    @property
    def has_succeeded(self) -> bool:
        return self.is_over and self.error is None

    async def run(self) -> None:
        if await self._maybe_evict():
            self._witness.note_progress()
            while meta.uid(self._witness.pods.get(meta.key(self.pod)) or {}) == meta.uid(self.pod):
                await self._witness.next_change().wait()
        self.is_over = True
        self._witness.note_progress()

    async def _maybe_evict(self) -> bool:
        while True:
            change = self._witness.next_change()
            self.error = await self._ask()
            if self.error is None:
                return True
            if self.error.code != 429 and not is_namespace_terminating(self.error):
                return False
            self.was_refused = True
            await asyncio.sleep(_RETRY_S)
            await change.wait()  # Until then, the response would be the same.

    async def _ask(self) -> ApiError | None:
        namespace = meta.namespace(self.pod)
        name = meta.name(self.pod)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": namespace}}
        try:
            await self._client.request("POST", resources.PODS.path(namespace, name, "eviction"), body=eviction)
        except ApiError as error:
            return None if is_not_found(error) else error
        return None
