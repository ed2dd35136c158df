"""Builds the kubelet and runs it: the one place where all parts meet."""

import asyncio
import contextlib
from collections.abc import Callable
from pathlib import Path

from kubette.client import kubeconfig, resources
from kubette.client.events import Recorder
from kubette.client.informer import Informer
from kubette.client.request_metrics import RequestMetrics
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.monitoring import process_metrics
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kubelet.agent import Agent
from kubette.kubelet.configuration import config
from kubette.kubelet.containers.backoff import INITIAL_S, MAX_S, REDUCED, KeyedBackoff
from kubette.kubelet.containers.container_config import NodeFacts
from kubette.kubelet.containers.container_inputs import ContainerInputs
from kubette.kubelet.containers.images import ImageManager, ProvidedCredentials
from kubette.kubelet.containers.object_cache import ObjectCache
from kubette.kubelet.containers.pod_groups import PodGroups
from kubette.kubelet.containers.pod_runner import PodRunner
from kubette.kubelet.containers.runtime_classes import RuntimeClasses
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.cri.pleg import Pleg
from kubette.kubelet.csi.support import CsiSupport
from kubette.kubelet.devices.manager import DeviceManager
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.measures import Measures
from kubette.kubelet.node import iptables_chains
from kubette.kubelet.node.node_agent import NodeAgent
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.plugins.handler import Handler
from kubette.kubelet.plugins.manager import PluginManager
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.recorder import EventRecorder
from kubette.kubelet.serving.certificates import ClientCertificates
from kubette.kubelet.sources import static_pods
from kubette.kubelet.sources.mirror_pods import MirrorPods
from kubette.kubelet.sources.pod_sources import ApiSource, FileSource
from kubette.kubelet.sources.url_source import UrlSource
from kubette.kubelet.upkeep.eviction_manager import EvictionManager
from kubette.kubelet.upkeep.garbage_collection import GarbageCollector
from kubette.kubelet.upkeep.log_rotation import LogRotation
from kubette.kubelet.upkeep.node_shutdown import NodeShutdown
from kubette.kubelet.volumes.claims import ClaimReader
from kubette.kubelet.volumes.manager import VolumeManager
from kubette.kubelet.volumes.tokens import TokenManager
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.control_groups import Tree
from kubette.stdx.tasks import Scope
from kubette.stdx.token_bucket import TokenBucket

log = logs.logger(__name__)

RUNTIME_WAIT_S = 0.05


async def serve(options: config.Options) -> None:
    """The kubelet from its configuration to its end."""
    settings = config.load(options)
    logs.set_verbosity(settings.verbosity)
    for directory in (settings.root_dir, f"{settings.root_dir}/pods", settings.pod_logs_dir):
        Path(directory).mkdir(parents=True, exist_ok=True)
    log.info("Kubelet version", kubeletVersion=version.git_version())
    async with contextlib.AsyncExitStack() as stack:
        client = await _client(settings, stack)
        cri = await stack.enter_async_context(CriClient(settings.runtime_endpoint, settings.runtime_timeout_s))
        scope = await stack.enter_async_context(Scope())
        if settings.make_iptables_util_chains:
            scope.start(iptables_chains.keep(), name="iptables chains")
        await _run(settings, client, cri, scope, stack)


async def _client(settings: config.Config, stack: contextlib.AsyncExitStack) -> Client | None:
    """The API client with the node's credentials, obtained first if need be; None in standalone mode."""
    if not settings.kubeconfig:
        log.info("Standalone mode, no API client")
        return None
    certificates = ClientCertificates(settings, SYSTEM_CLOCK)
    if settings.bootstrap_kubeconfig:
        await certificates.bootstrap()
    try:
        found = certificates.client_config()
    except kubeconfig.KubeconfigError as error:
        raise StartupError(f"failed to run Kubelet: unable to load kubeconfig: {error}") from error
    client = await stack.enter_async_context(
        Client(found, f"kubelet/{version.git_version()} ({version.go_platform()}) kubernetes", "kubelet")
    )
    if settings.rotate_certificates:
        scope = await stack.enter_async_context(Scope())
        scope.start(certificates.rotate(client), name="certificate rotation")
    return client


