"""Runs one worker for each pod, which only moves from syncing to terminating to terminated (kubelet's pod_workers).

    SYNC ──(deleted, removed, evicted, all containers done)──► TERMINATING
        ──(no container runs)──► TERMINATED ──(cleaned up)──► FINISHED

Work for one pod never overlaps; pods are independent of each other. A request to terminate interrupts a sync that waits
for volumes. As upstream, it waits for an image pull, for a hook, and for a termination that has begun with a longer
grace period. Unlike upstream, a forced deletion interrupts these too, because a rollback must not wait for them.

A finished worker stays known until its pod is gone from the sources, so that a pod once ended does not begin again;
only a static pod that was removed and put back does.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import logs, version
from kubette.kubelet.measures import Measures
from kubette.kubelet.pods import pod_spec
from kubette.stdx import cluster_time
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

TRANSIENT_RETRY_S = 1.0  # upstream's backOffOnTransientErrorPeriod


class Phase(StrEnum):
    SYNC = "sync"
    TERMINATING = "terminating"
    TERMINATED = "terminated"
    FINISHED = "finished"


@dataclass(slots=True)
class Termination:
    """Says why and how a pod ends. Without `grace_s`, the pod's own period applies."""

    grace_s: int | None = None
    reason: tuple[str, str] | None = None  # of the status: Evicted, DeadlineExceeded, …
    is_disruption: bool = False  # the pod is not to blame: the node needed the room, or shuts down
    removed: bool = False  # No source has the pod any more, so there is nowhere to report its status.
    disruption_message: str = ""  # for the DisruptionTarget condition, where it differs from the status message


@dataclass(frozen=True, slots=True)
class SyncOutcome:
    """The result of a sync. A terminal pod's containers have all ended for good. The next sync is due by `after_s`."""

    is_terminal: bool = False
    after_s: float | None = None


class Syncer(Protocol):
    """Declares the steps of a worker. A step that raises is tried again."""

    async def sync_pod(self, pod: k8s.Pod) -> SyncOutcome: ...

    async def sync_terminating_pod(self, pod: k8s.Pod, termination: Termination) -> None: ...

    async def sync_terminated_pod(self, pod: k8s.Pod, termination: Termination) -> None: ...


@dataclass(slots=True)
class _Worker:
    pod: k8s.Pod
    phase: Phase = Phase.SYNC
    termination: Termination | None = None
    wake: asyncio.Event = field(default_factory=asyncio.Event)
    step: "asyncio.Task[object] | None" = None
    restart_with: k8s.Pod | None = None
    started: bool = False
    grace_s: int = 0  # The grace period in force, once the pod terminates.
    # See `PodWorkers.uninterrupted` for these two.
    is_protected: bool = False
    is_protected_unless_forced: bool = False

    def is_forced(self) -> bool:
        """Return whether the pod has left its source, or was deleted without a grace period. In 1.38 every end is."""
        if self.termination is None:
            return False
        if self.termination.removed or changes.DELETION_CANCELS_STEPS.is_in(version.minor()):
            return True
        return pod_spec.is_deleted(self.pod) and pod_spec.grace_period_s(self.pod) == 0

    def interrupt_sync(self) -> None:
        """Cancel the sync of a pod that must terminate, unless that sync is protected."""
        if self.termination is None or self.phase is not Phase.SYNC or self.step is None:
            return
        if self.is_protected or (self.is_protected_unless_forced and not self.is_forced()):
            return
        self.step.cancel()


