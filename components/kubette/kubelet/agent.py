"""Admits and removes pods, and implements the steps of their workers (upstream: kubelet.go's SyncPod family).

Every step asks the runtime for its state, decides with pure functions, and then acts. Nothing remembered here is
needed after a crash, because the containers, their labels and the API server hold everything.
"""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.client.rest import Client
from kubette.component_base import logs
from kubette.component_base.feature_gates import FeatureGates
from kubette.kubelet.containers.container_inputs import ContainerInputs
from kubette.kubelet.containers.object_cache import ObjectCache
from kubette.kubelet.containers.pod_groups import PodGroups
from kubette.kubelet.containers.pod_resizer import PodResizer
from kubette.kubelet.containers.pod_runner import PodRunner
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.cri.runtime_state import PodRuntime
from kubette.kubelet.decisions import admission, deadline, eviction, pod_actions, preemption, reported_results, resize
from kubette.kubelet.decisions.probe_state import Kind
from kubette.kubelet.devices.manager import DeviceManager
from kubette.kubelet.measures import Measures
from kubette.kubelet.node import admitter
from kubette.kubelet.node.allocations import Allocations
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import kill_wait, pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.pod_workers import PodWorkers, SyncOutcome, Termination
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.kubelet.pods.start_error import StartError
from kubette.kubelet.probes.prober import Prober
from kubette.kubelet.status import container_statuses, pod_status, status_patch
from kubette.kubelet.status.status_manager import StatusManager
from kubette.kubelet.volumes import failure_line
from kubette.kubelet.volumes.claim_sizes import ClaimSizes
from kubette.kubelet.volumes.csi_volumes import AttachLimitError
from kubette.kubelet.volumes.manager import VolumeManager
from kubette.kubelet.volumes.stats import VolumeStats
from kubette.stdx import derived
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import Clock
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

MOUNT_BACKOFF = Backoff(base_s=0.5, cap_s=122.0)  # nestedpendingoperations' exponential back-off
NETWORK_RETRY_S = 5.0  # All pods are woken when the network becomes ready. This retry covers a lost wake-up.
SANDBOX_RETRY_S = 2.0
RESIZE_RETRY_S = 2.0
HOUSEKEEPING_S = 10.0
_CONTAINER_GC_S = 60.0  # Upstream collects containers this often, and records each failure.
# As upstream. The pod was deleted while the kubelet was down, and its successor may be running already.
ORPHAN_GRACE_S = 1
_NODE_WAIT_S = 5.0  # A static pod waits this long for the labels of its Node.


@dataclass(frozen=True, slots=True)
class KubeletContext:
    """The kubelet in which the agent runs: its node, its settings, its clock and the scope of its tasks."""

    node: NodeState
    release: tuple[int, int]
    features: FeatureGates
    resync_s: float
    clock: Clock
    scope: Scope


@dataclass(frozen=True, slots=True)
class Containers:
    """The parts that inspect, run and limit a pod's containers."""

    cri: CriClient
    runner: PodRunner
    groups: PodGroups


@dataclass(frozen=True, slots=True)
class Prerequisites:
    """The parts that provide what a pod needs before it starts, and that release it afterwards."""

    volumes: VolumeManager
    objects: ObjectCache
    inputs: ContainerInputs
    devices: DeviceManager | None = None


@dataclass(frozen=True, slots=True)
class Reporting:
    """The ways in which others learn about the pods: statuses, events, metrics and mirror pods."""

    client: Client | None  # A standalone kubelet has none.
    recorder: EventRecorder
    measures: Measures
    mirrors_changed: Callable[[], None]
    claim_sizes: ClaimSizes | None = None


