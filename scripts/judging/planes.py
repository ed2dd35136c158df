"""A whole control plane without machines: its processes, and a watched view of its objects by story."""

import contextlib
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

from harness.kube_api import apiserver, current_etcd
from judging import story
from judging.played_kubelets import PlayedKubelets
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.informer import InformerFactory
from kubette.client.resources import Resource
from kubette.client.rest import Client
from kubette.stdx.tasks import Scope

WATCHED = (
    *(
        resources.DEPLOYMENTS,
        resources.REPLICASETS,
        resources.STATEFULSETS,
        resources.DAEMONSETS,
        resources.CONTROLLERREVISIONS,
    ),
    *(resources.JOBS, resources.CRONJOBS, resources.HORIZONTALPODAUTOSCALERS, resources.PODDISRUPTIONBUDGETS),
    *(resources.PODS, resources.NODES, resources.CONFIGMAPS, resources.RESOURCEQUOTAS),
    *(resources.PERSISTENTVOLUMECLAIMS, resources.PERSISTENTVOLUMES),
)
# Periodic work is made frequent. Nodes send no heartbeats here, so they get a day of grace.
MANAGER_FLAGS = (
    "--horizontal-pod-autoscaler-sync-period=1s",
    "--pvclaimbinder-sync-period=2s",
    "--node-monitor-period=1s",
    "--node-monitor-grace-period=24h",
    "--node-eviction-rate=100",
)
UNTHROTTLED = ("--kube-api-qps=1000", "--kube-api-burst=1000")


@contextlib.contextmanager
def running(directory: Path, program: Callable[[str], list[str]]) -> Iterator[apiserver.Server]:
    """Run an API server, a controller manager and a scheduler.

    `program` returns the command for each of their names.
    """
    with contextlib.ExitStack() as stack:
        flags = ["--disable-admission-plugins=ServiceAccount"]
        server = stack.enter_context(
            apiserver.running(directory, flags, etcd_program=current_etcd.command(), program=program("kube-apiserver"))
        )
        common = [f"--kubeconfig={server.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        if program is apiserver.real:
            common += UNTHROTTLED
        processes = {}
        for name, own in (("kube-controller-manager", MANAGER_FLAGS), ("kube-scheduler", ())):
            log = stack.enter_context((directory / f"{name}.log").open("w"))
            processes[name] = stack.enter_context(
                subprocess.Popen([*program(name), *common, *own], stdout=log, stderr=log)
            )
            stack.callback(processes[name].kill)
        try:
            yield server
        finally:
            for name, process in processes.items():
                assert process.poll() is None, f"{name} ended:\n{(directory / f'{name}.log').read_text()[-2000:]}"


def _story_of(obj: Object) -> str:
    return meta.namespace(obj) or meta.labels(obj).get(story.LABEL, "")


class Plane:
    """One side of the comparison."""

    def __init__(self, client: Client, factory: InformerFactory) -> None:
        self.client = client
        self._changed_at: dict[str, float] = {}
        self._caches = {
            resource: factory.informer(resource, indexers={"story": lambda obj: [_story_of(obj)]})
            for resource in WATCHED
        }
        for cache in self._caches.values():
            cache.on_change(lambda obj: self.note_change(_story_of(obj)))

    def note_change(self, story_name: str) -> None:
        self._changed_at[story_name] = time.monotonic()

    def quiet_s(self, story_name: str) -> float:
        """Return how long no object of the story has changed."""
        return time.monotonic() - self._changed_at.get(story_name, 0.0)

    async def wait_responsive(self) -> None:
        """Wait until the garbage collector has removed a probe.

        It is the last controller to start, and it shows that a busy side is keeping up.
        """
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "absent", "uid": "absent"}
        metadata = {"generateName": "probe-", "ownerReferences": [owner]}
        probe = await self.client.create(resources.CONFIGMAPS, "kube-system", {"metadata": metadata})
        watch = self.client.watch(
            resources.CONFIGMAPS,
            "kube-system",
            field_selector=f"metadata.name={meta.name(probe)}",
            resource_version=meta.resource_version(probe),
            timeout_s=120,
        )
        async with watch as events:
            async for kind, _ in events:
                if kind == "DELETED":
                    return
        raise TimeoutError("a controller manager did nothing for two minutes")

    def objects(self, story_name: str) -> dict[Resource, list[Object]]:
        return {resource: cache.store.by_index("story", story_name) for resource, cache in self._caches.items()}


@contextlib.asynccontextmanager
async def connected(server: apiserver.Server) -> AsyncIterator[Plane]:
    """Watch the control plane and play its kubelets. The block begins when its controllers work."""
    async with Client(kubeconfig.from_file(str(server.kubeconfig))) as client, Scope() as scope:
        factory = InformerFactory(client)
        plane = Plane(client, factory)
        kubelets = PlayedKubelets(client, factory.informer(resources.PODS))
        factory.start(scope)
        scope.start(kubelets.run())
        await factory.wait_synced()
        for resource, obj in story.shared_objects():
            await client.create(resource, "", obj)
        await plane.wait_responsive()
        try:
            yield plane
        finally:
            await scope.cancel()
