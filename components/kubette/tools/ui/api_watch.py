"""Watches the API's nodes, pods, workloads, services and leases for the world, and reports whether it responds."""

import asyncio
import contextlib
import re
from collections.abc import Callable, Mapping

from kubette.api import releases
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Kind, Object
from kubette.apimachinery.status import ApiError
from kubette.client import kubeconfig, resources, rest
from kubette.client.reflector import Reflector
from kubette.client.resources import Resource
from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.ui import confirmations, summaries, things
from kubette.tools.ui.world import World

SHOWN: dict[Resource, type[things.ApiObject]] = {
    resources.NODES: things.Node,
    resources.PODS: things.Pod,
    resources.DEPLOYMENTS: things.Deployment,
    resources.REPLICASETS: things.ReplicaSet,
    resources.STATEFULSETS: things.StatefulSet,
    resources.DAEMONSETS: things.DaemonSet,
    resources.SERVICES: things.Service,
    resources.PODDISRUPTIONBUDGETS: things.Budget,
    resources.LEASES: things.Lease,
}
# These are watched only in order to follow a request's journey.
ON_THE_WAY = (resources.JOBS, resources.ENDPOINTSLICES)
ASK_EVERY_S = 2.0
ASK_TIMEOUT_S = 5.0
RENEW_S = 120.0
SETTLING_S = 30.0
_DISTURBING = ("fault/", "machine/", "api/", "stale/", "expired/")  # A watch that hangs also makes leases look old.
_FAILED_CHECK = re.compile(r"\[-\](\S+)")


class ApiWatch:
    """Feeds the API's objects into the world.

    `api` is the client while there is a kubeconfig; `taps` are given every event's object.
    """

    def __init__(self, cluster_dir: layout.Layout, world: World) -> None:
        self._cluster_dir = cluster_dir
        self._world = world
        self.api: rest.Client | None = None
        self.taps: list[Callable[[Resource, Object], None]] = []
        self.renewals = confirmations.Renewals()
        self._disturbed_at = -SETTLING_S
        self._responded_at: float | None = None
        world.listeners.append(self._changed)

    async def run(self) -> None:
        while True:
            try:
                cluster = self._cluster_dir.load()
                path = admin_kubeconfig.of_cluster(self._cluster_dir, cluster)
                minor = releases.parse(cluster.kubernetes_version).minor
                await self._follow(kubeconfig.from_file(str(path)), path.stat().st_mtime_ns, minor)
            except (CommandError, spec.SpecError, kubeconfig.KubeconfigError, OSError) as error:
                self._say(str(error))
                await asyncio.sleep(ASK_EVERY_S)

    def _changed(self, key: str, _: object) -> None:
        if key.startswith(_DISTURBING):
            self._disturbed_at = SYSTEM_CLOCK.monotonic()

    def _say(self, trouble: str, unready: str = "") -> None:
        now = SYSTEM_CLOCK.wall()
        if not trouble:
            self._responded_at = now
        api = things.Api(trouble=trouble, unready=unready, since=self._responded_at if trouble else None)
        self._world.replace(things.Api, [api], now)

    async def _ask(self, api: rest.Client) -> None:
        """Try a read that needs etcd's quorum. Its revision also shows whether etcd has gone back in time."""
        known = self._world.revision
        try:
            listed = await api.request("GET", resources.NAMESPACES.path(), {"limit": "1"}, timeout_s=ASK_TIMEOUT_S)
            responded_at = SYSTEM_CLOCK.wall()
            unready = await _unready(api)
        except rest.FAILURES as error:
            self._say(str(error) or type(error).__name__)
            return
        if _revision(listed) < known:
            self._world.rewind(_revision(listed), SYSTEM_CLOCK.wall())
        else:
            self._world.advance(_revision(listed), responded_at)
        self._say("", unready)

    async def _follow(self, config: kubeconfig.ClientConfig, written_at_ns: int, minor: int) -> None:
        """Watch the API until the kubeconfig is written. Each boot writes it, and may take resource versions back."""
        async with rest.Client(config, user_agent="kubette-ui", resumes_watches=False) as api, tasks.Scope() as scope:
            self.api = api
            try:
                for resource in (*SHOWN, *ON_THE_WAY):
                    if resource is not resources.LEASES:
                        sink = _Sink(resource, self._world, self.taps, minor)
                        scope.start(self._reflect(Reflector(api, resource, sink)))
                leaders = _Sink(resources.LEASES, self._world, self.taps, minor)
                for namespace, shown in (("kube-system", leaders), (confirmations.NODE_LEASES, None)):
                    leases = _LeaseSink(self._cluster_dir, namespace, self.renewals, shown)
                    scope.start(self._reflect(Reflector(api, resources.LEASES, leases, namespace)))
                while self._cluster_dir.kubeconfig.stat().st_mtime_ns == written_at_ns:
                    await self._ask(api)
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


async def _unready(api: rest.Client) -> str:
    """Return the checks of readiness that the API server fails."""
    try:
        await api.request_bytes("GET", "/readyz", timeout_s=ASK_TIMEOUT_S)
    except ApiError as error:
        return ", ".join(_FAILED_CHECK.findall(str(error))) or str(error)
    return ""


class _Sink:
    def __init__(
        self, resource: Resource, world: World, taps: list[Callable[[Resource, Object], None]], minor: int
    ) -> None:
        self._resource = resource
        self._world = world
        self._taps = taps
        self._minor = minor
        self._kind = SHOWN.get(resource)

    def replace(self, objects: list[Object]) -> None:
        if self._kind:
            now = SYSTEM_CLOCK.wall()
            self._world.replace(self._kind, [summaries.of(self._kind, obj, self._minor) for obj in objects], now)
            if self._world.revision:  # The first one must be etcd's own. That of an old object may be compacted.
                self._world.advance(max(map(_revision, objects), default=0), now)

    def apply(self, kind: str, obj: Object) -> None:
        for tap in self._taps:
            tap(self._resource, obj)
        if self._kind and kind == "DELETED":
            self._world.remove(summaries.key(self._kind.kind, obj), SYSTEM_CLOCK.wall(), _revision(obj))
        elif self._kind:
            self._world.put(summaries.of(self._kind, obj, self._minor), SYSTEM_CLOCK.wall(), _revision(obj))


class _LeaseSink:
    """Notes the renewals of one namespace's leases, and passes the leases on to `shown`."""

    def __init__(
        self, cluster_dir: layout.Layout, namespace: str, renewals: confirmations.Renewals, shown: _Sink | None
    ) -> None:
        self._cluster_dir = cluster_dir
        self._namespace = namespace
        self._renewals = renewals
        self._shown = shown

    def replace(self, objects: list[Object]) -> None:
        now = SYSTEM_CLOCK.wall()
        cluster_now = clocks.read_for_follower(self._cluster_dir).wall_at(now)
        self._renewals.replace(self._namespace, objects, now, cluster_now)
        if self._shown:
            self._shown.replace(objects)

    def apply(self, kind: str, obj: Object) -> None:
        if kind == "DELETED":
            self._renewals.forget(obj)
        else:
            self._renewals.note(obj, SYSTEM_CLOCK.wall())
        if self._shown:
            self._shown.apply(kind, obj)


def _revision(obj: Mapping[str, object]) -> int:
    with contextlib.suppress(ValueError):
        return int(meta.resource_version(obj))
    return 0
