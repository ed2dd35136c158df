"""Builds the components of a simulation, and runs them."""

import asyncio
import functools
import gc
import os
import pickle
import random
import signal
import sys
from collections.abc import Callable, Coroutine, Mapping
from typing import TYPE_CHECKING, TypeVar, cast

from kubette.api.copies.record import Original
from kubette.apimachinery.objects import Object
from kubette.client.informer import InformerFactory
from kubette.component_base import logs, version
from kubette.component_base.monitoring.metrics import Registry
from kubette.importer import guesses, settings
from kubette.importer.gaps import Gaps
from kubette.importer.survey import Survey
from kubette.kernel import syscalls
from kubette.kube_apiserver import app as api_server
from kubette.kube_apiserver import config as api_config
from kubette.kube_apiserver.auth.interfaces import PRIVILEGED_GROUP, UserInfo
from kubette.kube_apiserver.bootstrap import objects
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_controller_manager import app as controller_manager
from kubette.kube_controller_manager.context import Context
from kubette.kube_scheduler import app as scheduler
from kubette.kube_scheduler import config as scheduler_config
from kubette.kube_scheduler.metrics import Metrics
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.hollow.adopted import app as hollow_nodes
from kubette.kubelet.hollow.adopted.behaviour import Pace
from kubette.program_options.kube_apiserver import options as api_options
from kubette.program_options.kube_controller_manager import controllers
from kubette.program_options.kube_controller_manager import options as controller_options
from kubette.program_options.kube_scheduler import options as scheduler_options
from kubette.rehearsal.simulation import direct_client, skipping_loop, staging
from kubette.rehearsal.simulation.memory_etcd import MemoryEtcd
from kubette.stdx import forking
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

if TYPE_CHECKING:
    from kubette import etcd_client

T = TypeVar("T")

_API_FLAGS = {
    "advertise-address": "192.0.2.1",
    "allow-privileged": "true",
    "authorization-mode": "AlwaysAllow",
    "enable-priority-and-fairness": "false",
    "etcd-servers": "http://simulation",
    "max-mutating-requests-inflight": "0",
    "max-requests-inflight": "0",
    "runtime-config": "api/all=true",
}
_ACCOUNT_GROUPS = ("system:serviceaccounts", "system:serviceaccounts:kube-system")


