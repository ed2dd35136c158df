"""The scheduling loop: events feed queue and cache, a pod is popped, decided, assumed, and bound in the background.

Counterpart upstream: pkg/scheduler (eventhandlers.go, schedule_one.go). All state belongs to the one task of the loop
and to informer handlers, which run between its awaits; a decision waits for nothing but extenders.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import TYPE_CHECKING

from kubette.api import pod_conditions, pod_resources
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.meta import key as key_of
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError, is_not_found
from kubette.client import resources
from kubette.client.events import NORMAL, WARNING, NewRecorder
from kubette.client.informer import Handler, InformerFactory
from kubette.client.rest import FAILURES, Client, PatchType
from kubette.component_base import logs, version
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_scheduler import preemption, resizes
from kubette.kube_scheduler.config import Config
from kubette.kube_scheduler.decider import Decider, storage_resources
from kubette.kube_scheduler.device_steps import DeviceSteps
from kubette.kube_scheduler.framework import FitError, SchedulingError
from kubette.kube_scheduler.metrics import Metrics
from kubette.kube_scheduler.node_info import is_terminal
from kubette.kube_scheduler.plugins import volume_binding
from kubette.kube_scheduler.plugins.volume_binding import Choice
from kubette.kube_scheduler.profiles import DEFAULT_SCHEDULER, Policy
from kubette.kube_scheduler.queue import SchedulingQueue, Waiting
from kubette.kube_scheduler.volume_binder import BIND_TIMEOUT_S, VolumeBinder
from kubette.stdx import derived, polling
from kubette.stdx.clock import Clock
from kubette.stdx.tasks import Scope
from kubette.stdx.token_bucket import TokenBucket

if TYPE_CHECKING:
    from kubette.kube_scheduler.devices.binder import Reservation

log = logs.logger(__name__)

WRITES_MAX = 32  # bindings and conditions in flight at once
_TURN_S = 0.01  # The loop schedules pods for this long, and then lets watches and bindings run.


class Scheduler:
    """The loop of all profiles: they share queue and cache, so that two cannot give away the same room."""

    def __init__(
        self,
        client: Client,
        factory: InformerFactory,
        config: Config,
        decider: Decider,
        recorders: dict[str, NewRecorder],
        clock: Clock,
        metrics: Metrics,
        features: FeatureGates | None = None,
    ) -> None:
        features = features or FeatureGates(version.git_version())
        self._tracks_generation = features["PodObservedGenerationTracking"]
        self._client = client
        self._policies = config.policies
        self._decider = decider
        self._recorders = recorders
        self._clock = clock
        self._metrics = metrics
        self._cache = decider.cache
        self._nominations = decider.nominations
        self._queue = SchedulingQueue(config.initial_backoff_s, config.max_backoff_s, on_entry=metrics.incoming.inc)
        metrics.queues.append(self._queue.pending)
        self._wake = asyncio.Event()
        self._write_slots = asyncio.Semaphore(WRITES_MAX)
        self._write_rate = TokenBucket(config.writes_per_s, config.writes_burst, clock.monotonic())
        self._volumes = VolumeBinder(client, factory)
        self._devices = DeviceSteps(decider)
        self._awaiting_claims: dict[str, k8s.Pod] = {}
        if decider.devices is not None:
            decider.devices.listeners.append(self._devices_changed)
        # The decider's handlers were added before these: the cache has each change when the queue hears of it.
        for resource, informer in zip(storage_resources(), decider.storage_informers, strict=True):
            informer.add_handler(self._moving_all(f"{resource.group}/{resource.kind}".lstrip("/")))
        factory.informer(resources.NODES).add_handler(
            Handler(lambda _: self._move_all("NodeAdd"), self._node_updated, lambda _: self._move_all("NodeDelete"))
        )
        factory.informer(resources.PODS).add_handler(
            Handler(lambda pod: self._pod(None, pod), self._pod, self._pod_deleted)
        )
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        self._queue.forget_attempts()

    def _node_updated(self, old: k8s.Node, new: k8s.Node) -> None:
        # A heartbeat changes no decision; a hundred waiting pods need not be tried again for it.
        before = _deciding(old)
        for event, part in _deciding(new).items():
            if part != before[event]:
                self._move_all(event)

    def _moving_all(self, kind: str) -> Handler[Object]:
        return Handler(
            lambda _: self._move_all(f"{kind}Add"),
            lambda _old, _new: self._move_all(f"{kind}Update"),
            lambda _: self._move_all(f"{kind}Delete"),
        )

    def _pod(self, old: k8s.Pod | None, pod: k8s.Pod) -> None:
        key = key_of(pod)
        now = self._clock.monotonic()
        self._awaiting_claims.pop(key, None)
        policy = self._policies.get(_scheduler_name(pod))
        if pod["spec"].get("nodeName"):
            is_resizing = policy is not None and resizes.awaits_evaluation(policy, pod)
            if is_resizing:
                self._queue.update(pod, now)
            else:
                self._queue.done(key)
            # A pod that is bound may satisfy another's affinity, or have freed some room.
            if old is None or not old["spec"].get("nodeName"):
                self._queue.pod_arrived(now)
            elif is_terminal(pod) or _occupying(old) != _occupying(pod):
                self._queue.move_all(now, "AssignedPodDelete" if is_terminal(pod) else "AssignedPodUpdate")
            elif not is_resizing:
                return
        elif policy is None or self._cache.is_assumed(key):
            # The pod is another scheduler's, or its binding is under way.
            return
        elif is_terminal(pod) or meta.is_being_deleted(pod):
            self._queue.delete(key)
        elif pod["spec"].get("schedulingGates") and "SchedulingGates" in policy.enabled["preEnqueue"]:
            self._queue.gate(key)
        else:
            self._queue.update(pod, now)
        self._wake.set()

    def _pod_deleted(self, pod: k8s.Pod) -> None:
        self._queue.delete(key_of(pod))
        self._awaiting_claims.pop(key_of(pod), None)
        self._move_all("AssignedPodDelete" if pod["spec"].get("nodeName") else "UnschedulablePodDelete")

    def _devices_changed(self) -> None:
        # The loop changes the dict.
        for pod in list(self._awaiting_claims.values()):
            if not self._devices.lacks_claims(pod):
                self._pod(pod, pod)
        self._move_all("resource.k8s.io/ResourceClaimUpdate")  # Slices and classes are counted as claims.

    def _move_all(self, event: str) -> None:
        self._queue.move_all(self._clock.monotonic(), event)
        self._wake.set()

    async def run(self) -> None:
        """Schedule until cancelled; the informers must have synced."""
        async with Scope() as scope:
            while True:
                began = self._clock.monotonic()
                self._queue.advance(began)
                while waiting := self._queue.pop_nowait():
                    await self._schedule_one(waiting, scope)
                    if self._clock.monotonic() - began > _TURN_S:
                        break
                await (asyncio.sleep(0) if waiting else self._wait())

    async def _wait(self) -> None:
        self._wake.clear()
        due = self._queue.next_due()
        timeout = None if due is None else max(0.0, due - self._clock.monotonic())
        try:
            async with asyncio.timeout(timeout):
                await self._wake.wait()
        except TimeoutError:
            return

    async def _schedule_one(self, waiting: Waiting, scope: Scope) -> None:
        if waiting.pod["spec"].get("nodeName"):
            shortage = self._decider.judge_resize(self._policies[_scheduler_name(waiting.pod)], waiting.pod)
            scope.start(self._settle_resize(waiting, waiting.pod, shortage), "deferred resize")
            return
        # Each await in this method lets the handlers run. `holds` then says whether the pod is still the same one.
        await self._devices.start_for(waiting.pod)
        if self._decider.csi is not None:
            await self._decider.csi.start_for(waiting.pod)
        pod = waiting.pod
        started = self._clock.monotonic()
        policy = self._policies[_scheduler_name(pod)]
        if "DynamicResources" in policy.enabled["preEnqueue"] and self._devices.lacks_claims(pod):
            if self._queue.holds(waiting):
                self._queue.gate(key_of(pod))
                self._awaiting_claims[key_of(pod)] = pod
            return
        try:
            try:
                node = await self._choose(policy, pod)
            except FitError as failure:
                with self._metrics.at("PostFilter", policy.name) as stage:
                    candidate = await self._decider.make_room(policy, pod, failure)
                    stage.status = "Success" if candidate else "Unschedulable"
                self._metrics.attempted("unschedulable", policy.name, self._clock.monotonic() - started)
                if self._queue.holds(waiting):
                    self._devices.start_remedy(policy, pod, failure, scope)
                    for loser in self._nominate(pod, candidate, failure):
                        scope.start(self._patch_status(loser, {"nominatedNodeName": None}), "withdraw nomination")
                    scope.start(self._unschedulable(waiting, str(failure), candidate), "unschedulable pod")
                return
            if not self._queue.holds(waiting):
                return  # The pod was deleted during a call to an extender.
            with self._metrics.at("Reserve", policy.name):
                devices = self._devices.reserve(policy, pod, node)
        except SchedulingError as error:
            scope.start(self._failed(waiting, str(error), started), "failed pod")
            return
        # The room is taken at once. So the next pod can be decided while this one's binding is still being written.
        self._cache.assume_pod(pod, node)
        self._nominations.remove(key_of(pod))
        volumes = (
            volume_binding.chosen(pod, node, self._decider.snapshot())
            if "VolumeBinding" in policy.enabled["preBind"]
            else None
        )
        scope.start(self._bind(policy, waiting, node, volumes, devices, started), "bind pod")

    async def _choose(self, policy: Policy, pod: k8s.Pod) -> str:
        began = self._clock.monotonic()
        try:
            return await self._decider.choose(policy, pod)
        finally:
            self._metrics.algorithm_duration.observe(self._clock.monotonic() - began)

    def _may_write(self) -> bool:
        return self._write_rate.accepts(self._clock.monotonic())

    @contextlib.asynccontextmanager
    async def _writing(self) -> AsyncIterator[None]:
        async with self._write_slots:
            if not self._may_write():
                await polling.until(self._may_write, pause=1 / self._write_rate.per_s)
            yield

    async def _bind(
        self,
        policy: Policy,
        waiting: Waiting,
        node: str,
        volumes: Choice | None,
        devices: "Reservation | None",
        started: float,
    ) -> None:
        pod = waiting.pod
        key = key_of(waiting.pod)
        try:
            # Volumes and devices come first, because the kubelet starts the pod as soon as it is bound.
            with self._metrics.at("PreBind", policy.name):
                await self._pre_bind(policy, pod, node, volumes, devices)
            with self._metrics.at("Bind", policy.name):
                async with self._writing():
                    await self._write_binding(pod, node)
        except (*FAILURES, SchedulingError) as error:
            if devices is not None:
                await self._devices.unreserve(devices)
            # Otherwise the pod is gone, and another pod may have its name by now.
            if self._queue.holds(waiting):
                self._cache.forget_pod(key)
                # The assumed room is free again, and another pod may have been refused for the lack of it.
                self._move_all("AssignedPodDelete")
                if not (isinstance(error, ApiError) and error.code == 404 and volumes is None):
                    await self._failed(
                        waiting,
                        str(error) if isinstance(error, SchedulingError) else f"binding rejected: {error}",
                        started,
                    )
            return
        self._metrics.pod_attempts.observe(waiting.attempts)
        now = self._clock.monotonic()
        self._metrics.attempted("scheduled", policy.name, now - started)
        self._metrics.sli_duration.observe(
            now - waiting.since, str(waiting.attempts) if waiting.attempts < 15 else "15+"
        )
        log.v(2, "Successfully bound pod to node", pod=key, node=node)
        self._recorders[_scheduler_name(pod)].event(
            _with_kind(pod), NORMAL, "Scheduled", "Binding", f"Successfully assigned {key} to {node}"
        )

    async def _pre_bind(
        self, policy: Policy, pod: k8s.Pod, node: str, volumes: Choice | None, devices: "Reservation | None"
    ) -> None:
        if volumes is not None:
            await self._volumes.bind(
                pod,
                volumes,
                node,
                policy.arguments.get("VolumeBinding", {}).get("bindTimeoutSeconds", BIND_TIMEOUT_S),
            )
        if devices is not None:
            if devices.has_binding_conditions():
                note = f"waiting for binding conditions for device on node {node}"
                recorder = self._recorders[_scheduler_name(pod)]
                recorder.event(_with_kind(pod), NORMAL, "BindingConditionsPending", "Scheduling", note)
            await self._devices.bind(policy, devices)

    async def _write_binding(self, pod: k8s.Pod, node: str) -> None:
        # At most one extender binds.
        for extender in self._decider.extenders_of(pod, "bindVerb"):
            return await extender.bind(pod, node)
        # The UID keeps the binding from reaching a later pod of the same name.
        binding: k8s.Binding = {
            "metadata": {"name": meta.name(pod), "namespace": meta.namespace(pod), "uid": meta.uid(pod)},
            "target": {"apiVersion": "v1", "kind": "Node", "name": node},
        }
        await self._client.create(
            resources.PODS.carrying(k8s.Binding),
            meta.namespace(pod),
            binding,
            name=meta.name(pod),
            subresource="binding",
        )

    def _nominate(self, pod: k8s.Pod, candidate: preemption.Candidate | None, failure: FitError) -> list[k8s.Pod]:
        """Reserve the room before a victim's replacement can take it. Return the pods that lose a nomination."""
        losers = []
        if candidate is not None:
            self._nominations.add(pod, candidate.node)
            losers = self._nominations.less_important(pod, candidate.node)
        elif failure.ends_nomination and self._nominations.node_of(key_of(pod)):
            losers = [pod]
        for loser in losers:
            self._nominations.remove(key_of(loser))
        return losers

    async def _unschedulable(self, waiting: Waiting, message: str, candidate: preemption.Candidate | None) -> None:
        # After a failed eviction no event may come that would wake the pod, so it only backs off.
        has_failed = candidate is not None and not await self._evict(waiting.pod, candidate)
        await self._report(waiting.pod, message, "Unschedulable", candidate.node if candidate else "")
        self._put_back(waiting, error=has_failed)

    async def _settle_resize(self, waiting: Waiting, pod: k8s.Pod, shortage: resizes.Shortage | None) -> None:
        """Act on the judgement of `pod`. It stays in the queue until its status shows that nothing is left to do."""
        has_failed = False
        if shortage is None:
            await self._patch_status(pod, {"conditions": [self._stamped(pod, resizes.EVALUATED)]})
        else:
            has_failed = shortage.candidate is not None and not await self._evict(pod, shortage.candidate)
            recorder = self._recorders[_scheduler_name(pod)]
            recorder.event(_with_kind(pod), WARNING, "FailedScheduling", "Scheduling", shortage.message)
        self._put_back(waiting, error=has_failed or shortage is None)

    async def _failed(self, waiting: Waiting, message: str, started: float) -> None:
        self._metrics.attempted("error", _scheduler_name(waiting.pod), self._clock.monotonic() - started)
        log.error("Error scheduling pod; retrying", err=message, pod=key_of(waiting.pod))
        await self._report(waiting.pod, message, "SchedulerError")
        self._put_back(waiting, error=True)

    def _put_back(self, waiting: Waiting, *, error: bool) -> None:
        if self._queue.holds(waiting):
            self._queue.failed(key_of(waiting.pod), self._clock.monotonic(), error=error)
            self._wake.set()

    async def _evict(self, pod: k8s.Pod, candidate: preemption.Candidate) -> bool:
        """Return whether all victims are deleted."""
        are_all_deleted = True
        self._metrics.preemption_victims.observe(len(candidate.victims))
        for victim in candidate.victims:
            metadata = victim["metadata"]
            message = f"{_scheduler_name(pod)}: preempting to accommodate a higher priority pod"
            condition = self._stamped(victim, pod_conditions.disruption_target("PreemptionByScheduler", message))
            try:
                # The condition comes first, so that a Job can tell this disruption from a failure.
                patch = {"status": {"conditions": [condition]}}
                await self._client.patch(
                    resources.PODS, metadata["namespace"], metadata["name"], patch, PatchType.STRATEGIC, "status"
                )
                await self._client.delete(resources.PODS, metadata["namespace"], metadata["name"], uid=metadata["uid"])
            except FAILURES as error:
                victim_log = log.bind(preemptor=key_of(pod), victim=key_of(victim))
                if is_not_found(error):
                    victim_log.v(2, "Victim Pod is already deleted")
                else:
                    victim_log.error("Error occurred during async preemption", err=error)
                    are_all_deleted = False
                continue
            note = f"Preempted by pod {pod['metadata']['uid']} on node {candidate.node}"
            self._recorders[_scheduler_name(pod)].event(
                _with_kind(victim), NORMAL, "Preempted", "Preempting", note, _with_kind(pod)
            )
        return are_all_deleted

    async def _report(self, pod: k8s.Pod, message: str, reason: str, nominated: str = "") -> None:
        """Record a failed attempt in an event and in the pod's PodScheduled condition."""
        self._recorders[_scheduler_name(pod)].event(_with_kind(pod), WARNING, "FailedScheduling", "Scheduling", message)
        condition = self._stamped(
            pod, {"type": "PodScheduled", "status": "False", "reason": reason, "message": message}
        )
        status: k8s.PodStatus = {}
        if not pod_conditions.is_written(pod, condition):
            status["conditions"] = [condition]
        if nominated:
            status["nominatedNodeName"] = nominated
        if status:
            await self._patch_status(pod, status)

    def _stamped(self, pod: k8s.Pod, condition: k8s.PodCondition) -> k8s.PodCondition:
        return pod_conditions.stamped(pod, condition, self._clock.wall(), self._tracks_generation)

    async def _patch_status(self, pod: k8s.Pod, status: Mapping[str, object]) -> None:
        patch = {"status": status}
        try:
            async with self._writing():
                await self._client.patch(
                    resources.PODS, meta.namespace(pod), meta.name(pod), patch, PatchType.STRATEGIC, "status"
                )
        except FAILURES as error:
            log.error("Error updating pod", err=error, pod=key_of(pod))


def _with_kind(pod: k8s.Pod) -> k8s.Pod:
    return {"apiVersion": "v1", "kind": "Pod", **pod}


def _scheduler_name(pod: k8s.Pod) -> str:
    return pod["spec"].get("schedulerName") or DEFAULT_SCHEDULER


def _occupying(pod: k8s.Pod) -> tuple[object, ...]:
    return meta.labels(pod), pod["spec"], pod_resources.reported(pod)


def _deciding(node: k8s.Node) -> dict[str, object]:
    """Return the parts of a node that decisions depend on, each under upstream's name for its change."""
    status = node.get("status") or {}
    return {
        "NodeUpdateNodeTaint": node.get("spec"),
        "NodeUpdateNodeAllocatable": status.get("allocatable"),
        "NodeUpdateNodeLabel": meta.labels(node),
        "NodeUpdateNodeAnnotation": meta.annotations(node),
        "NodeUpdateNodeDeclaredFeature": status.get("declaredFeatures"),
    }
