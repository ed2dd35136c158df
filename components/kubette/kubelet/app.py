"""Builds the kubelet and runs it: the one place where all parts meet."""

import contextlib
from pathlib import Path
from typing import TYPE_CHECKING

from kubette.api import changes
from kubette.client import resources
from kubette.client.events import CaveatRecorder, Recorder
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.monitoring import process_metrics
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.monitoring.request_metrics import RequestMetrics
from kubette.component_base.run import StartupError
from kubette.kubelet import startup
from kubette.kubelet.agent import Agent, Containers, KubeletContext, Prerequisites, Reporting
from kubette.kubelet.configuration import config
from kubette.kubelet.containers.backoff import INITIAL_S, MAX_S, REDUCED, KeyedBackoff
from kubette.kubelet.containers.container_config import NodeFacts
from kubette.kubelet.containers.container_inputs import ContainerInputs
from kubette.kubelet.containers.images import ImageManager, ProvidedCredentials
from kubette.kubelet.containers.object_cache import ObjectCache
from kubette.kubelet.containers.pod_groups import PodGroups
from kubette.kubelet.containers.pod_runner import PodInputs, PodRunner
from kubette.kubelet.containers.pull_records import PullRecords
from kubette.kubelet.containers.runtime_classes import RuntimeClasses
from kubette.kubelet.credential_providers import node_logins
from kubette.kubelet.cri.cri_client import CriClient
from kubette.kubelet.cri.pleg import Pleg
from kubette.kubelet.csi.support import CsiSupport
from kubette.kubelet.devices.manager import DeviceManager
from kubette.kubelet.devices.node_services import NodeServices
from kubette.kubelet.measures import Measures
from kubette.kubelet.node import iptables_chains
from kubette.kubelet.node.node_agent import NodeAgent
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.placement.state_files import StateFile
from kubette.kubelet.plugins.manager import PluginManager
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.recorder import EventRecorder
from kubette.kubelet.sources import static_pod_upgrade, static_pods
from kubette.kubelet.sources.mirror_pods import MirrorPods
from kubette.kubelet.sources.pod_sources import ApiSource, FileSource
from kubette.kubelet.sources.url_source import UrlSource
from kubette.kubelet.upkeep.eviction_manager import EvictionManager
from kubette.kubelet.upkeep.garbage_collection import GarbageCollector
from kubette.kubelet.upkeep.log_rotation import LogRotation
from kubette.kubelet.upkeep.node_shutdown import NodeShutdown
from kubette.kubelet.volumes.certificates import CertificateManager
from kubette.kubelet.volumes.claim_sizes import ClaimSizes
from kubette.kubelet.volumes.claims import ClaimReader
from kubette.kubelet.volumes.manager import VolumeManager
from kubette.kubelet.volumes.tokens import TokenManager
from kubette.program_options.kubelet import image_verification
from kubette.program_options.kubelet.options import Options
from kubette.stdx import go_yaml
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.control_groups import Tree
from kubette.stdx.tasks import Scope
from kubette.stdx.token_bucket import TokenBucket

if TYPE_CHECKING:
    from kubette.kubelet.containers.node_allocatable import NodeAllocatable
    from kubette.kubelet.placement.placer import Placer

log = logs.logger(__name__)


async def serve(options: Options) -> None:
    """Load the configuration and run the kubelet until it stops."""
    settings = config.load(options)
    logs.set_verbosity(settings.verbosity)
    startup.prepare_files(settings)
    log.info("Kubelet version", kubeletVersion=version.git_version())
    if changes.LOGS_EFFECTIVE_CONFIGURATION.is_in(version.minor()):
        log.info("Effective KubeletConfiguration", config=go_yaml.dump(config.effective(settings)))
    async with contextlib.AsyncExitStack() as stack:
        metrics = Registry()
        client = await startup.connect_to_api(settings, stack, metrics)
        cri = await startup.connect_to_runtime(settings, stack)
        scope = await stack.enter_async_context(Scope())
        if settings.make_iptables_util_chains:
            scope.start(iptables_chains.keep(), name="iptables chains")
        await _run(settings, client, cri, scope, stack, metrics)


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
            version.minor(),
            allows_tokens=settings.features["KubeletServiceAccountTokenForCredentialProviders"],
        )
    except ConfigError as error:
        raise StartupError(f"Failed to register CRI auth plugins: {error}") from error
    return keyring.Keyring(providers, client, tokens, SYSTEM_CLOCK, metrics).lookup