def _provided_credentials(
    settings: config.Config, client: Client | None, tokens: TokenManager, metrics: Registry
) -> ProvidedCredentials | None:
    """Return the lookup of the image credential providers, if there are any. Raises StartupError."""
    if not settings.credential_provider_config and not settings.credential_provider_bin_dir:
        return None
    from kubette.component_base.configuration.versioned_config import ConfigError
    from kubette.kubelet.credential_providers import configuration, keyring

    try:
        providers = configuration.load(
            settings.credential_provider_config,
            settings.credential_provider_bin_dir,
            version.major_minor()[1],
            allows_tokens=settings.features["KubeletServiceAccountTokenForCredentialProviders"],
        )
    except ConfigError as error:
        raise StartupError(f"Failed to register CRI auth plugins: {error}") from error
    return keyring.Keyring(providers, client, tokens, SYSTEM_CLOCK, metrics).lookup


async def _run(
    settings: config.Config, client: Client | None, cri: CriClient, scope: Scope, stack: contextlib.AsyncExitStack
) -> None:
    release = version.major_minor()
    clock = SYSTEM_CLOCK
    metrics = Registry()
    cluster_clock = ClusterClock(clock)
    settings.features.show(metrics)
    process_metrics.register_component(metrics)
    measures = cri.measures = Measures(metrics, clock.monotonic)
    if client is not None:
        client.measured(RequestMetrics(metrics))
    node = NodeState(settings, client)
    events = Recorder(client, "kubelet", settings.node_name) if client else None
    recorder = EventRecorder(events, settings.node_name)
    pods = PodManager()
    services = Informer(client, resources.SERVICES) if client else None

    # The lambdas below call `agent`, which is created after the parts that it needs. Nothing runs before that.
    objects = ObjectCache(client, scope, lambda uid: agent.changed(uid))
    tokens = TokenManager(client, clock)
    csi = None
    if client is not None:
        csi = CsiSupport(
            settings.root_dir,
            client,
            node,
            tokens,
            recorder,
            scope,
            lambda uid: agent.changed(uid),
            updates_limits=settings.features["MutableCSINodeAllocatableCount"],
            registry=metrics,
        )
    claims = ClaimReader(client)
    volumes = VolumeManager(settings.root_dir, tokens, objects.of_pod, claims, node, metrics, recorder, csi)
    inputs = ContainerInputs(settings, objects, services, recorder, node)
    limit = TokenBucket(settings.pulls_per_s, settings.pulls_burst, clock.monotonic())
    images = ImageManager(
        cri,
        recorder,
        clock,
        release,
        settings.pulls_max,
        limit,
        lambda pod, name: objects.of_pod(pod, "secrets", name),
        _provided_credentials(settings, client, tokens, metrics),
    )
    cgroups = Tree.of_machine()
    node_facts = NodeFacts(
        settings.cluster_domain,
        settings.pod_logs_dir,
        settings.hostname,
        node.machine.memory_bytes,
        await _cgroup_driver(cri, settings),
        settings.cgroup_root,
        settings.cpu_quota_period_s,
        cgroups.version == 2 and not settings.single_process_oom_kill,
        seccomp_default=settings.seccomp_default,
        root_dir=str(settings.root_dir),
        allows_user_namespaces=settings.features["UserNamespacesSupport"],
        ids_per_pod=settings.ids_per_pod,
        max_pods=settings.max_pods,
    )
    first_s, longest_s = REDUCED if settings.features["ReduceDefaultCrashLoopBackOffDecay"] else (INITIAL_S, MAX_S)
    longest_s = settings.crash_loop_s_max or longest_s
    backoff = KeyedBackoff(min(first_s, longest_s), longest_s)
    classes = RuntimeClasses(client)
    devices = DeviceManager(
        NodeServices(
            Path(settings.root_dir),
            client,
            settings.features,
            node,
            recorder,
            scope,
            active=lambda: agent.active(),
            sources_ready=lambda: sources_ready(),
            wake=lambda uid: agent.changed(uid),
            metrics=metrics,
        )
    )
    runner = PodRunner(
        cri,
        images,
        recorder,
        clock,
        release,
        node_facts,
        backoff,
        inputs.dns_of,
        inputs.environment_of,
        inputs.mounts_of,
        classes.handler_of,
        lambda uid: agent.workers.uninterrupted(uid),
        lambda pod: agent.sandbox_ready(pod),
        devices.configure,
    )
    groups = PodGroups(cgroups, node_facts, settings.pod_pids_limit, measures)
    agent: Agent = Agent(
        cri,
        pods,
        runner,
        volumes,
        objects,
        inputs,
        recorder,
        clock,
        release,
        settings.features,
        node,
        groups,
        lambda: mirrors.poke() if mirrors else None,
        scope=scope,
        client=client,
        measures=measures,
        resync_s=settings.sync_frequency_s,
        devices=devices,
    )
    pleg = Pleg(cri, clock, agent.changed, measures)
    reporter = NodeAgent(settings, client, cri, recorder, cluster_clock, node, pleg.healthy, agent.wake_all)
    may_reference = static_pods.may_reference(settings.features)
    files = FileSource(
        settings.static_pod_path,
        settings.node_name,
        clock,
        settings.file_check_frequency_s,
        agent.put_pod,
        agent.remove_pod,
        may_reference,
    )
    web = None
    if settings.static_pod_url:
        headers = settings.static_pod_url_header
        period_s = settings.http_check_frequency_s
        web = UrlSource(
            settings.static_pod_url,
            headers,
            settings.node_name,
            clock,
            period_s,
            agent.put_pod,
            agent.remove_pod,
            may_reference,
        )
        scope.start(web.run(), name="url source")
    api = ApiSource(client, settings.node_name, agent.put_pod, agent.remove_pod) if client else None

    def sources_ready() -> bool:
        return (not settings.static_pod_path or files.has_synced) and all(
            source is None or source.has_synced for source in (web, api)
        )

    mirrors = MirrorPods(client, pods, node.registered, sources_ready) if client else None
    collector = GarbageCollector(settings, cri, agent, cluster_clock)
    rotation = LogRotation(settings, cri)

    evictions = EvictionManager(
        settings, cri, agent, pods, node, cluster_clock, volumes.usage, recorder, collector.free_all
    )

    plugin_handlers: dict[str, Callable[[], Handler]] = {}
    if csi is not None:
        plugin_handlers["CSIPlugin"] = csi.drivers
        scope.start(csi.start(), name="csi")
    plugin_handlers.update(devices.plugin_handlers())
    scope.start(PluginManager(settings.root_dir, plugin_handlers, recorder).run(), name="plugin manager")
    scope.start(devices.run(agent.knows), name="devices")
    if settings.shutdown_periods:
        scope.start(NodeShutdown(settings.shutdown_periods, agent, pods, node).run(), name="node shutdown")
    scope.start(evictions.run(), name="eviction")
    scope.start(reporter.watch_runtime(), name="runtime status")
    scope.start(pleg.run(), name="pleg")
    if settings.static_pod_path:
        scope.start(files.run(), name="file source")
    scope.start(agent.housekeep(sources_ready), name="housekeeping")
    scope.start(collector.run(), name="garbage collection")
    scope.start(rotation.run(), name="log rotation")
    if client is not None:
        assert api is not None
        assert services is not None
        assert events is not None
        assert mirrors is not None
        assert node.informer is not None
        for informer in (api.informer, node.informer):
            informer.on_change(lambda _: mirrors.poke())
        for work, name in (
            (node.informer.run(), "node informer"),
            (services.run(), "services informer"),
            (events.run(), "events"),
            (reporter.run(), "node status"),
            (reporter.heartbeat(), "lease"),
            (agent.statuses.run(), "status manager"),
            (mirrors.run(), "mirror pods"),
        ):
            scope.start(work, name=name)
        scope.start(_api_pods(api, node, agent, mirrors, evictions), name="pods informer")
    from kubette.kubelet.serving import server

    await server.start(stack, settings, client, cri, agent, pods, node, metrics, pleg)
    log.info("Started kubelet")
    await scope.wait()


async def _api_pods(
    api: ApiSource, node: NodeState, agent: Agent, mirrors: MirrorPods, evictions: EvictionManager
) -> None:
    """Pods of the API come after the node's own object, which admission needs; then what they left behind can be told
    from orphans.
    """
    assert node.informer is not None
    await node.informer.wait_synced()
    async with Scope() as scope:
        scope.start(api.run(), name="api source")
        await api.wait_synced()
        mirrors.poke()
        evictions.poke()
        agent.housekeeping_wake.set()
        await scope.wait()


async def _cgroup_driver(cri: CriClient, settings: config.Config) -> str:
    """How pods' groups are named: as the runtime says, else as configured; none without cgroupsPerQOS."""
    if not settings.cgroups_per_qos:
        return ""
    waited = False
    while True:
        try:
            return await cri.cgroup_driver() or settings.cgroup_driver
        except CriError as error:
            if not waited:
                log.info("Waiting for the container runtime", endpoint=settings.runtime_endpoint, err=str(error))
                waited = True
            await asyncio.sleep(RUNTIME_WAIT_S)
