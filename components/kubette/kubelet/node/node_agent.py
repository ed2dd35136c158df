"""Keeps the Node, its lease and the runtime's pod CIDR up to date (upstream: kubelet_node_status and nodelease).

The status is computed every `nodeStatusUpdateFrequency` and after each reported change, but written only if it differs
or the last report is `nodeStatusReportFrequency` old. The lease is the heartbeat.
"""

import asyncio
from collections.abc import Callable

from kubette.apimachinery import k8s
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs, version
from kubette.component_base.cli.flags import format_duration
from kubette.component_base.configuration import config_file
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions import eviction
from kubette.kubelet.node import machine, node_addresses, node_status
from kubette.kubelet.node.node_reporter import NodeReporter
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.stdx import cluster_time
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)


RUNTIME_CHECK_S = 5.0  # upstream's updateRuntimeUp
# a node that waits for its network is looked at more often, as upstream does while it starts
RUNTIME_CHECK_NOT_READY_S = 0.5
RUNTIME_AWAY_S_MAX = 30.0  # As upstream, a node stays Ready through a restart of its runtime.


class NodeAgent:
    """Registers the node, and reports its state.

    `pleg_error` returns why the PLEG is unhealthy. `network_ready` is called when pods can have a network.
    """

    def __init__(
        self,
        config: Config,
        client: Client | None,
        cri: CriClient,
        recorder: EventRecorder,
        clock: Clock,
        state: NodeState,
        pleg_error: Callable[[], str],
        network_ready: Callable[[], None],
    ) -> None:
        self._config = config
        self._client = client
        self._cri = cri
        self._recorder = recorder
        self._clock = clock
        self._state = state
        self._pleg_error = pleg_error
        self._network_ready = network_ready
        if state.informer is not None:
            state.informer.on_change(self._observed)
        self.runtime_version = ""
        self._runtime_failure = ""
        self._logged_at = clock.monotonic()
        self._pod_cidr = ""
        self._is_cordoned = False
        self._extended: dict[str, str] = {}
        self._images: tuple[k8s.ContainerImage, ...] = ()
        self._reporter = NodeReporter(config, client, recorder, clock) if client else None
        self._has_node = asyncio.Event()
        self._check_runtime = asyncio.Event()

    async def watch_runtime(self) -> None:
        """Track whether the runtime and its network are ready, until cancelled."""
        if self._config.pod_cidr and self._client is None:
            self._pod_cidr = self._config.pod_cidr
        given = ""
        responded_at = self._clock.monotonic()
        is_away = False
        while True:
            before = self._state.runtime_conditions, self._runtime_failure
            try:
                if not self.runtime_version:
                    answer = await self._cri.version()
                    self.runtime_version = f"{answer.runtime_name}://{answer.runtime_version}"
                if self._pod_cidr != given or (self._pod_cidr and is_away):
                    await self._cri.update_pod_cidr(self._pod_cidr)
                    given = self._pod_cidr
                    log.info("Updating runtime config through cri with podcidr", CIDR=given)
                self._state.runtime_conditions = await self._cri.status()
                self._state.abilities = self._cri.abilities
                responded_at = self._clock.monotonic()
                is_away = False
            except CriError as error:
                if not is_away:
                    log.error("Container runtime sanity check failed", err=error)
                is_away = True
            is_down = is_away and self._clock.monotonic() - responded_at > RUNTIME_AWAY_S_MAX
            self._runtime_failure = "container runtime is down" if is_down else ""
            self._log_not_ready()
            if (self._state.runtime_conditions, self._runtime_failure) != before:
                self._state.changed.set()
                if not self._state.network_error():
                    self._network_ready()
            ready = not is_away and not self._state.network_error()
            self._check_runtime.clear()
            try:
                async with asyncio.timeout(RUNTIME_CHECK_S if ready else RUNTIME_CHECK_NOT_READY_S):
                    await self._check_runtime.wait()
            except TimeoutError:
                continue

    def _log_not_ready(self) -> None:
        """Log repeatedly why the node is not ready, because people read only the end of the journal."""
        if self._clock.monotonic() - self._logged_at < RUNTIME_CHECK_S:
            return
        self._logged_at = self._clock.monotonic()
        is_ready, reason, message = self._state.runtime_conditions.get("NetworkReady", (True, "", ""))
        if self._runtime_failure:
            log.error("Skipping pod synchronization", err=self._runtime_failure)
        elif not is_ready:
            condition = f"NetworkReady=false reason:{reason} message:{message}"
            log.error("Container runtime network not ready", networkReady=condition)

    def _observed(self, node: k8s.Node) -> None:
        extended = node_status.extended_resources(node.get("status") or {})
        if extended != self._extended:
            self._extended = extended
            self._state.changed.set()
        is_cordoned = bool(get_in(node, "spec", "unschedulable"))
        if is_cordoned != self._is_cordoned:
            self._is_cordoned = is_cordoned
            reason = "NodeNotSchedulable" if is_cordoned else "NodeSchedulable"
            self._recorder.node(NORMAL, reason, f"Node {self._config.node_name} status is now: {reason}")
        cidr = ",".join(get_in(node, "spec", "podCIDRs") or ()) or get_in(node, "spec", "podCIDR") or ""
        if cidr and cidr != self._pod_cidr:
            self._pod_cidr = cidr
            self._check_runtime.set()

    def facts(self) -> node_status.Facts:
        """Gather the current facts for the node's status."""
        conditions = self._state.runtime_conditions
        problems = (
            [self._runtime_failure]
            if self._runtime_failure
            else [node_status.runtime_error(conditions.get("RuntimeReady"))]
        )
        problems.append(self._state.network_error())
        if error := self._pleg_error():
            problems.append(f"PLEG is not healthy: {error}")
        if self._state.shutting_down:
            problems.append("node is shutting down")
        now = self._clock.monotonic()
        return node_status.Facts(
            node_name=self._config.node_name,
            hostname=self._config.hostname,
            machine=self._state.machine,
            release=version.major_minor(),
            git_version=version.git_version(),
            runtime_version=self.runtime_version,
            addresses=self._state.addresses,
            port=self._config.port,
            declared_features=node_status.declared_features(self._config.features),
            max_pods=self._state.pods_max,
            reserved=self._state.reserved,
            eviction_hard=self._config.eviction_hard,
            pressure=frozenset(c for c in eviction.RESOURCE_OF if self._state.pressure.has(c, now)),
            not_ready=tuple(dict.fromkeys(p for p in problems if p)),
            provider_id=self._config.provider_id,
            abilities=self._cri.abilities,
            images=self._images,
            declared={name: str(count.total) for name, count in self._state.devices.items()},
            healthy={name: str(count.healthy) for name, count in self._state.devices.items()},
        )

    async def run(self) -> None:
        """Register, then report until cancelled."""
        if self._reporter is None:
            return
        self._check_addresses()
        if self._config.register_node:
            await self._reporter.register(self.facts, self._registration_refused)
        self._has_node.set()
        self._recorder.node(NORMAL, "Starting", "Starting kubelet.")
        self._check_resolver()
        while True:
            self._state.changed.clear()
            self._check_addresses()
            try:
                await self._list_images()
                await self._reporter.report(self.facts(), self._state.registered())
            except FAILURES as error:
                log.error("Error updating node status, will retry", err=error)
            try:
                async with cluster_time.timeout(self._config.status_update_s):
                    await self._state.changed.wait()
            except TimeoutError:
                continue

    def _check_addresses(self) -> None:
        """Report a --node-ip only while the machine has it. Until then, the Node keeps the addresses that it has."""
        if not node_addresses.are_specified(self._config.node_ips):
            return
        foreign = next(filter(node_addresses.is_foreign, self._config.node_ips), "")
        if not foreign:
            self._state.addresses = self._config.node_ips
            return
        cause = f'failed to validate nodeIP: node IP: "{foreign}" not found in the host\'s network interfaces'
        log.error("Failed to set some node status fields", err=cause, node=self._config.node_name)
        shown = get_in(self._state.registered(), "status", "addresses") or ()
        kept = tuple(each["address"] for each in shown if each["type"] == "InternalIP")
        self._state.addresses = kept or (machine.default_address(),)

    def _check_resolver(self) -> None:
        try:
            if self._config.resolv_conf:
                config_file.read_bytes(self._config.resolv_conf)
        except config_file.ConfigFileError as error:
            self._recorder.node(WARNING, "CheckLimitsForResolvConf", str(error))

    def _registration_refused(self) -> None:
        """Let the heartbeat start if the Node already exists.

        Admission can refuse the creation of a Node that exists, and upstream's kubelet renews its lease regardless.
        """
        if self._state.registered() is not None:
            self._has_node.set()

    async def _list_images(self) -> None:
        try:
            images = await self._cri.images()
        except CriError:
            return
        self._images = node_status.image_list(
            (([*i.repo_digests, *i.repo_tags], int(i.size)) for i in images), self._config.node_images_max
        )

    async def heartbeat(self) -> None:
        """Renew the node's lease until cancelled."""
        if self._reporter is None:
            return
        await self._has_node.wait()
        period_s = self._reporter.lease_period_s
        failures = 0
        while True:
            try:
                await self._reporter.renew_lease()
                failures = 0
                delay_s = period_s
            except FAILURES as error:
                failures += 1
                delay_s = min(0.2 * 2 ** min(failures, 6), 7.0, period_s)
                if failures == 1:
                    log.error("Failed to update lease", err=error)
                else:
                    log.error("Failed to ensure lease exists, will retry", err=error, interval=format_duration(delay_s))
            await cluster_time.sleep(delay_s)