class Simulation:
    """A copy that runs while something is played on it. A process can have only one, because it takes over the clock.

    Nodes count as lost after `silence_s`, and send two heartbeats in that time. Each heartbeat is work, so the caller
    chooses as long a time as it can.
    """

    def __init__(self, survey: Survey, gaps: Gaps, original: Original, silence_s: int) -> None:
        os.environ[version.VARIABLE] = str(survey.contents.release)
        time = skipping_loop.Time(survey.taken_at or SYSTEM_CLOCK.wall())
        SYSTEM_CLOCK.simulate(time)
        log = _BugLog()
        logs.set_sink(log)
        self.bugs = log.bugs.keys()
        staging.slow_down(original, survey)
        self._survey = survey
        self._original = original
        self._silence_s = silence_s
        self._flags = settings.flags(survey, gaps)
        self._loop = skipping_loop.SkippingLoop(time)
        self.listeners: list[Callable[[Object], None]] = []  # Each gets every Event.
        etcd = cast("etcd_client.Client", MemoryEtcd(staging.values(survey)))
        embedding = api_server.Embedding(etcd, direct_client.Authenticator(), random.Random(0))
        options = api_options.flag_set().parse(_words(self._flags["kube-apiserver"] | _API_FLAGS))
        self._server = api_server.App(api_config.load(options), original, embedding=embedding)
        self.client = self._client("kubernetes-admin", PRIVILEGED_GROUP)
        self._followers: list[InformerFactory] = []
        self._components = self._loop.create_task(self._run())
        gc.freeze()
        gc.set_threshold(50_000, 20, 100)  # Only finished tasks and errors leave cycles.
        gc.enable()

    def follow(self, informers: InformerFactory) -> None:
        """Start these informers with the components. Call this before anything is played."""
        self._followers.append(informers)

    def play(self, work: Coroutine[None, None, T]) -> T:
        """Let the copy run until `work` has ended. The failure of a component is raised."""
        task = self._loop.create_task(work)
        self._loop.run_until_complete(asyncio.wait([task, self._components], return_when=asyncio.FIRST_COMPLETED))
        if self._components.done():
            self._components.result()
        return task.result()

    def play_aside(self, work: Callable[[], Coroutine[None, None, T]]) -> T:
        """Play in a child process, so that this copy stays as it is."""
        reading, writing = os.pipe()
        gc.freeze()  # A collection would make the child copy every page.
        child = forking.start(functools.partial(self._play_as_child, work, writing))
        os.close(writing)
        with open(reading, "rb") as pipe:
            sent = pipe.read()
        if forking.wait(child):
            raise MemoryError
        result: T | Exception = pickle.loads(sent)
        if isinstance(result, Exception):
            raise result
        return result

    def _play_as_child(self, work: Callable[[], Coroutine[None, None, T]], writing: int) -> None:
        syscalls.prctl(syscalls.PR_SET_PDEATHSIG, signal.SIGKILL)
        with open(writing, "wb") as pipe:
            try:
                pickle.dump(self.play(work()), pipe)
            except Exception as error:  # The parent raises it.
                pickle.dump(RuntimeError(repr(error)), pipe)

    async def _run(self) -> None:
        server = self._server
        await server.feed.start()
        async with Scope() as scope:
            scope.start(server.feed.run())
            await asyncio.sleep(0)  # The watch must be open before the first read.
            if server.custom_resources is not None:
                scope.start(server.custom_resources.run())
            await self._add_system_objects()
            for informers in self._followers:
                informers.start(scope)
            self._start_controllers(scope)
            scope.start(self._schedule())
            # A kubelet renews its lease four times in the lease's duration.
            kubelet = Config("", "", features=self._server.core.features, lease_duration_s=2 * self._silence_s)
            pace = Pace(staging.STOP_S_MAX, repeats_crashes=False)
            scope.start(hollow_nodes.run(self.client, self._original, kubelet, SYSTEM_CLOCK, pace))
            await scope.wait()

    async def _add_system_objects(self) -> None:
        """Add what an API server creates at its start, because a dump may lack it."""
        loopback = Loopback(self._server.core)
        await loopback.ensure_all("", "namespaces", list(map(objects.namespace, objects.SYSTEM_NAMESPACES)))
        await loopback.ensure_all("scheduling.k8s.io", "priorityclasses", objects.priority_classes())

    def _start_controllers(self, scope: Scope) -> None:
        silence = dict.fromkeys(("node-monitor-grace-period", "node-monitor-period"), f"{self._silence_s}s")
        options = controller_options.flag_set().parse(_words(self._flags["kube-controller-manager"] | silence))
        useful = staging.controllers(self._survey)
        chosen = [one for one in controllers.selected(options.controllers) if one.name in useful]
        root = self._client("system:kube-controller-manager")
        features = self._server.core.features
        context = Context(options, root, InformerFactory(root), self._client_of, scope, Registry(), features)
        context.rng.seed(0)
        controller_manager.start(context, [one for one in chosen if one.since <= version.minor()])

    async def _schedule(self) -> None:
        config = scheduler_config.load(
            scheduler_options.flag_set().parse(_words(self._flags.get("kube-scheduler", {})))
        )
        for name in guesses.other_schedulers(self._survey):
            config.policies[name] = config.policies["default-scheduler"]
        client = self._client("system:kube-scheduler")
        features = self._server.core.features
        await scheduler.schedule(client, config, Metrics(Registry()), features, rng=random.Random(0))

    def _client_of(self, account: str) -> direct_client.DirectClient:
        return self._client(f"system:serviceaccount:kube-system:{account}", *_ACCOUNT_GROUPS)

    def _client(self, user: str, *groups: str) -> direct_client.DirectClient:
        identity = UserInfo(user, groups=(*groups, "system:authenticated"))
        return direct_client.DirectClient(self._server, identity, self._hear)

    def _hear(self, event: Object) -> None:
        for listener in self.listeners:
            listener(event)


class _BugLog:
    """Keeps the components' own errors, after which they carry on. All else that they log, the findings say better."""

    def __init__(self) -> None:
        self.bugs: dict[str, None] = {}

    def write(self, severity: str, name: str, message: str, pairs: dict[str, object], depth: int) -> None:
        error = sys.exception()
        if severity == "E" and type(error).__module__ == "builtins" and error and not isinstance(error, TimeoutError):
            self.bugs[f"{type(error).__name__}: {error}"] = None


def _words(flags: Mapping[str, str]) -> list[str]:
    return [f"--{name}={value}" for name, value in flags.items()]
