"""Shows the static pods in the API server: creates and deletes their mirrors (kubelet/pod's mirror client).

Runs beside the workers: static pods do not wait for an API server, because one of them is the API server.
"""

import asyncio
from collections.abc import Callable

from kubette.apimachinery import k8s, status
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base import logs
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.sources import static_pods

log = logs.logger(__name__)

RETRY_S = 1.0


class MirrorPods:
    """Keeps one mirror pod for each static pod.

    `node` returns the Node. `ready` says that all sources were read, so that a lone mirror is an orphan.
    As upstream, a pod that `is_rejected` gets no mirror, but keeps one that it has.
    """

    def __init__(
        self,
        client: Client,
        pods: PodManager,
        node: Callable[[], k8s.Node | None],
        ready: Callable[[], bool],
        is_rejected: Callable[[str], bool],
    ) -> None:
        self._client = client
        self._pods = pods
        self._node = node
        self._ready = ready
        self._is_rejected = is_rejected
        self._wake = asyncio.Event()

    def poke(self) -> None:
        """Request a sync after a static pod, a mirror pod or the node has changed."""
        self._wake.set()

    async def run(self) -> None:
        """Keep the mirror pods in line with the static pods until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            if not await self._sync():
                await asyncio.sleep(RETRY_S)
                self._wake.set()

    async def _sync(self) -> bool:
        node = self._node()
        if node is None or not self._ready():
            # We are poked when the Node appears, and when the sources are ready.
            return True
        done = True
        for pod in [p for p in self._pods.pods() if pod_spec.is_static(p) and not self._is_rejected(pod_spec.uid(p))]:
            mirror = self._pods.mirror_of(pod)
            try:
                if mirror is None:
                    await self._create(pod, node)
                elif pod_spec.is_deleted(mirror) or not static_pods.is_mirror_of(mirror, pod):
                    log.v(2, "Trying to delete mirror pod", pod=pod_spec.key(mirror))
                    await self._delete(mirror)
                    # The new mirror pod is created when the watch reports this deletion.
            except (ApiError, TransportError) as error:
                log.v(2, "Failed to sync mirror pod", pod=pod_spec.key(pod), err=error)
                done = False
        for mirror in self._pods.mirrors():
            if self._pods.static_of(mirror) is None:
                try:
                    await self._delete(mirror)
                except (ApiError, TransportError) as error:
                    log.v(2, "Failed to delete orphaned mirror pod", pod=pod_spec.key(mirror), err=error)
                    done = False
        return done

    async def _create(self, pod: k8s.Pod, node: k8s.Node) -> None:
        try:
            await self._client.create(resources.PODS, pod_spec.namespace(pod), static_pods.mirror_of(pod, node))
            log.v(2, "Created mirror pod", pod=pod_spec.key(pod))
        except ApiError as error:
            if not status.is_already_exists(error):
                raise

    async def _delete(self, mirror: k8s.Pod) -> None:
        try:
            namespace = pod_spec.namespace(mirror)
            name = pod_spec.name(mirror)
            await self._client.delete(resources.PODS, namespace, name, grace_period_s=0, uid=pod_spec.uid(mirror))
        except ApiError as error:
            if not status.is_not_found(error) and not status.is_conflict(error):
                raise
