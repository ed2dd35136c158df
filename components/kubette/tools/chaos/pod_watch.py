"""Follows the pods and Services of a cluster for a fault, in a thread of its own."""

import asyncio
import concurrent.futures
import threading
from collections.abc import Callable

from kubette.client import informer, kubeconfig, resources, rest
from kubette.machines import layout
from kubette.stdx.tasks import Scope
from kubette.tools.chaos import names
from kubette.tools.chaos.pod_groups import Snapshot

SYNC_TIMEOUT_S = 15.0
LOOK_S = 0.02  # Changes that come closer together make one snapshot.


class PodWatch:
    """A watch of the pods and Services.

    `snapshot` is the latest state, and stays as it is while the API is unavailable. The watch ends when `over` is set.
    The constructor waits for the first state, and raises ChaosError if it does not come.
    """

    def __init__(self, cluster_dir: layout.Layout, over: threading.Event, on_change: Callable[[], None]) -> None:
        self.snapshot = Snapshot()
        self._over = over
        self._on_change = on_change
        self._has_changed = True
        self._synced = concurrent.futures.Future[None]()
        try:
            config = kubeconfig.from_file(str(cluster_dir.kubeconfig))
        except kubeconfig.KubeconfigError as error:
            raise names.ChaosError(f"cannot list the pods: {error}") from None
        threading.Thread(target=asyncio.run, args=[self._follow(config)], daemon=True).start()
        try:
            self._synced.result(SYNC_TIMEOUT_S)
        except TimeoutError:
            raise names.ChaosError("cannot list the pods: the API does not respond") from None

    def _note_change(self, _: object) -> None:
        self._has_changed = True

    async def _follow(self, config: kubeconfig.ClientConfig) -> None:
        async with rest.Client(config, user_agent="kubette-chaos") as client, Scope() as scope:
            factory = informer.InformerFactory(client)
            pods = factory.informer(resources.PODS)
            services = factory.informer(resources.SERVICES)
            slices = factory.informer(resources.ENDPOINTSLICES)
            everything = (pods, services, slices)
            for each in everything:
                each.on_change(self._note_change)
            factory.start(scope)
            while not self._over.is_set():
                if self._has_changed and all(each.has_synced for each in everything):
                    self._has_changed = False
                    self.snapshot = Snapshot(pods.list(), services.list(), slices.list())
                    if not self._synced.done():
                        self._synced.set_result(None)
                    self._on_change()
                await asyncio.sleep(LOOK_S)