class Agent:
    """Runs the pods of one node.

    The pod workers, the status manager and the prober call back into the agent, so the agent creates them itself.
    """

    def __init__(
        self,
        pods: PodManager,
        kubelet: KubeletContext,
        containers: Containers,
        prerequisites: Prerequisites,
        reporting: Reporting,
    ) -> None:
        self._pods = pods
        self._clock = kubelet.clock
        self._release = kubelet.release
        self._features = kubelet.features
        self._node = kubelet.node
        self._scope = kubelet.scope
        self._cri = containers.cri
        self._runner = containers.runner
        self._groups = containers.groups
        self._devices = prerequisites.devices
        self._volumes = prerequisites.volumes
        self._objects = prerequisites.objects
        self._inputs = prerequisites.inputs
        self._recorder = reporting.recorder
        self._claim_sizes = reporting.claim_sizes
        self._mirrors_changed = reporting.mirrors_changed
        self._runtime: dict[str, PodRuntime] = {}
        self._cluster_clock = ClusterClock(kubelet.clock)
        self._rejected: set[str] = set()
        self._orphans: set[str] = set()  # Pods that no source has, and that the runtime had at the last look.
        self._victims: dict[str, list[k8s.Pod]] = {}  # The preempted pods that must stop before this one starts.
        self._mount_failures = derived.Dict[str, int]()
        self._allocations = Allocations(reporting.recorder, kubelet.release, containers.runner.node.pinned_resources)
        self._resizer = PodResizer(
            containers.cri, containers.runner, containers.groups, self._allocations, self._volumes.resize_memory
        )
        self.housekeeping_wake = asyncio.Event()
        self.measures = reporting.measures
        self.workers = PodWorkers(kubelet.scope, self, kubelet.resync_s, self.pod_finished, reporting.measures)
        self.statuses = StatusManager(
            reporting.client, pods, kubelet.clock, self.workers.is_finished, reporting.measures.terminated_containers
        )
        self.prober = Prober(
            kubelet.scope,
            containers.cri,
            reporting.recorder,
            kubelet.clock,
            self.runtime_of,
            self.probed,
            node_ip=kubelet.node.addresses[0],
        )

    def put_pod(self, pod: k8s.Pod) -> None:
        """Handle a pod that a source has added or changed."""
        uid = pod_spec.uid(pod)
        if pod_spec.is_mirror(pod):
            self._pods.put(pod)
            self._mirrors_changed()
            static = self._pods.static_of(pod)
            if static is not None:
                self.statuses.observed(pod, pod_spec.uid(static))
                self.statuses.mark(pod_spec.uid(static))
            return
        old = self._pods.get(uid)
        self._pods.put(pod)
        if pod_spec.is_static(pod):
            self._mirrors_changed()
        if old is not None:
            if pod_spec.is_finished(pod.get("status") or {}) and not self._has_finished(pod):
                # Someone else has ended the pod, such as the pod garbage collector. That is never undone.
                self._set_status(pod, self._runtime.get(uid) or PodRuntime(uid))
                self.workers.terminate(uid, Termination())
            self.statuses.observed(pod, uid)
            if not meaningful_change(old, pod):
                return
        if uid in self._rejected and not pod_spec.is_deleted(pod):
            return
        if old is None and not pod_spec.is_finished(pod.get("status") or {}) and not self._maybe_admit(pod):
            return
        self._run(pod)
        if old is None and pod_spec.is_finished(pod.get("status") or {}):
            # The pod ended before this kubelet started.
            self.workers.terminate(uid, Termination())

    def _run(self, pod: k8s.Pod) -> None:
        self._allocations.desire(pod)
        self._retry_resizes()
        self.workers.update(pod)

    def remove_pod(self, pod: k8s.Pod) -> None:
        """Handle a pod that its source has removed."""
        self._pods.remove(pod)
        if pod_spec.is_mirror(pod):
            self._mirrors_changed()
            return
        uid = pod_spec.uid(pod)
        self._rejected.discard(uid)
        if pod_spec.is_static(pod):
            self._mirrors_changed()
        self.workers.remove(pod)
        self._retry_resizes()
        if not self.workers.knows(uid):
            # The same pod may return if the cluster is restored to an older state. It must then start again, and not
            # count as finished.
            self.statuses.forget(uid)
            self._runtime.pop(uid, None)
        self.housekeeping_wake.set()

    def active(self) -> list[k8s.Pod]:
        """Return the pods that are admitted and not finished, with what is allocated to them."""
        return [
            self._allocations.applied(p)
            for p in self._pods.pods()
            if pod_spec.uid(p) not in self._rejected
            and not self.workers.is_finished(pod_spec.uid(p))
            and not self._has_finished(p)
        ]

    def is_rejected(self, uid: str) -> bool:
        return uid in self._rejected

    def _maybe_admit(self, pod: k8s.Pod, may_wait: bool = True) -> bool:
        """Admit a pod that is new to this kubelet, or reject it. A critical pod that does not fit preempts others."""
        verdict = admitter.judge(self._node, resize.allocated(pod), self.active(), self._cluster_clock.monotonic())
        informer = self._node.informer
        if verdict.rejection == admission.WRONG_LABELS and may_wait and informer and not informer.has_synced:
            self._rejected.add(pod_spec.uid(pod))
            self._scope.start(self._admit_with_labels(pod), name="static pod admission")
            return False
        if verdict.rejection is not None:
            self._reject(pod, verdict.rejection)
            return False
        for victim in verdict.victims:
            self.measures.preemptions.inc(verdict.resource)
            self._recorder.pod(victim, WARNING, preemption.REASON, preemption.MESSAGE)
            reason = (preemption.REASON, preemption.MESSAGE)
            termination = Termination(
                reason=reason, is_disruption=True, disruption_message=preemption.DISRUPTION_MESSAGE
            )
            self.workers.terminate(pod_spec.uid(victim), termination)
        if verdict.victims:
            self._victims[pod_spec.uid(pod)] = verdict.victims
        self._allocations.admit(pod)
        return True

    async def _admit_with_labels(self, pod: k8s.Pod) -> None:
        """Judge a static pod again when the Node is known. Upstream reads its files later, and has the Node by then."""
        assert self._node.informer is not None
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_NODE_WAIT_S):
                await self._node.informer.wait_synced()
        if self._pods.get(pod_spec.uid(pod)) is not pod:
            return
        self._rejected.discard(pod_spec.uid(pod))
        if self._maybe_admit(pod, may_wait=False):
            self._run(pod)
            self._mirrors_changed()

    def _reject(self, pod: k8s.Pod, rejection: admission.Rejection) -> None:
        uid = pod_spec.uid(pod)
        if self._devices is not None:
            rejection = self._devices.first_reason(pod, rejection)
        self._rejected.add(uid)
        self.measures.rejections.inc("OutOfExtendedResources" if "/" in rejection.reason else rejection.reason)
        self._recorder.pod(pod, WARNING, rejection.reason, rejection.message)
        inputs = self._inputs_of(pod, Termination(), is_terminal=False)
        status = pod_status.rejected_status(pod, rejection.reason, rejection.message, inputs)
        if pod_spec.has_begun(pod):
            # An earlier kubelet admitted it, and its containers may still run. Upstream kills them as orphans.
            self.workers.update(pod)
            self.workers.terminate(uid, Termination(ORPHAN_GRACE_S, (status["reason"], status["message"])))
        else:
            self.statuses.set(pod, status)
        if pod_spec.is_static(pod):
            self.housekeeping_wake.set()  # It has no status that would tell of an earlier kubelet's containers.

    def _retry_resizes(self) -> None:
        for uid in self._allocations.retry(self.active, self._node.allocatable):
            self.workers.wake(uid)

    def evict(
        self, pod: k8s.Pod, signal: str, termination: Termination, annotations: dict[str, str] | None = None
    ) -> None:
        """Evict the pod. Its status says why, and `annotations` go onto the event."""
        self.measures.evictions.inc(signal)
        if termination.reason is not None:
            self._recorder.pod(pod, WARNING, *termination.reason, annotations=annotations)
        self.workers.terminate(pod_spec.uid(pod), termination)

    def knows(self, uid: str) -> bool:
        """Return whether a source has the pod, or a part of the pod may still be running."""
        return self._pods.get(uid) is not None or self.workers.knows(uid) or uid in self._orphans

    def _has_finished(self, pod: k8s.Pod) -> bool:
        return pod_spec.is_finished(self.statuses.get(pod_spec.uid(pod)) or pod.get("status") or {})

    def changed(self, uid: str) -> None:
        """Wake the pod's worker after the runtime, a probe or a volume's source has reported a change."""
        self.workers.wake(uid)
        if not self.workers.knows(uid):
            self.housekeeping_wake.set()

    def probed(self, uid: str) -> None:
        """Show a probe's new result at once, because the pod's worker may be waiting for a container to stop."""
        pod = self._pods.get(uid)
        runtime = self._runtime.get(uid)
        if pod is not None and runtime is not None and not self._has_finished(pod):
            self._set_status(pod, runtime)
        self.workers.wake(uid)

    def sandbox_ready(self, pod: k8s.Pod) -> None:
        """Report that the pod has a sandbox. Since 1.36 the status shows this while images are still being pulled."""
        known = self.statuses.get(pod_spec.uid(pod))
        if known is not None and self._release >= (1, 36):
            self.statuses.set(pod, pod_status.with_sandbox(known, self._clock.wall()))

    def runtime_of(self, uid: str) -> PodRuntime | None:
        """Return the pod's containers and sandboxes as the last step saw them."""
        return self._runtime.get(uid)

    def running(self) -> tuple[int, int]:
        """Return the numbers of running sandboxes and containers, as last seen."""
        seen = self._runtime.values()
        return sum(r.ready_sandbox is not None for r in seen), sum(len(r.running()) for r in seen)

    def wake_all(self) -> None:
        for uid in self.workers.uids():
            self.workers.wake(uid)

    def shown(self, pod: k8s.Pod) -> k8s.Pod:
        """Return the pod with its newest known status. Other components' conditions come from the API server."""
        known = self.statuses.get(pod_spec.uid(pod))
        if known is None:
            return pod
        own = [c for c in known.get("conditions") or () if status_patch.is_kubelets(c)]
        own_types = pod_status.OWN_CONDITIONS | {c["type"] for c in own}
        api = self._pods.api_pod(pod) or pod
        others = [c for c in get_in(api, "status", "conditions") or () if c["type"] not in own_types]
        status: k8s.PodStatus = {**known, "conditions": own + others}
        if pod_spec.is_finished(pod.get("status") or {}):
            status["phase"] = pod["status"]["phase"]
        return {**pod, "status": status}

    def _inputs_of(self, pod: k8s.Pod, termination: Termination, *, is_terminal: bool) -> container_statuses.Inputs:
        uid = pod_spec.uid(pod)
        ready, started = self.prober.readiness(uid)
        # These stand in until the prober has seen the containers, as after a restart of the kubelet.
        ready = dict.fromkeys(reported_results.passed(pod, Kind.READINESS), True) | ready
        started = dict.fromkeys(reported_results.passed(pod, Kind.STARTUP), True) | started
        reason = deadline.EXCEEDED if deadline.is_exceeded(pod, self._clock.wall()) else termination.reason
        allocation = None if is_terminal else self._allocations.get(uid)
        return container_statuses.Inputs(
            now=self._clock.wall(),
            release=self._release,
            is_generation_tracked=self._features["PodObservedGenerationTracking"],
            host_ips=self._node.addresses,
            waiting=self._runner.waiting.get(uid, {}),
            ready=ready,
            started=started,
            is_terminal=is_terminal,
            terminated_reason=reason,
            is_disruption=termination.is_disruption,
            disruption_message=termination.disruption_message,
            resize=(resize.PENDING, *allocation.pending) if allocation and allocation.pending else None,
            resize_progress=allocation.progress if allocation else None,
            actuated=allocation.actuated if allocation and allocation.progress else None,
            has_recursive_read_only=self._node.abilities.has_recursive_read_only or not self._node.runtime_conditions,
            shows_pod_resources=self._features["InPlacePodLevelResourcesVerticalScaling"],
            shows_stop_signal=self._features["ContainerStopSignals"],
        )

    def _set_status(
        self, pod: k8s.Pod, runtime: PodRuntime, termination: Termination | None = None, *, is_terminal: bool = False
    ) -> k8s.PodStatus:
        # A step may have taken long, and the pod's newest generation is the one to report on.
        pod = self._allocations.applied(self.shown(self._pods.get(pod_spec.uid(pod)) or pod))
        old = pod.get("status") or {}
        if pod_spec.is_finished(old) and not runtime.containers:
            # The pod has ended or was rejected, and has left nothing on this node. Its known status stays.
            self.statuses.set(pod, old)
            return old.copy()
        status = pod_status.compute_status(
            pod, runtime, self._inputs_of(pod, termination or Termination(), is_terminal=is_terminal)
        )
        if self._devices is not None:
            self._devices.add_health(pod, status)
        if status["phase"] == "Running" and old.get("phase") != "Running":
            self.measures.pod_runs(pod_spec.uid(pod))
        has_claims = self._devices is not None and self._devices.must_unprepare(pod_spec.uid(pod))
        if pod_spec.is_finished(status) and not pod_spec.is_finished(old) and (runtime.running() or has_claims):
            # Controllers and the scheduler take a final phase to mean that nothing runs, and sidecars may outlive a
            # failed init container. The pod's claims would be given to others before they are unprepared.
            self.statuses.set(pod, {**status, "phase": old.get("phase") or "Pending"})
        else:
            self.statuses.set(pod, status)
        return status

    async def _look(self, uid: str) -> PodRuntime:
        runtime = await self._cri.pod(uid)
        self._runtime[uid] = runtime
        self.prober.poke(uid)
        return runtime

    async def sync_pod(self, pod: k8s.Pod) -> SyncOutcome:
        """Bring the pod nearer to its spec."""
        uid = pod_spec.uid(pod)
        runtime = await self._look(uid)
        # This comes first, because a pod that has succeeded unseen still fails if its deadline has passed.
        if deadline.is_exceeded(self.shown(pod), self._clock.wall()):
            self._recorder.pod(pod, NORMAL, *deadline.EXCEEDED)
            self.workers.terminate(uid, Termination(reason=deadline.EXCEEDED))
            return SyncOutcome()
        status = self._set_status(pod, runtime)
        self.prober.trigger_readiness(uid)
        pod = self._allocations.applied(pod)
        if pod_spec.is_finished(status):
            return SyncOutcome(is_terminal=True)
        for victim in self._victims.pop(uid, ()):
            await kill_wait.wait_killed(self.workers, self._recorder, victim, pod_spec.grace_period_s(victim))
        deadline_s = deadline.remaining_s(self.shown(pod), self._clock.wall())
        if not await self._maybe_assign_devices(pod, runtime):
            return SyncOutcome()
        if not pod_spec.host_network(pod) and (network_error := self._node.network_error()):
            self._recorder.pod(pod, WARNING, "NetworkNotReady", f"network is not ready: {network_error}")
            return SyncOutcome(after_s=NETWORK_RETRY_S)
        allocation = self._allocations.get(uid)
        try:
            self._groups.widen(allocation.actuated if allocation else pod, pod)
        except OSError as error:
            self._recorder.pod(
                pod, WARNING, "FailedCreatePodContainer", f"unable to ensure pod container exists: {error.strerror}"
            )
            if not runtime.running():
                return SyncOutcome(after_s=SANDBOX_RETRY_S)
        try:
            is_mounted, mount_retry_s = await self._mount(pod)
        except AttachLimitError as error:
            self.measures.rejections.inc(error.REASON)
            self._recorder.pod(pod, WARNING, error.REASON, str(error))
            self.workers.terminate(uid, Termination(reason=(error.REASON, f"Pod was rejected: {error}")))
            return SyncOutcome()
        if not is_mounted:
            return SyncOutcome(after_s=_soonest(mount_retry_s, deadline_s))
        if self._devices is not None:
            retry_s = await self._devices.prepare(pod, runtime.ready_sandbox is not None)
            if retry_s is not None:
                return SyncOutcome(after_s=_soonest(retry_s, deadline_s))
        self.prober.add_pod(pod)
        outcome = await self._act(pod, runtime)
        return SyncOutcome(outcome.is_terminal, _soonest(outcome.after_s, mount_retry_s, deadline_s))

    async def _maybe_assign_devices(self, pod: k8s.Pod, runtime: PodRuntime) -> bool:
        """Assign the pod's devices, or reject it. This waits for device plugins, so it runs in the pod's own worker."""
        rejection = await self._devices.admit(pod, runtime.ready_sandbox is not None) if self._devices else None
        if rejection is not None:
            self.measures.rejections.inc(rejection.reason)
            self._recorder.pod(pod, WARNING, rejection.reason, rejection.message)
            reason = (rejection.reason, f"Pod was rejected: {rejection.message}")
            self.workers.terminate(pod_spec.uid(pod), Termination(reason=reason))
        return rejection is None

    async def _act(self, pod: k8s.Pod, runtime: PodRuntime) -> SyncOutcome:
        """Stop, start and resize the pod's containers."""
        uid = pod_spec.uid(pod)
        actions = pod_actions.compute_pod_actions(pod, runtime, self.prober.results(uid), self._release[1])
        changes = self._resizer.changes(pod, runtime)
        actions.resize(runtime, changes or ())
        try:
            with self.workers.uninterrupted(uid, unless_forced=True):
                retry_after_s = await self._runner.sync(self.shown(pod), runtime, actions)
        except StartError as error:
            log.error("CreatePodSandbox for pod failed", err=error.message, pod=pod_spec.key(pod))
            retry_after_s = error.retry_after_s or SANDBOX_RETRY_S
        if changes is not None and not await self._resizer.finish(pod, runtime, changes, actions.killed(runtime)):
            retry_after_s = _soonest(retry_after_s, RESIZE_RETRY_S)
        if changes is None and actions.is_empty():
            return SyncOutcome(after_s=retry_after_s)
        # Update the status now, without waiting for the runtime's events.
        runtime = await self._look(uid)
        if pod_spec.is_finished(self._set_status(pod, runtime)):
            return SyncOutcome(is_terminal=True)
        if (
            actions.start_init
            and retry_after_s is None
            and not any(c.name in actions.start_init for c in runtime.running())
        ):
            # A short init container is over already.
            retry_after_s = 0.0
        shown_s = (container_statuses.still_shown_s(one, self._clock.wall()) for one in runtime.containers)
        return SyncOutcome(after_s=_soonest(retry_after_s, *filter(None, shown_s)))

    async def _mount(self, pod: k8s.Pod) -> tuple[bool, float | None]:
        """Set the volumes up. Return whether containers can use them all, and when to try again what failed."""
        uid = pod_spec.uid(pod)
        volumes = [volume for volume in pod_spec.used_volumes(pod) if "image" not in volume]
        paths, failures = await self._volumes.set_up({**self.shown(pod), "spec": {**pod["spec"], "volumes": volumes}})
        self._inputs.volume_paths[uid] = paths
        self._inputs.claimed_volumes[uid] = self._volumes.claimed_volumes(uid)
        if not failures:
            self._mount_failures.pop(uid, None)
            return True, None
        count = self._mount_failures.get(uid, 0)
        for failure in failures:
            self._recorder.pod(pod, WARNING, "FailedMount", failure)
            log.unstructured("E", failure_line.of_event(pod, failure, self._clock.wall(), MOUNT_BACKOFF.delay(count)))
        self._mount_failures[uid] = count + 1
        return all(volume["name"] in paths for volume in volumes), MOUNT_BACKOFF.delay(count)

    async def sync_terminating_pod(self, pod: k8s.Pod, termination: Termination) -> None:
        """Stop everything the pod runs."""
        uid = pod_spec.uid(pod)
        self.prober.stop_liveness(uid)
        runtime = await self._look(uid)
        self._set_status(pod, runtime, termination)
        if termination.reason is not None:
            # A pod that the kubelet itself ends is probed no more, so it stays ready until it has stopped.
            self.prober.remove_pod(uid)
        # A second is the least that a pod gets, so that its preStop hooks at least begin.
        grace_s = max(1, pod_spec.grace_period_s(pod) if termination.grace_s is None else termination.grace_s)
        try:
            await self._runner.kill(self.shown(pod), runtime, grace_s)
        except CriError as error:
            self._recorder.pod(pod, WARNING, "FailedKillPod", f"error killing pod: {error}")
            raise
        runtime = await self._look(uid)
        if runtime.running():
            names = " ".join(container.name for container in runtime.running())
            raise CriError(
                "Unknown", f"detected running containers after a successful KillPod, CRI violation: [{names}]"
            )
        self.prober.remove_pod(uid)
        if self._claim_sizes is not None:
            await self._claim_sizes.check_pod(uid)
        if self._devices is not None:
            await self._devices.release(pod)
        self._set_status(pod, runtime, termination, is_terminal=True)

    async def sync_terminated_pod(self, pod: k8s.Pod, termination: Termination) -> None:
        """Release the pod's resources."""
        uid = pod_spec.uid(pod)
        if not self.statuses.get(uid):
            self._set_status(pod, await self._look(uid), termination, is_terminal=True)
        if termination.reason is not None and termination.reason[0] in (eviction.EVICTED, preemption.REASON):
            # The node needs the room that the containers and their logs take.
            for container in (await self._look(uid)).containers:
                await self._runner.remove_container(container)
        await self._volumes.tear_down(uid, pod)
        self._groups.remove(pod)
        self._objects.release(uid)
        self._runner.forget(uid)
        for table in (self._inputs.volume_paths, self._inputs.claimed_volumes, self._mount_failures, self._victims):
            table.pop(uid, None)

    def pod_finished(self, pod: k8s.Pod) -> None:
        """Clean up after the pod's worker has finished. The API object may now be deleted."""
        uid = pod_spec.uid(pod)
        self.statuses.mark(uid)
        if not self.workers.is_restarting(uid):
            self._allocations.release(uid)
        self._retry_resizes()
        if self._pods.get(uid) is None or self.workers.is_restarting(uid):
            # Otherwise a static pod whose file was removed and put back would start with a finished status, and end at
            # once.
            self.statuses.forget(uid)
            self._runtime.pop(uid, None)
            self.housekeeping_wake.set()

    async def volume_stats(self, uid: str) -> list[VolumeStats]:
        """Return the usage of a pod's volumes for /stats/summary."""
        pod = self._pods.get(uid)
        return await self._volumes.stats(pod) if pod is not None else []

    def volume_metrics(self) -> str:
        return self._volumes.metrics()

    async def housekeep(self, sources_ready: Callable[[], bool]) -> None:
        """Remove orphans once all sources were read, so that a kubelet without its API server kills nothing."""
        next_event_at = 0.0
        while True:
            try:
                async with asyncio.timeout(HOUSEKEEPING_S):
                    await self.housekeeping_wake.wait()
            except TimeoutError:
                pass
            self.housekeeping_wake.clear()
            if sources_ready():
                try:
                    await self._remove_orphans()
                except Exception as error:
                    log.error("Housekeeping failed", err=error)
                    if isinstance(error, CriError) and self._clock.monotonic() >= next_event_at:
                        self._recorder.node(WARNING, "ContainerGCFailed", str(error))
                        next_event_at = self._clock.monotonic() + _CONTAINER_GC_S

    def _is_orphan(self, uid: str) -> bool:
        """Return whether no worker looks after what a pod has on this node, and none will."""
        return not self.workers.knows(uid) and (self._pods.get(uid) is None or uid in self._rejected)

    async def _remove_orphans(self) -> None:
        sandboxes, containers = await asyncio.gather(self._cri.list_sandboxes(), self._cri.list_containers())
        owners = {s.metadata.uid: (s.metadata.namespace, s.metadata.name) for s in sandboxes}
        for container in containers:
            labels = container.labels
            uid = labels.get("io.kubernetes.pod.uid", "")
            owners.setdefault(
                uid, (labels.get("io.kubernetes.pod.namespace", ""), labels.get("io.kubernetes.pod.name", ""))
            )
        orphans = [uid for uid in owners if uid and self._is_orphan(uid)]
        self._orphans = set(orphans)
        await asyncio.gather(*(self._remove_orphan(uid, *owners[uid]) for uid in orphans))
        known_uids = {*map(pod_spec.uid, self._pods.pods()), *self.workers.uids()}
        self._groups.remove_orphans(known_uids)
        self._runner.remove_orphaned_logs(known_uids)
        for uid in self._volumes.known_uids():
            if uid not in owners and self._is_orphan(uid):
                await self._volumes.tear_down_orphan(uid)

    async def _remove_orphan(self, uid: str, namespace: str, name: str) -> None:
        runtime = await self._cri.pod(uid)
        if runtime.running():
            log.info("Killing unwanted pod", pod=f"{namespace}/{name}", podUID=uid)
            for container in runtime.running():
                stub: k8s.Pod = {
                    "metadata": {"namespace": namespace, "name": name, "uid": uid},
                    "spec": {"containers": [{"name": container.name}]},
                }
                self._recorder.pod(stub, NORMAL, "Killing", f"Stopping container {container.name}", container.name)
            await self._runner.kill(None, runtime, ORPHAN_GRACE_S)
            runtime = await self._cri.pod(uid)
        if not self._is_orphan(uid):
            return
        await self._runner.remove_pod(runtime)
        self._runtime.pop(uid, None)


def _soonest(*delays_s: float | None) -> float | None:
    return min((delay_s for delay_s in delays_s if delay_s is not None), default=None)


def meaningful_change(old: k8s.Pod, new: k8s.Pod) -> bool:
    """Return whether anything changed besides the status and the API server's bookkeeping."""
    if old.get("spec") != new.get("spec"):
        return True
    ignored = ("resourceVersion", "managedFields", "generation")
    before = {k: v for k, v in old["metadata"].items() if k not in ignored}
    after = {k: v for k, v in new["metadata"].items() if k not in ignored}
    return before != after or _gates(old) != _gates(new)


def _gates(pod: k8s.Pod) -> list[tuple[str, str]]:
    """Return the type and status of the conditions that the pod's readiness gates name."""
    wanted = {g["conditionType"] for g in pod["spec"].get("readinessGates") or []}
    return [(c["type"], c.get("status", "")) for c in get_in(pod, "status", "conditions") or [] if c["type"] in wanted]
