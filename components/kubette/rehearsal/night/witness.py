"""Follows the pods of a simulation, and notices when nothing can change any more.

A cluster is never still, because heartbeats and retries go on for ever. But it has come to rest when all
of its timers have fired once more, and no workload has reached a state that is new. That wait is in simulated time, so
it costs next to nothing, and a slow computer cannot turn a slow drain into a hang.
"""

import asyncio
import contextlib
from collections.abc import Callable

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.informer import Handler, InformerFactory
from kubette.client.store import by_namespace, by_node
from kubette.client.workqueue import DEFAULT_BACKOFF
from kubette.importer import conduct
from kubette.rehearsal.night.workloads import State, Tally
from kubette.rehearsal.simulation.cluster import Simulation
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in

# A controller's back-off is the longest timer that no pod sets for itself.
_TIMERS_S_MAX = DEFAULT_BACKOFF.cap_s * 1.1
_CHANGES_PER_MESSAGE = 500
_DAY_S = 86400.0  # What takes longer than this does not help on the night.


class Witness:
    """What has happened in the current wave.

    `refusals` says why a workload could not create its latest pod.
    `preempted` holds the workloads that have lost a pod to preemption.
    `busy_s` is the time that the waits have taken, each up to its last progress.
    """

    def __init__(self, simulation: Simulation, tally: Tally, tell: Callable[[str], None]) -> None:
        self._tell = tell
        self._title = "letting the copy settle"
        self._changes = 0
        self.tally = tally
        self.busy_s = 0.0
        self._progressed_at = 0.0
        self.refusals: dict[str, str] = {}
        self.preempted: set[str] = set()
        self.failed_jobs: dict[str, str] = {}
        self._change = asyncio.Event()
        self._informers = InformerFactory(simulation.client)
        self.pods = self._informers.informer(resources.PODS, indexers={"node": by_node})
        self.nodes = self._informers.informer(resources.NODES)
        self.budgets = self._informers.informer(resources.PODDISRUPTIONBUDGETS, indexers={"namespace": by_namespace})
        self.pods.add_handler(Handler(self._pod_added, lambda _, new: self._pod_seen(new), self._pod_gone))
        self.nodes.add_handler(Handler(on_update=self._node_updated))
        self.budgets.on_change(lambda _: self._stir())
        simulation.listeners.append(self._hear)
        simulation.follow(self._informers)

    def begin_wave(self, title: str) -> None:
        self._title = title
        self._changes = 0
        self._tell(title)
        self.tally.begin_wave()
        self.busy_s = 0.0
        self.refusals = {}
        self.preempted = set()
        self.failed_jobs = {}

    def next_change(self) -> asyncio.Event:
        """Return an event that is set when a pod, a node or a budget changes."""
        return self._change

    def note_progress(self) -> None:
        self._progressed_at = SYSTEM_CLOCK.monotonic()
        self._stir()

    async def wait_until(self, is_done: Callable[[], bool]) -> bool:
        """Wait until something holds or the cluster has come to rest, and return whether it holds."""
        self.tally.forget_progress()
        self.note_progress()
        began = self._progressed_at
        is_over = await self._wait(is_done)
        self.busy_s += self._progressed_at - began
        return is_over

    async def _wait(self, is_done: Callable[[], bool]) -> bool:
        patience_s = _TIMERS_S_MAX
        while not is_done():
            if SYSTEM_CLOCK.monotonic() >= self._progressed_at + patience_s:
                patience_s = _TIMERS_S_MAX + self._own_timers_s()
                if SYSTEM_CLOCK.monotonic() >= self._progressed_at + patience_s:
                    return False
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(self._progressed_at + patience_s):
                    await self._change.wait()
        return True

    def is_whole(self) -> bool:
        """Return whether every workload that the wave has touched is back, and has no pod on its way."""
        tally = self.tally
        for workload, before in tally.before.items():
            on_the_way = tally.count(workload, State.STOPPING) + tally.count(workload, State.UNSCHEDULED)
            if on_the_way or tally.count(workload) < before:
                return False
        return True

    def _own_timers_s(self) -> float:
        """Return the longest delay that a pod of the wave has set for itself."""
        delays = [0.0]
        for workload in self.tally.before:
            delays += map(conduct.probe_delay_s, self.tally.pods(workload, State.UNREADY))
            for pod in self.tally.pods(workload, State.LOST):
                delays += (one.get("tolerationSeconds") or 0 for one in pod["spec"].get("tolerations") or ())
        return max(delay_s for delay_s in delays if delay_s <= _DAY_S)

    def _pod_added(self, pod: k8s.Pod) -> None:
        self.refusals.pop(self.tally.workload_of(pod), None)
        self._pod_seen(pod)

    def _pod_seen(self, pod: k8s.Pod, is_gone: bool = False) -> None:
        for condition in get_in(pod, "status", "conditions") or ():
            if condition.get("reason") == "PreemptionByScheduler":
                self.preempted.add(self.tally.workload_of(pod))
        if self.tally.note(pod, is_gone):
            self.note_progress()
        self._stir()
        self._changes += 1
        if self._changes % _CHANGES_PER_MESSAGE == 0:
            self._tell(f"{self._title}, after {self._changes:,} changes of pods")

    def _pod_gone(self, pod: k8s.Pod) -> None:
        self._pod_seen(pod, is_gone=True)

    def _node_updated(self, old: k8s.Node, new: k8s.Node) -> None:
        if old.get("spec") != new.get("spec"):  # The nodes of a lost zone are tainted one by one.
            self.note_progress()
        self._stir()

    def _stir(self) -> None:
        self._change.set()
        self._change = asyncio.Event()

    def _hear(self, event: Object) -> None:
        about: k8s.ObjectReference = event.get("involvedObject") or {}
        if event["reason"] == "FailedCreate":
            self.refusals[self.tally.workload_of_owner(about["namespace"], about)] = event["message"]
        elif about.get("kind") == "Job" and event["reason"] in ("BackoffLimitExceeded", "PodFailurePolicy"):
            self.failed_jobs[self.tally.workload_of_owner(about["namespace"], about)] = event["message"]
