"""Probes of running containers (kubelet's prober): each probe has a task, and results are kept by container ID.

A probe runs on the ticks of its period, which count from the pod's first sync. A tick is skipped while the container
does not run, or its initial delay is not over. A sync also triggers the readiness probes of unready containers, whose
ticks then count from there. While there is nothing to probe, the task sleeps until it is poked.
`changed(uid)` is called only when a result changes.
"""

import asyncio
import contextlib
import math
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import logs, version
from kubette.component_base.http.health_line import HealthLine
from kubette.component_base.monitoring.metrics import Counter
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.cri.runtime_state import Container, ContainerState, PodRuntime
from kubette.kubelet.decisions import reported_results
from kubette.kubelet.decisions.pod_actions import ProbeResults
from kubette.kubelet.decisions.probe_state import Kind, ProbeState, Result
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.kubelet.probes import handlers, http_probe
from kubette.kubelet.probes.measures import ProbeMeasures
from kubette.stdx import ip_family, polling
from kubette.stdx.clock import Clock
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

ATTEMPTS_MAX = 3  # upstream's maxProbeRetries: for errors of the probing itself
LISTEN_GRACE_S = 1.0  # the shortest period of a probe
LISTEN_PAUSE_S = 0.05
_ESTABLISHED_S = 10.0  # A container that started this shortly before the kubelet is probed like a new one.


def _begins_at_once(kind: Kind, spec: k8s.Probe) -> bool:
    """Return whether this is a startup probe of every second, as the control plane's and CoreDNS's are.

    Upstream's first tick may come at any moment of the container's first second. We take the earliest moment at which
    the container listens, so that a cluster starts quickly.
    """
    return kind is Kind.STARTUP and spec.get("periodSeconds") == 1


def _is_premature(worker: "_Worker", outcome: handlers.Outcome, running_s: float) -> bool:
    """Return whether a probe that began at once came before the container could listen. It then does not count."""
    is_early = _begins_at_once(worker.kind, worker.spec) and running_s < LISTEN_GRACE_S
    return is_early and outcome.message.endswith("connection refused")


