"""Pure: simulates the runtime of one hollow pod, whose containers start and end as its behaviour says."""

import dataclasses
import hashlib
import math
from typing import NamedTuple

from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.kubelet.containers import event_texts
from kubette.kubelet.containers.backoff import KeyedBackoff, restart_delay_s
from kubette.kubelet.cri.runtime_state import Container, ContainerState, PodRuntime, Sandbox
from kubette.kubelet.decisions import deadline, pod_actions, restart_pace
from kubette.kubelet.decisions.probe_state import Kind, ProbeState, Result
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.status import container_statuses, pod_status
from kubette.kubelet.status.container_statuses import Inputs
from kubette.stdx.mappings import get_in

JOB_RUNS_S = 1.0  # unless it is told otherwise; other pods run for ever
_KILLED = 137


class Event(NamedTuple):
    type: str
    reason: str
    message: str
    container: str = ""


class Book:
    """Simulates one pod. After `sync`, `events` lists what happened, and `due` is the time of the next change.

    The pods of a copy have more settings than users can give: `stop-code` is the exit code of a stopped container, and
    `containers` has the settings of single containers. Among those are `exit-reason`, and `waiting` with a reason
    and a message.
    """

    def __init__(self, pod: k8s.Pod, now: float) -> None:
        """Resume from the pod's status, so that a restart of this process restarts no container."""
        status = pod.get("status") or {}
        self.ip: str = status.get("podIP", "")
        self.events: list[Event] = []
        self.due = self._now = now
        self._since = timestamps.parse_time(status["startTime"]) if status.get("startTime") else now
        self._stopping_since: float | None = None
        self._backoff = KeyedBackoff()
        self._waiting: dict[str, tuple[str, str]] = {}
        # Each probe's state and next run time, by container ID and kind.
        self._probes: dict[tuple[str, Kind], tuple[ProbeState, float]] = {}
        self._runtime = PodRuntime(pod_spec.uid(pod))
        for shown in (one for one in container_statuses.all_of(status) if one.get("containerID")):
            self._resume(pod, shown)

    def _resume(self, pod: k8s.Pod, shown: k8s.ContainerStatus) -> None:
        running = shown["state"].get("running")
        ended = shown["state"].get("terminated") or get_in(shown, "lastState", "terminated") or {}
        spec = pod_spec.find_container(pod, shown["name"])
        last = running or ended
        if not last or spec is None:
            return
        started_at = timestamps.parse_time(stamp) if (stamp := last.get("startedAt")) else 0.0
        self._set_sandbox(pod, is_ready=True)
        container = self._add({**spec, "image": shown["image"]}, shown["restartCount"], started_at)
        if not running:
            finished_at = ended.get("finishedAt")
            ended_at = timestamps.parse_time(finished_at) if finished_at else 0.0
            self._end(container, ended["exitCode"], ended_at, ended.get("reason", ""))
        for kind, field in ((Kind.STARTUP, "started"), (Kind.READINESS, "ready")):
            if shown.get(field) and (probe := self._probes.get((container.id, kind))):
                probe[0].result = Result.SUCCESS

    def sync(self, pod: k8s.Pod, settings: Object, inputs: Inputs) -> k8s.PodStatus:
        """Carry out everything that is due at `inputs.now`, and return the pod's status."""
        self._now = inputs.now
        self.due = math.inf
        self.events = []
        is_late = self._has_come(self._since + pod["spec"].get("activeDeadlineSeconds", math.inf))
        if is_late or pod_spec.is_deleted(pod):
            is_over = self._stop(pod, settings.get("stop-delay", 0), settings.get("stop-code", 0))
        else:
            is_started = self._runtime.sandboxes or self._has_come(self._since + settings.get("start-delay", 0))
            is_over = bool(is_started) and self._run(pod, settings, inputs.release)
        ready = {one: result is Result.SUCCESS for one, result in self._results(Kind.READINESS).items()}
        started = {one: result is Result.SUCCESS for one, result in self._results(Kind.STARTUP).items()}
        reason = deadline.EXCEEDED if is_late else None
        inputs = dataclasses.replace(
            inputs, waiting=self._waiting, ready=ready, started=started, is_terminal=is_over, terminated_reason=reason
        )
        return pod_status.compute_status(pod, self._runtime, inputs)

    def _has_come(self, moment: float) -> bool:
        if moment > self._now:
            self.due = min(self.due, moment)
        return moment <= self._now

    def _run(self, pod: k8s.Pod, settings: Object, release: tuple[int, int]) -> bool:
        """Apply the kubelet's decisions until nothing changes any more. Return whether the pod has finished."""
        before = None
        while self._runtime is not before:
            for container in self._runtime.running():
                self._live(pod, container, settings)
            before = self._runtime
            actions = pod_actions.compute_pod_actions(
                pod, before, pod_actions.ProbeResults(self._results(Kind.LIVENESS), self._results(Kind.STARTUP))
            )
            for kill in actions.kill:
                self.events.append(Event("Normal", "Killing", kill.message, kill.container.name))
                self._end(kill.container, _KILLED, self._now)
            if actions.create_sandbox:
                self._set_sandbox(pod, is_ready=True)
            elif actions.kill_pod:
                return self._stop(pod, 0)
            elif actions.restart_all and self._may_restart_all(actions.restart_all):
                self._runtime = dataclasses.replace(before, containers=())
                self._probes = {}
            for name in (*actions.start_ephemeral, *actions.start_init, *actions.start):
                self._start(pod, name, settings, release)
        return False

    def _live(self, pod: k8s.Pod, container: Container, settings: Object) -> None:
        spec = pod_spec.find_container(pod, container.name) or {}
        lasts_s = math.inf
        exit_code = 0
        if spec in pod_spec.containers(pod):
            ends_by_itself = "exit-code" in settings or (meta.controller_of(pod) or {}).get("kind") == "Job"
            lasts_s = settings.get("run-for", JOB_RUNS_S if ends_by_itself else math.inf)
            exit_code = settings.get("exit-code", 0)
        elif spec in pod_spec.init_containers(pod) and not pod_spec.is_sidecar(spec):
            lasts_s = settings.get("init-for", 0)
        own = _own_settings(settings, container.name)
        if self._has_come(container.started_at + own.get("run-for", lasts_s)):
            self._end(container, own.get("exit-code", exit_code), self._now, own.get("exit-reason", ""))
            return
        failing = own.get("fail-probes") or settings.get("fail-probes", ())
        for kind in (one for one in Kind if (container.id, one) in self._probes):
            state, next_at = self._probes[container.id, kind]
            outcome = Result.FAILURE if kind.lower() in failing else Result.SUCCESS
            # A probe that can change nothing needs no timer: ten thousand healthy pods cost nothing.
            if outcome is state.result:
                state.observe(outcome)
            while outcome is not state.result and state.due(math.inf, {}) and self._has_come(next_at):
                state.observe(outcome)
                next_at = self._now + ((kind.probe_of(spec) or {}).get("periodSeconds") or 10)
                self._probes[container.id, kind] = state, next_at
                if outcome is Result.FAILURE:
                    why = "as in the original cluster" if "fail-probes" in own else "as fail-probes says"
                    self.events.append(Event("Warning", "Unhealthy", f"{kind} probe failed: {why}", container.name))
            if kind is Kind.STARTUP and state.result is not Result.SUCCESS:
                break

    def _results(self, kind: Kind) -> dict[str, Result]:
        return {container_id: state.result for (container_id, of), (state, _) in self._probes.items() if of is kind}

    def _start(self, pod: k8s.Pod, name: str, settings: Object, release: tuple[int, int]) -> None:
        spec = pod_spec.find_container(pod, name) or {}
        if error := settings.get("pull-error"):
            self._wait(
                name,
                "ImagePullBackOff",
                event_texts.pull_back_off(release, spec["image"], error),
                "Failed",
                event_texts.failed_to_pull(spec["image"], error),
            )
        elif waiting := _own_settings(settings, name).get("waiting"):
            reason, message = waiting
            self._wait(name, reason, message, "Failed", f"Error: {message or reason}")
        elif not self._backs_off(pod, name):
            self._waiting.pop(name, None)
            latest = self._runtime.latest(name)
            self._add(spec, latest.restart_count + 1 if latest else 0, self._now)
            self.events += [
                Event("Normal", "Pulled", event_texts.already_present(spec["image"], release >= (1, 35)), name),
                Event("Normal", "Created", event_texts.created(release, name), name),
                Event("Normal", "Started", event_texts.started(release, name), name),
            ]

    def _may_restart_all(self, name: str) -> bool:
        exited = self._runtime.latest(name)
        assert exited is not None, "a plan names a container that has exited"
        return self._has_come(self._now + restart_pace.delay_s(exited, self._now))

    def _backs_off(self, pod: k8s.Pod, name: str) -> bool:
        if self._has_come(self._now + restart_delay_s(self._backoff, name, self._runtime.attempts(name), self._now)):
            return False
        if latest := self._runtime.latest(name):
            # The status shows the exit first, and needs another sync to show the back-off.
            self._has_come(self._now + container_statuses.still_shown_s(latest, self._now))
        described = pod_spec.described(pod)
        message = event_texts.crash_loop(self._backoff.delay_s(name), name, described)
        self._wait(name, "CrashLoopBackOff", message, "BackOff", event_texts.restart_back_off(name, described))
        return True

    def _wait(self, name: str, reason: str, message: str, event_reason: str, event_message: str) -> None:
        if self._waiting.get(name) != (reason, message):
            self._waiting[name] = reason, message
            self.events.append(Event("Warning", event_reason, event_message, name))

    def _stop(self, pod: k8s.Pod, delay_s: float, exit_code: int = 0) -> bool:
        """Stop the pod's containers, and return whether all of them have ended."""
        running = self._runtime.running()
        grace_s = pod_spec.grace_period_s(pod)
        if self._stopping_since is None:
            self._stopping_since = self._now
            self.events += [Event("Normal", "Killing", f"Stopping container {one.name}", one.name) for one in running]
        if running and not self._has_come(self._stopping_since + min(delay_s, grace_s)):
            return False
        for container in running:
            self._end(container, _KILLED if delay_s > grace_s else exit_code, self._now)
        self._set_sandbox(pod, is_ready=False)
        return True

    def _set_sandbox(self, pod: k8s.Pod, *, is_ready: bool) -> None:
        sandbox = Sandbox(self._runtime.uid, 0, is_ready, self._since, (self.ip,), pod_spec.host_network(pod))
        self._runtime = dataclasses.replace(self._runtime, sandboxes=(sandbox,))

    def _add(self, spec: k8s.Container, attempt: int, at: float) -> Container:
        name = spec["name"]
        image = spec["image"]
        uid = self._runtime.uid
        container = Container(
            _digest(f"{uid}/{name}/{attempt}"),
            name,
            ContainerState.RUNNING,
            sandbox_id=uid,
            started_at=at,
            image=image,
            image_id=f"sha256:{_digest(image)}",
            restart_count=attempt,
            spec_hash=pod_spec.container_hash(spec),
        )
        forgotten = self._runtime.attempts(name)[1:]
        self._runtime = dataclasses.replace(
            self._runtime, containers=(container, *(one for one in self._runtime.containers if one not in forgotten))
        )
        for kind in Kind:
            if probe := kind.probe_of(spec):
                self._probes[container.id, kind] = (
                    ProbeState.begin(kind, probe),
                    at + probe.get("initialDelaySeconds", 0),
                )
        return container

    def _end(self, container: Container, exit_code: int, at: float, reason: str = "") -> None:
        ended = dataclasses.replace(
            container, state=ContainerState.EXITED, exit_code=exit_code, finished_at=at, reason=reason
        )
        self._runtime = dataclasses.replace(
            self._runtime, containers=tuple(ended if one is container else one for one in self._runtime.containers)
        )
        for kind in Kind:
            self._probes.pop((container.id, kind), None)

    def container(self, container_id: str) -> Container | None:
        return next((one for one in self._runtime.containers if one.id == container_id), None)


def _own_settings(settings: Object, container: str) -> Object:
    return get_in(settings, "containers", container) or {}


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