async def _run(
    settings: config.Config,
    client: Client | None,
    cri: CriClient,
    scope: Scope,
    stack: contextlib.AsyncExitStack,
    metrics: Registry,
) -> None:
    settings.features.show(metrics)
    process_metrics.register_component(metrics)
    measures = cri.measures = Measures(metrics, SYSTEM_CLOCK.monotonic)
    if client is not None:
        client.measured(RequestMetrics(metrics))
    node = NodeState(settings, client)
    startup.check_node(settings, node)
    tokens = TokenManager(client, SYSTEM_CLOCK)
    provided = _provided_credentials(settings, client, tokens, metrics)
    cgroup_driver = await startup.cgroup_driver(cri, settings)
    salt = await static_pod_upgrade.run(Path(settings.root_dir), version.minor(), cri)
    kubelet = _Kubelet(settings, client, cri, scope, metrics, measures, node, tokens, provided, cgroup_driver, salt)
    kubelet.start()
    from kubette.kubelet.serving import server

    await server.start(stack, settings, client, cri, kubelet.agent, kubelet.pods, node, metrics, kubelet.pleg)
    log.info("Started kubelet")
    await scope.wait()


class _Kubelet:
    """Builds the parts of the kubelet. Some call back into parts that are built later, so none runs before `start`."""

    def __init__(
        self,
        settings: config.Config,
        client: Client | None,
        cri: CriClient,
        scope: Scope,
        metrics: Registry,
        measures: Measures,
        node: NodeState,
        tokens: TokenManager,
        provided: ProvidedCredentials | None,
        cgroup_driver: str,
        salt: str,
    ) -> None:
        self.settings = settings
        self.client = client
        self.cri = cri
        self.scope = scope
        self.node = node
        self.events = Recorder(client, "kubelet", settings.node_name) if client else None
        self.caveats = CaveatRecorder(client, "kubelet", settings.node_name) if client else None
        self.recorder = EventRecorder(self.events, settings.node_name, self.caveats)
        self.pods = PodManager()
        self.services = Informer(client, resources.SERVICES) if client else None
        self.objects = ObjectCache(client, scope, self._wake)
        self.csi = self._csi(client, tokens, metrics) if client else None
        claims = ClaimReader(client)
        self.volumes = VolumeManager(
            settings.root_dir,
            tokens,
            self.objects.of_pod,
            claims,
            self.node,
            metrics,
            self.recorder,
            self.csi,
            self._certificates(client, metrics) if client else None,
        )
        self.claim_sizes = ClaimSizes(client, self.recorder, self.volumes.claims_in_use) if client else None
        self.placer = self._placer(metrics)
        self.devices = self._devices(metrics)
        cgroups = Tree.of_machine()
        facts = _node_facts(settings, node, cgroups, cgroup_driver)
        self.groups = PodGroups(cgroups, facts, settings.pod_pids_limit, measures)
        self.allocatable = self._allocatable(cgroups)
        self.mirrors = (
            MirrorPods(client, self.pods, self.node.registered, self._sources_ready, self._is_rejected)
            if client
            else None
        )
        self.pull_records = self._pull_records()
        self.agent: Agent = self._agent(self._images(provided), facts, measures)
        self.pleg = Pleg(cri, SYSTEM_CLOCK, self._wake, measures, reports_events=settings.features["EventedPLEG"])
        self.files, self.web, self.api = _sources(settings, client, self.agent, salt)

    def _wake(self, uid: str) -> None:
        self.agent.changed(uid)

    def _sources_ready(self) -> bool:
        return all(source is None or source.has_synced for source in (self.files, self.web, self.api))

    def _csi(self, client: Client, tokens: TokenManager, metrics: Registry) -> CsiSupport:
        return CsiSupport(
            self.settings.root_dir,
            client,
            self.node,
            tokens,
            self.recorder,
            self.scope,
            self._wake,
            updates_limits=self.settings.features["MutableCSINodeAllocatableCount"],
            registry=metrics,
        )

    def _certificates(self, client: Client, metrics: Registry) -> CertificateManager:
        features = self.settings.features
        return CertificateManager(client, self.objects.watch, self.node, self.recorder, SYSTEM_CLOCK, metrics, features)

    def _placer(self, metrics: Registry) -> "Placer | None":
        if not self.settings.needs_topology:
            for manager in ("CPU", "memory"):
                StateFile(self.settings.root_dir, manager).start_without_policy()
            return None
        from kubette.kubelet.placement import placer

        return placer.Placer(self.settings, placer.topology_of(self.node.machine), metrics)

    def _allocatable(self, cgroups: Tree) -> "NodeAllocatable | None":
        settings = self.settings
        self.groups.lift_top_limits()
        if not any(self.node.reserved) and set(settings.enforced) <= {"pods", "none"}:
            return None
        from kubette.kubelet.containers.node_allocatable import NodeAllocatable

        allocatable = NodeAllocatable(settings, self.node.machine, cgroups, self.groups.top, self.recorder)
        allocatable.limit_daemons()
        return allocatable

    def _devices(self, metrics: Registry) -> DeviceManager:
        services = NodeServices(
            Path(self.settings.root_dir),
            self.client,
            self.settings.features,
            self.node,
            self.recorder,
            self.scope,
            active=lambda: self.agent.active(),
            sources_ready=self._sources_ready,
            wake=self._wake,
            metrics=metrics,
        )
        return DeviceManager(services, self.placer)

    def _pull_records(self) -> PullRecords | None:
        if not self.settings.features[image_verification.GATE]:
            return None
        policy = image_verification.policy_of(self.settings.raw, version.minor())
        return PullRecords(Path(self.settings.root_dir), policy, self.cri, SYSTEM_CLOCK)

    def _images(self, provided: ProvidedCredentials | None) -> ImageManager:
        return ImageManager(
            self.cri,
            self.recorder,
            SYSTEM_CLOCK,
            version.major_minor(),
            self.settings.pulls_max,
            TokenBucket(self.settings.pulls_per_s, self.settings.pulls_burst, SYSTEM_CLOCK.monotonic()),
            lambda pod, name: self.objects.of_pod(pod, "secrets", name),
            provided,
            node_logins.search_path(self.settings.root_dir),
            self.pull_records,
        )

    def _agent(self, images: ImageManager, facts: NodeFacts, measures: Measures) -> Agent:
        settings = self.settings
        release = version.major_minor()
        inputs = ContainerInputs(settings, self.objects, self.services, self.recorder, self.node)
        of_pods = PodInputs(
            handler_of=RuntimeClasses(self.client).handler_of,
            dns_of=inputs.dns_of,
            environment_of=inputs.environment_of,
            mounts_of=inputs.mounts_of,
            open_volumes=self.volumes.open_to_all,
            add_devices=self.devices.configure,
        )
        runner = PodRunner(
            self.cri,
            images,
            of_pods,
            facts,
            release=release,
            clock=SYSTEM_CLOCK,
            backoff=_crash_loop_backoff(settings),
            recorder=self.recorder,
            uninterrupted=lambda uid: self.agent.workers.uninterrupted(uid),
            sandbox_ready=lambda pod: self.agent.sandbox_ready(pod),
        )
        return Agent(
            self.pods,
            KubeletContext(self.node, release, settings.features, settings.sync_frequency_s, SYSTEM_CLOCK, self.scope),
            Containers(self.cri, runner, self.groups),
            Prerequisites(self.volumes, self.objects, inputs, self.devices),
            Reporting(
                self.client,
                self.recorder,
                measures,
                self.mirrors.poke if self.mirrors else lambda: None,
                self.claim_sizes,
            ),
        )

    def start(self) -> None:
        settings = self.settings
        scope = self.scope
        agent = self.agent
        clock = ClusterClock(SYSTEM_CLOCK)
        _log_feature_gates(settings)
        reporter = NodeAgent(
            settings, self.client, self.cri, self.recorder, clock, self.node, self.pleg.healthy, agent.wake_all
        )
        collector = GarbageCollector(settings, self.cri, agent, clock, self.recorder, self.pull_records)
        evictions = EvictionManager(
            settings,
            self.cri,
            agent,
            self.pods,
            self.node,
            clock,
            self.volumes.usage,
            self.recorder,
            collector.free_all,
            self.allocatable.memory_signal if self.allocatable else lambda: None,
        )
        if self.allocatable is not None:
            scope.start(self.allocatable.limit_pods(), name="node allocatable")
        if self.placer is not None and self.placer.cpus is not None:
            scope.start(self.placer.run(self.cri), name="cpu manager")
        if self.web is not None:
            scope.start(self.web.run(), name="url source")
        self._start_plugins()
        if settings.shutdown_periods:
            shutdown = NodeShutdown(settings.shutdown_periods, agent, self.pods, self.node, self.recorder)
            scope.start(shutdown.run(), name="node shutdown")
        scope.start(evictions.run(), name="eviction")
        scope.start(reporter.watch_runtime(), name="runtime status")
        scope.start(self.pleg.run(), name="pleg")
        if self.files is not None:
            scope.start(self.files.run(), name="file source")
        scope.start(agent.housekeep(self._sources_ready), name="housekeeping")
        scope.start(collector.run(), name="garbage collection")
        scope.start(LogRotation(settings, self.cri).run(), name="log rotation")
        if self.api is not None and self.mirrors is not None:
            self._start_api_clients(self.api, self.mirrors, reporter)
            scope.start(_api_pods(self.api, self.node, agent, self.mirrors, evictions), name="pods informer")

    def _is_rejected(self, uid: str) -> bool:
        return self.agent.is_rejected(uid)

    def _start_plugins(self) -> None:
        handlers = self.devices.plugin_handlers()
        if self.csi is not None:
            handlers["CSIPlugin"] = self.csi.drivers
            self.scope.start(self.csi.start(), name="csi")
        self.scope.start(PluginManager(self.settings.root_dir, handlers, self.recorder).run(), name="plugin manager")
        self.scope.start(self.devices.run(self.agent.knows), name="devices")

    def _start_api_clients(self, api: ApiSource, mirrors: MirrorPods, reporter: NodeAgent) -> None:
        assert self.services is not None
        assert self.events is not None
        assert self.caveats is not None
        assert self.claim_sizes is not None
        assert self.node.informer is not None
        api.informer.on_change(lambda _: mirrors.poke())
        self.node.informer.on_change(lambda _: mirrors.poke())
        if changes.NODE_EVENTS_HAVE_UID.is_in(version.minor()):
            self.node.informer.on_change(self.recorder.follow_uid)
        self.scope.start(self.node.informer.run(), name="node informer")
        self.scope.start(self.services.run(), name="services informer")
        self.scope.start(self.events.run(), name="events")
        self.scope.start(self.caveats.run(), name="caveats")
        self.scope.start(self.claim_sizes.run(), name="claim sizes")
        self.scope.start(reporter.run(), name="node status")
        self.scope.start(reporter.heartbeat(), name="lease")
        self.scope.start(self.agent.statuses.run(), name="status manager")
        self.scope.start(mirrors.run(), name="mirror pods")


