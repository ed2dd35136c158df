"""Wires the process: the secure port, leader election, and while leading one loop for all profiles."""

import random
import socket

from kubette.client import elected, resources
from kubette.client.events import NewRecorder
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring import metrics
from kubette.kube_scheduler import config, extenders, resource_metrics
from kubette.kube_scheduler.csi_watch import CsiWatch
from kubette.kube_scheduler.decider import Decider
from kubette.kube_scheduler.device_watch import DeviceWatch
from kubette.kube_scheduler.metrics import Metrics
from kubette.kube_scheduler.readiness import Readiness
from kubette.kube_scheduler.scheduler import WRITES_MAX, Scheduler
from kubette.program_options.kube_scheduler.options import Options
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


async def serve(options: Options) -> None:
    """Run the scheduler until it is cancelled."""
    settings = config.load(options)
    of_pods = metrics.Registry()  # As upstream, it stays empty in a scheduler that stands by.

    async def work(client: Client, registry: metrics.Registry, features: FeatureGates) -> None:
        await schedule(client, settings, Metrics(registry), features, of_pods)

    await elected.serve(
        options, "kube-scheduler", work, Readiness(), {resource_metrics.PATH: of_pods}, event_source="default-scheduler"
    )


async def schedule(
    client: Client,
    settings: config.Config,
    instruments: Metrics,
    features: FeatureGates | None = None,
    of_pods: metrics.Registry | None = None,
    rng: random.Random | None = None,
) -> None:
    async with extenders.connected(settings.extenders) as asked, Scope() as scope:
        factory = InformerFactory(client)
        recorders = {name: NewRecorder(client, name, f"{name}-{socket.gethostname()}") for name in settings.policies}
        devices = DeviceWatch(client, features or FeatureGates(version.git_version()), scope, instruments.registry)
        decider = Decider(factory, asked, devices, CsiWatch(client, scope), instruments, rng)
        if of_pods is not None:
            resource_metrics.register(of_pods, factory.informer(resources.PODS).list)
        scheduler = Scheduler(client, factory, settings, decider, recorders, SYSTEM_CLOCK, instruments, features)
        for name, recorder in recorders.items():
            for _ in range(WRITES_MAX):  # an event for each binding: fewer senders would fall behind, and drop some
                scope.start(recorder.run(), f"events of {name}")
        factory.start(scope)
        await factory.wait_synced()
        scope.start(scheduler.run(), "scheduler")
        await scope.wait()