class Prober:
    """Runs all probes. `runtime_of(uid)` returns the last known state of a pod's containers."""

    def __init__(
        self,
        scope: Scope,
        cri: CriClient,
        recorder: EventRecorder,
        clock: Clock,
        runtime_of: Callable[[str], PodRuntime | None],
        changed: Callable[[str], None],
        counter: Counter | None = None,
        node_ip: str = "127.0.0.1",
    ) -> None:
        self._scope = scope
        self._cri = cri
        self._recorder = recorder
        self._clock = clock
        self._runtime_of = runtime_of
        self._changed = changed
        self._measures = ProbeMeasures(counter)
        self._node_ip = node_ip
        self._started_at = clock.wall()
        self._workers: dict[tuple[str, str, Kind], _Worker] = {}
        self._tls = http_probe.unverified()

    def add_pod(self, pod: k8s.Pod) -> None:
        """Begin (or go on) probing the pod's containers."""
        for container in pod_spec.long_running_containers(pod):
            for kind in Kind:
                spec = kind.probe_of(container)
                if not spec:
                    continue
                key = (pod_spec.uid(pod), container["name"], kind)
                worker = self._workers.get(key)
                if worker is None:
                    worker = self._workers[key] = _Worker(kind, spec, pod, container, self._clock.monotonic())
                    worker.task = self._scope.start(
                        self._run(key, worker), name=f"probe {pod_spec.key(pod)} {container['name']} {kind}"
                    )
                worker.pod = pod
                worker.container = container
                worker.spec = spec

    def poke(self, uid: str) -> None:
        """Wake the pod's probe workers after its containers have changed."""
        for (pod_uid, _, _), worker in self._workers.items():
            if pod_uid == uid:
                worker.poked.set()

    def trigger_readiness(self, uid: str) -> None:
        """Probe the pod's unready containers now, without waiting for the rest of the period."""
        for (pod_uid, _, kind), worker in self._workers.items():
            if pod_uid == uid and kind is Kind.READINESS and worker.state and worker.state.result is not Result.SUCCESS:
                worker.is_triggered = True
                worker.poked.set()

    def stop_liveness(self, uid: str) -> None:
        """Stop the probes that could kill a terminating pod. Its readiness probes continue until it ends."""
        self._remove([k for k in self._workers if k[0] == uid and k[2] is not Kind.READINESS])

    def remove_pod(self, uid: str) -> None:
        self._remove([k for k in self._workers if k[0] == uid])
        self._measures.forget(uid)

    def _remove(self, keys: list[tuple[str, str, Kind]]) -> None:
        for key in keys:
            worker = self._workers.pop(key)
            if worker.task is not None:
                worker.task.cancel()
            worker.line.close()

    def results(self, uid: str) -> ProbeResults:
        """Return the liveness and startup results for `compute_pod_actions`."""
        found: dict[Kind, dict[str, Result]] = {Kind.LIVENESS: {}, Kind.STARTUP: {}}
        for (pod_uid, _, kind), worker in self._workers.items():
            if pod_uid == uid and kind in found and worker.container_id and worker.state is not None:
                found[kind][worker.container_id] = worker.state.result
        return ProbeResults(found[Kind.LIVENESS], found[Kind.STARTUP])

    def readiness(self, uid: str) -> tuple[dict[str, bool], dict[str, bool]]:
        """Return the readiness results and the startup results by container ID, for containers with such a probe."""
        found: dict[Kind, dict[str, bool]] = {Kind.READINESS: {}, Kind.STARTUP: {}}
        for (pod_uid, _, kind), worker in self._workers.items():
            if pod_uid == uid and kind in found and worker.container_id and worker.state is not None:
                found[kind][worker.container_id] = worker.state.result is Result.SUCCESS
        return found[Kind.READINESS], found[Kind.STARTUP]

    def metrics(self) -> str:
        return self._measures.render()

    def statistics(self) -> dict[str, int]:
        return {"workers": len(self._workers)}

    async def _run(self, key: tuple[str, str, Kind], worker: "_Worker") -> None:
        uid, name, _ = key
        while True:
            worker.poked.clear()
            container = self._running(uid, name)
            if container is not None and container.id != worker.container_id:
                await self._begin(uid, worker, container)
            elif container is None or not self._is_wanted(key, worker):
                await worker.poked.wait()
                worker.skip_ticks(self._clock.monotonic())
            elif await self._wait_turn(worker) and self._is_past_delay(worker, container):
                await self._probe_once(uid, worker, container)

    async def _begin(self, uid: str, worker: "_Worker", container: Container) -> None:
        """Start over with a container that the worker has not seen before."""
        is_inherited = worker.state is None and container.started_at < self._started_at
        is_kubelet_new = self._clock.wall() - self._started_at < worker.period_s
        worker.state = self._first_state(worker, container)
        worker.container_id = container.id
        worker.seen_at = self._clock.monotonic()
        self._changed(uid)
        if is_inherited and is_kubelet_new and not pod_spec.is_static(worker.pod):
            # As upstream, a new kubelet spreads its first probes over their period. Static pods do not wait, because
            # kubeadm restarts the kubelet while a cluster starts.
            await asyncio.sleep(random.random() * worker.period_s)
            worker.tick_at = self._clock.monotonic()
        elif worker.kind is Kind.READINESS or _begins_at_once(worker.kind, worker.spec):
            worker.is_triggered = True

    def _first_state(self, worker: "_Worker", container: Container) -> ProbeState:
        """Return a probe's initial state.

        Since 1.35, a new kubelet takes over results from the pod's status.
        """
        state = ProbeState.begin(worker.kind, worker.spec)
        if worker.state is not None:
            # The failures of the previous container still count towards the threshold.
            state.last = worker.state.last
            state.run = worker.state.run
        is_established = container.started_at < self._started_at - _ESTABLISHED_S
        is_assumed = reported_results.is_assumed(worker.pod, worker.kind, container.id)
        if is_established and is_assumed and changes.RESTART_KEEPS_PROBE_RESULTS.is_in(version.minor()):
            state.result = Result.SUCCESS
        return state

    def _is_wanted(self, key: tuple[str, str, Kind], worker: "_Worker") -> bool:
        """Return whether the probe still matters, and does not have to wait for the startup probe."""
        assert worker.state is not None, "the worker has seen its container"
        return worker.state.due(math.inf, worker.spec) and self._startup_done(*key, worker.container_id)

    def _is_past_delay(self, worker: "_Worker", container: Container) -> bool:
        # The start time alone would lie in the future after the node's clock was set back.
        running_s = max(self._clock.wall() - container.started_at, self._clock.monotonic() - worker.seen_at)
        return running_s >= int(worker.spec.get("initialDelaySeconds") or 0)

    async def _wait_turn(self, worker: "_Worker") -> bool:
        """Wait for the next tick, unless the probe is triggered. Return False if the worker is poked first."""
        assert worker.state is not None, "the worker has seen its container"
        if worker.is_triggered and worker.state.result is not Result.SUCCESS:
            worker.tick_at = self._clock.monotonic()
        else:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(worker.tick_at - self._clock.monotonic()):
                    await worker.poked.wait()
            # The container may have ended just as the tick came.
            if worker.poked.is_set():
                return False
        worker.is_triggered = False
        worker.tick_at += worker.period_s
        worker.skip_ticks(self._clock.monotonic())
        return True

    def _running(self, uid: str, name: str) -> Container | None:
        runtime = self._runtime_of(uid)
        latest = runtime.latest(name) if runtime else None
        return latest if latest is not None and latest.state is ContainerState.RUNNING else None

    def _startup_done(self, uid: str, name: str, kind: Kind, container_id: str) -> bool:
        """Return whether this probe may run. Other probes wait for the startup probe to succeed."""
        startup = self._workers.get((uid, name, Kind.STARTUP))
        if kind is Kind.STARTUP or startup is None:
            return True
        return (
            startup.container_id == container_id
            and startup.state is not None
            and startup.state.result is Result.SUCCESS
        )

    async def _probe_once(self, uid: str, worker: "_Worker", container: Container) -> None:
        async for _ in polling.Attempts(pause=LISTEN_PAUSE_S):
            began = self._clock.monotonic()
            outcome = await self._attempts(worker, container)
            if outcome is None or not _is_premature(worker, outcome, self._clock.monotonic() - worker.seen_at):
                break
        pod = worker.pod
        name = worker.container["name"]
        kind = worker.kind
        if outcome is None or worker.state is None or worker.container_id != container.id:
            return
        self._measures.probed(pod, name, kind, outcome.result, self._clock.monotonic() - began)
        if outcome.result is Result.FAILURE:
            self._recorder.pod(pod, WARNING, "Unhealthy", f"{kind.value} probe failed: {outcome.message}", name)
        elif outcome.message:
            self._recorder.pod(pod, WARNING, "ProbeWarning", f"{kind.value} probe warning: {outcome.message}", name)
        if worker.state.observe(outcome.result):
            log.v(
                3,
                "Probe result changed",
                pod=pod_spec.key(pod),
                container=name,
                probe=kind.value,
                result=outcome.result.value,
            )
            self._changed(uid)
            if kind is Kind.STARTUP:
                self.poke(uid)

    async def _attempts(self, worker: "_Worker", container: Container) -> handlers.Outcome | None:
        """Return the outcome of one probe, or None if every attempt ended in an error."""
        error_text = ""
        for _ in range(ATTEMPTS_MAX):
            try:
                return await self._probe(worker, container)
            except (CriError, http_probe.ProbeError) as error:
                error_text = str(error)
        text = f"{worker.kind.value} probe errored and resulted in unknown state: {error_text}"
        self._recorder.pod(worker.pod, WARNING, "Unhealthy", text, worker.container["name"])
        return None

    async def _probe(self, worker: "_Worker", container: Container) -> handlers.Outcome:
        spec = worker.spec
        timeout_s = float(spec.get("timeoutSeconds") or 1)
        if "exec" in spec:
            return await handlers.execute(
                self._cri, container.id, worker.container, spec["exec"].get("command") or [], timeout_s
            )
        ip = self._address_of(worker.pod)
        if "httpGet" in spec:
            # Upstream opens a new connection for each probe. We keep it for the control plane's readiness probes, which
            # run every second. The liveness probes check that the server still listens.
            is_kept = (
                worker.kind is Kind.READINESS
                and pod_spec.is_static(worker.pod)
                and spec["httpGet"].get("scheme") == "HTTPS"
            )
            request = http_probe.request_of(spec["httpGet"], worker.container, ip)
            return await handlers.http(request, timeout_s, self._tls, worker.line if is_kept else None)
        if "tcpSocket" in spec:
            port = http_probe.resolve_port(spec["tcpSocket"]["port"], worker.container)
            return await handlers.tcp(spec["tcpSocket"].get("host") or ip, port, timeout_s)
        if "grpc" in spec:
            return await handlers.grpc_health(spec["grpc"], ip, timeout_s)
        raise http_probe.ProbeError(
            f"missing probe handler for {pod_spec.described(worker.pod)}:{worker.container['name']}"
        )

    def _address_of(self, pod: k8s.Pod) -> str:
        """Return the pod's IP, which is the node's IP for a pod on the host network. Raises ProbeError."""
        if pod_spec.host_network(pod):
            return self._node_ip
        runtime = self._runtime_of(pod_spec.uid(pod))
        sandbox = runtime.ready_sandbox if runtime else None
        if sandbox is None or not sandbox.ips:
            raise http_probe.ProbeError("the pod has no IP address")
        return ip_family.of(self._node_ip).first(sandbox.ips) or sandbox.ips[0]


@dataclass(slots=True)
class _Worker:
    """One probe of one container name. The container behind that name changes with each restart."""

    kind: Kind
    spec: k8s.Probe
    pod: k8s.Pod
    container: k8s.Container
    tick_at: float  # when the probe is due next
    container_id: str = ""
    seen_at: float = 0.0
    is_triggered: bool = False
    state: ProbeState | None = None
    poked: asyncio.Event = field(default_factory=asyncio.Event)
    line: HealthLine = field(default_factory=HealthLine)
    task: asyncio.Task[None] | None = None

    @property
    def period_s(self) -> float:
        return float(self.spec.get("periodSeconds") or 10)

    def skip_ticks(self, now: float) -> None:
        """Drop the ticks that have passed, and keep the rhythm of those to come."""
        if self.tick_at <= now:
            self.tick_at += (1 + (now - self.tick_at) // self.period_s) * self.period_s