def _node_facts(settings: config.Config, node: NodeState, cgroups: Tree, cgroup_driver: str) -> NodeFacts:
    policies = {"cpu": settings.cpu_policy, "memory": settings.memory_policy}
    return NodeFacts(
        settings.cluster_domain,
        settings.pod_logs_dir,
        settings.hostname,
        node.machine.memory_bytes,
        cgroup_driver,
        settings.cgroup_root,
        settings.cpu_quota_period_s,
        cgroups.version == 2 and not settings.single_process_oom_kill,
        seccomp_default=settings.seccomp_default,
        root_dir=str(settings.root_dir),
        allows_user_namespaces=settings.features["UserNamespacesSupport"],
        ids_per_pod=settings.ids_per_pod,
        max_pods=settings.max_pods,
        pinned_resources=tuple(name for name, policy in policies.items() if policy.lower() == "static"),
        throttles_own_cpus=not settings.features["DisableCPUQuotaWithExclusiveCPUs"],
        default_sysctls=settings.default_sysctls,
        minor=version.minor(),
    )


def _log_feature_gates(settings: config.Config) -> None:
    """Log the configured feature gates, because guides tell users to search the log for them."""
    if gates := settings.raw.get("featureGates"):
        shown = " ".join(f"{name}:{str(value).lower()}" for name, value in sorted(gates.items()))
        log.v(1, f"feature gates: {{map[{shown}]}}")