class PodWorkers:
    """Holds the workers of all pods. `scope` owns their tasks."""

    def __init__(
        self,
        scope: Scope,
        syncer: Syncer,
        resync_s: float = 60.0,
        finished: Callable[[k8s.Pod], None] | None = None,
        measures: Measures | None = None,
    ) -> None:
        self._scope = scope
        self._syncer = syncer
        self._resync_s = resync_s
        self._finished = finished
        self._workers: dict[str, _Worker] = {}
        self._changed = asyncio.Event()
        self._measures = measures

    def update(self, pod: k8s.Pod) -> None:
        """Pass a new or changed pod to its worker, and start the worker if needed."""
        uid = pod_spec.uid(pod)
        worker = self._workers.get(uid)
        if worker is None:
            worker = self._workers[uid] = _Worker(pod)
            if self._measures is not None:
                self._measures.pod_seen(uid)
            self._scope.start(self._run(uid, worker), name=f"pod {pod_spec.key(pod)}")
        elif worker.termination is not None and worker.termination.removed and pod_spec.is_static(pod):
            # Its manifest was removed and put back, so the same pod starts again once this one has ended.
            worker.restart_with = pod
            self._maybe_restart(uid, worker)
            return
        else:
            worker.pod = pod
            worker.wake.set()
        if pod_spec.is_deleted(pod):
            self.terminate(uid, Termination())

    def remove(self, pod: k8s.Pod) -> None:
        """Terminate a pod that its source has removed."""
        worker = self._workers.get(pod_spec.uid(pod))
        if worker is None:
            return
        worker.pod = pod
        worker.restart_with = None
        self.terminate(pod_spec.uid(pod), Termination(removed=True))
        if worker.phase is Phase.FINISHED:
            self._forget(pod_spec.uid(pod))

    def wake(self, uid: str) -> None:
        """Wake a pod's worker after a change in its containers, probes or volumes."""
        if worker := self._workers.get(uid):
            worker.wake.set()

    def terminate(self, uid: str, termination: Termination) -> None:
        """End the pod. A second request can only shorten the grace period."""
        worker = self._workers.get(uid)
        if worker is None:
            return
        known = worker.termination
        grace_s = _grace(worker.pod, termination)
        if known is None:
            worker.termination = termination
            worker.grace_s = grace_s
            if termination.grace_s is not None:
                termination.grace_s = grace_s
        else:
            known.removed = known.removed or termination.removed
            # The pod may already carry the new period, so the comparison is with the one that was remembered.
            if grace_s < worker.grace_s:
                known.grace_s = worker.grace_s = grace_s
                if worker.phase is Phase.TERMINATING and worker.step is not None and worker.is_forced():
                    worker.step.cancel()
        worker.interrupt_sync()
        worker.wake.set()

    @contextlib.contextmanager
    def uninterrupted(self, uid: str, unless_forced: bool = False) -> Iterator[None]:
        """Make a request to terminate wait for the end of this part of a sync.

        Even a forced deletion waits while the runtime starts a container. A runtime whose caller hangs up in the middle
        leaves a container that has failed for no reason of its own.
        """
        worker = self._workers[uid]
        before = worker.is_protected, worker.is_protected_unless_forced
        worker.is_protected = not unless_forced
        worker.is_protected_unless_forced = True
        try:
            yield
        finally:
            worker.is_protected, worker.is_protected_unless_forced = before
            worker.interrupt_sync()

    def phase(self, uid: str) -> Phase | None:
        worker = self._workers.get(uid)
        return worker.phase if worker else None

    def is_terminating(self, uid: str) -> bool:
        """Return whether the pod's termination has been requested."""
        worker = self._workers.get(uid)
        return worker is not None and worker.termination is not None

    def is_finished(self, uid: str) -> bool:
        """Return whether the pod has stopped and is cleaned up, or was never known."""
        worker = self._workers.get(uid)
        return worker is None or worker.phase is Phase.FINISHED

    async def wait_finished(self, uids: Collection[str], includes_cleanup: bool = True) -> None:
        """Wait until nothing of these pods is left, or only until their containers have stopped."""
        awaited = {None, Phase.FINISHED} if includes_cleanup else {None, Phase.TERMINATED, Phase.FINISHED}
        while not all(self.phase(uid) in awaited for uid in uids):
            self._changed.clear()
            await self._changed.wait()

    def is_restarting(self, uid: str) -> bool:
        """Return whether a terminating static pod will start again, because its manifest is back."""
        worker = self._workers.get(uid)
        return worker is not None and worker.restart_with is not None

    def knows(self, uid: str) -> bool:
        return uid in self._workers

    def uids(self) -> list[str]:
        return list(self._workers)

    def working(self) -> list[tuple[k8s.Pod, Phase]]:
        return [(worker.pod, worker.phase) for worker in self._workers.values()]

    def statistics(self) -> dict[str, int]:
        counts = dict.fromkeys((p.value for p in Phase), 0)
        for worker in self._workers.values():
            counts[worker.phase.value] += 1
        return counts

    async def _run(self, uid: str, worker: _Worker) -> None:
        await self._wait_turn(uid, worker)
        worker.started = is_first = True
        if self._measures is not None:
            self._measures.worker_started(uid)
        while worker.termination is None:
            worker.wake.clear()
            began = SYSTEM_CLOCK.monotonic()
            lead_s = cluster_time.lead_s()
            outcome = await self._step(
                worker, lambda: self._syncer.sync_pod(worker.pod), SyncOutcome(after_s=TRANSIENT_RETRY_S)
            )
            if self._measures is not None:
                self._measures.stepped(SYSTEM_CLOCK.monotonic() - began, is_first)
            is_first = False
            if worker.termination is not None:
                break
            if isinstance(outcome, SyncOutcome) and outcome.is_terminal:
                self.terminate(uid, Termination())
                break
            after_s = (
                outcome.after_s if isinstance(outcome, SyncOutcome) and outcome.after_s is not None else self._resync_s
            )
            await _wait(
                worker.wake, cluster_time.less_skipped(min(after_s, self._resync_s), cluster_time.lead_s() - lead_s)
            )
        termination = worker.termination
        assert termination is not None, "the loop ends only when the pod terminates"
        worker.phase = Phase.TERMINATING
        await self._until_done(worker, lambda: self._syncer.sync_terminating_pod(worker.pod, termination))
        worker.phase = Phase.TERMINATED
        self._changed.set()
        await self._until_done(worker, lambda: self._syncer.sync_terminated_pod(worker.pod, termination))
        worker.phase = Phase.FINISHED
        self._changed.set()
        log.v(3, "Pod worker finished", pod=pod_spec.key(worker.pod))
        if self._finished is not None:
            self._finished(worker.pod)
        if not self._maybe_restart(uid, worker) and termination.removed:
            self._forget(uid)

    def _maybe_restart(self, uid: str, worker: _Worker) -> bool:
        if worker.restart_with is None or worker.phase is not Phase.FINISHED:
            return False
        pod = worker.restart_with
        self._workers.pop(uid, None)
        self.update(pod)
        return True

    def _forget(self, uid: str) -> None:
        self._workers.pop(uid, None)
        if self._measures is not None:
            self._measures.pod_gone(uid)
        self._changed.set()

    async def _wait_turn(self, uid: str, worker: _Worker) -> None:
        """Wait until an older static pod of the same name has ended, since both would use the same ports and files."""
        if not pod_spec.is_static(worker.pod):
            return
        name = pod_spec.full_name(worker.pod)
        while worker.termination is None:
            older = [
                w
                for u, w in self._workers.items()
                if u != uid and w.started and w.phase is not Phase.FINISHED and pod_spec.full_name(w.pod) == name
            ]
            if not older:
                return
            self._changed.clear()
            await self._changed.wait()

    async def _step(self, worker: _Worker, work: Callable[[], object], on_error: object) -> object:
        """Run one step so that `terminate` can cancel it alone. Return `on_error` if it fails."""
        worker.step = self._scope.start(self._guarded(work, on_error, worker), name=f"step {pod_spec.key(worker.pod)}")
        try:
            await asyncio.wait({worker.step})
            return on_error if worker.step.cancelled() else worker.step.result()
        finally:
            if not worker.step.done():
                worker.step.cancel()
            worker.step = None

    async def _until_done(self, worker: _Worker, work: Callable[[], object]) -> None:
        while True:
            worker.wake.clear()
            failed = object()
            if await self._step(worker, work, failed) is not failed:
                return
            await _wait(worker.wake, TRANSIENT_RETRY_S)

    async def _guarded(self, work: Callable[[], object], on_error: object, worker: _Worker) -> object:
        """Run one step of a worker. If it raises, log the error and return `on_error`, so that it is retried later."""
        try:
            return await work()  # type: ignore[misc]
        except Exception as error:
            pod = worker.pod
            log.error("Error syncing pod, skipping", err=error, pod=pod_spec.key(pod), podUID=pod_spec.uid(pod))
            if self._measures is not None:
                self._measures.worker_errors.inc(worker.phase.value)
            return on_error


def _grace(pod: k8s.Pod, termination: Termination) -> int:
    """Return the shorter of the deletion's and the request's grace period, or the pod's own if there is neither."""
    if termination.grace_s is None:
        return pod_spec.grace_period_s(pod)
    if pod_spec.is_deleted(pod):
        return min(termination.grace_s, pod_spec.grace_period_s(pod))
    return termination.grace_s


async def _wait(event: asyncio.Event, timeout_s: float) -> None:
    try:
        async with cluster_time.timeout(timeout_s):
            await event.wait()
    except TimeoutError:
        return
