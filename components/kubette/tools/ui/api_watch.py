"""Watches the API's nodes, pods, workloads, services and leaders for the world, and reports whether it responds."""

import asyncio
import contextlib
from collections.abc import Callable, Mapping

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Kind, Object
from kubette.client import kubeconfig, resources, rest
from kubette.client.reflector import Reflector
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.ui import summaries
from kubette.tools.ui.world import World

SHOWN = (
    resources.NODES,
    resources.PODS,
    resources.DEPLOYMENTS,
    resources.STATEFULSETS,
    resources.DAEMONSETS,
    resources.SERVICES,
    resources.LEASES,
)
# These are watched only in order to follow a request's journey.
ON_THE_WAY = (resources.REPLICASETS, resources.JOBS, resources.ENDPOINTSLICES)
ASK_EVERY_S = 2.0
ASK_TIMEOUT_S = 5.0
RENEW_S = 120.0
SETTLING_S = 30.0
_DISTURBING = ("fault/", "machine/", "api/")


class ApiWatch:
    """Feeds the API's objects into the world.

    `api` is the client while there is a kubeconfig; `taps` are given every event's object.
    """

    def __init__(self, cluster_dir: layout.Layout, world: World) -> None:
        self._cluster_dir = cluster_dir
        self._world = world
        self.api: rest.Client | None = None
        self.taps: list[Callable[[Resource, Object], None]] = []
        self._disturbed_at = -SETTLING_S
        world.listeners.append(self._changed)

    async def run(self) -> None:
        while True:
            try:
                path = admin_kubeconfig.of_cluster(self._cluster_dir, self._cluster_dir.load())
                await self._follow(kubeconfig.from_file(str(path)), path.stat().st_mtime_ns)
            except (CommandError, spec.SpecError, kubeconfig.KubeconfigError, OSError) as error:
                self._say(str(error))
                await asyncio.sleep(ASK_EVERY_S)

    def _changed(self, key: str) -> None:
        if key.startswith(_DISTURBING):
            self._disturbed_at = SYSTEM_CLOCK.monotonic()

    def _say(self, trouble: str) -> None:
        self._world.replace("api/", {"api/": {"kind": "api", "trouble": trouble}}, SYSTEM_CLOCK.wall())

    async def _follow(self, config: kubeconfig.ClientConfig, written_at_ns: int) -> None:
        """Watch the API until the kubeconfig is written. Each boot writes it, and may take resource versions back."""
        async with rest.Client(config, user_agent="kubette-ui") as api, tasks.Scope() as scope:
            self.api = api
            try:
                for resource in (*SHOWN, *ON_THE_WAY):
                    namespace = "kube-system" if resource is resources.LEASES else ""
                    scope.start(
                        self._reflect(Reflector(api, resource, _Sink(resource, self._world, self.taps), namespace))
                    )
                while self._cluster_dir.kubeconfig.stat().st_mtime_ns == written_at_ns:
                    self._say(await _trouble(api))
                    await asyncio.sleep(ASK_EVERY_S)
            finally:
                self.api = None

    async def _reflect(self, reflector: Reflector[Kind]) -> None:
        """Run a reflector, and reopen its watch from where it was at intervals, which are short after a fault.

        A server that is paused, or cut off from etcd, keeps its watches open and sends nothing.
        """
        while True:
            async with tasks.Scope() as scope:
                scope.start(reflector.run())
                opened = SYSTEM_CLOCK.monotonic()
                while True:
                    await asyncio.sleep(ASK_TIMEOUT_S)
                    now = SYSTEM_CLOCK.monotonic()
                    is_watching = bool(reflector.resource_version)  # a list has its own time limit
                    if is_watching and (now - opened > RENEW_S or now - self._disturbed_at < SETTLING_S):
                        break


async def _trouble(api: rest.Client) -> str:
    """Return why the API fails a read that needs etcd's quorum, or an empty string."""
    try:
        await api.request("GET", resources.NAMESPACES.path(name="kube-system"), timeout_s=ASK_TIMEOUT_S)
    except rest.FAILURES as error:
        return str(error) or type(error).__name__
    return ""


class _Sink:
    def __init__(self, resource: Resource, world: World, taps: list[Callable[[Resource, Object], None]]) -> None:
        self._resource = resource
        self._world = world
        self._taps = taps
        self._kind = resource.kind.lower()

    def replace(self, objects: list[Object]) -> None:
        if self._resource in SHOWN:
            things = {summaries.key(self._kind, obj): summaries.of(self._kind, obj) for obj in objects}
            self._world.replace(f"{self._kind}/", things, SYSTEM_CLOCK.wall(), max(map(_revision, objects), default=0))

    def apply(self, kind: str, obj: Object) -> None:
        for tap in self._taps:
            tap(self._resource, obj)
        if self._resource in SHOWN:
            thing = None if kind == "DELETED" else summaries.of(self._kind, obj)
            self._world.put(summaries.key(self._kind, obj), thing, SYSTEM_CLOCK.wall(), _revision(obj))


def _revision(obj: Mapping[str, object]) -> int:
    with contextlib.suppress(ValueError):
        return int(meta.resource_version(obj))
    return 0