def _crash_loop_backoff(settings: config.Config) -> KeyedBackoff:
    first_s, longest_s = REDUCED if settings.features["ReduceDefaultCrashLoopBackOffDecay"] else (INITIAL_S, MAX_S)
    longest_s = settings.crash_loop_s_max or longest_s
    return KeyedBackoff(min(first_s, longest_s), longest_s)


def _sources(
    settings: config.Config, client: Client | None, agent: Agent, salt: str
) -> tuple[FileSource | None, UrlSource | None, ApiSource | None]:
    name = settings.node_name
    handlers = (agent.put_pod, agent.remove_pod)
    may_reference = static_pods.may_reference(settings.features)
    files = web = None
    if path := settings.static_pod_path:
        files = FileSource(path, name, SYSTEM_CLOCK, settings.file_check_frequency_s, *handlers, may_reference, salt)
    if url := settings.static_pod_url:
        headers = settings.static_pod_url_header
        web = UrlSource(
            url, headers, name, SYSTEM_CLOCK, settings.http_check_frequency_s, *handlers, may_reference, salt
        )
    return files, web, ApiSource(client, name, *handlers) if client else None


async def _api_pods(
    api: ApiSource, node: NodeState, agent: Agent, mirrors: MirrorPods, evictions: EvictionManager
) -> None:
    """Follow the API's pods once the Node is known, which admission needs. Orphans can be told apart after that."""
    assert node.informer is not None
    await node.informer.wait_synced()
    async with Scope() as scope:
        scope.start(api.run(), name="api source")
        await api.wait_synced()
        mirrors.poke()
        evictions.poke()
        agent.housekeeping_wake.set()
        await scope.wait()
