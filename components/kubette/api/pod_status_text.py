"""Pure: the READY, STATUS and RESTARTS of a pod: the most-read words of Kubernetes (`printPod`)."""

from typing import NamedTuple

from kubette.apimachinery import k8s, meta, timestamps
from kubette.stdx.mappings import get_in

_TERMINAL_WHILE_DELETED_SINCE_MINOR = 31
_FAILURE_OUTRANKS_COMPLETION_SINCE_MINOR = 35


class PodText(NamedTuple):
    """The three cells, before formatting."""

    ready: str
    status: str
    restarts: int
    restarted_at: float

    def restarts_cell(self, now: float) -> str:
        if self.restarts and self.restarted_at:
            return f"{self.restarts} ({timestamps.human_duration(now - self.restarted_at)} ago)"
        return str(self.restarts)


def pod_text(pod: k8s.Pod, minor: int) -> PodText:
    spec = pod.get("spec") or {}
    status = pod.get("status") or {}
    init_specs = {one.get("name"): one for one in spec.get("initContainers") or []}
    sidecars = {name for name, one in init_specs.items() if one.get("restartPolicy") == "Always"}
    total = len(spec.get("containers") or []) + len(sidecars)
    ready = restarts = sidecar_restarts = 0
    last_restart = last_sidecar_restart = 0.0
    reason = str(status.get("reason") or status.get("phase") or "")
    for condition in status.get("conditions") or []:
        if condition.get("type") == "PodScheduled" and condition.get("reason") == "SchedulingGated":
            reason = "SchedulingGated"

    initializing = False
    for index, container in enumerate(status.get("initContainerStatuses") or []):
        is_sidecar = container.get("name") in sidecars
        restarts += int(container.get("restartCount") or 0)
        last_restart = max(last_restart, _last_finished(container))
        if is_sidecar:
            sidecar_restarts += int(container.get("restartCount") or 0)
            last_sidecar_restart = max(last_sidecar_restart, _last_finished(container))
        state = container.get("state") or {}
        terminated = state.get("terminated")
        waiting = state.get("waiting")
        if terminated is not None and not terminated.get("exitCode"):
            continue
        if is_sidecar and container.get("started"):
            ready += bool(container.get("ready"))
            continue
        if terminated is not None:
            reason = "Init:" + _terminated_text(terminated)
        elif waiting is not None and waiting.get("reason") not in (None, "", "PodInitializing"):
            reason = "Init:" + waiting["reason"]
        else:
            reason = f"Init:{index}/{len(init_specs)}"
        initializing = True
        break

    if not initializing or meta.is_condition_true(pod, "Initialized"):
        restarts = sidecar_restarts
        last_restart = last_sidecar_restart
        has_running = False
        failure = ""
        for container in reversed(status.get("containerStatuses") or []):
            restarts += int(container.get("restartCount") or 0)
            last_restart = max(last_restart, _last_finished(container))
            state = container.get("state") or {}
            terminated = state.get("terminated")
            waiting = state.get("waiting")
            if waiting is not None and waiting.get("reason"):
                reason = waiting["reason"]
            elif terminated is not None:
                reason = _terminated_text(terminated)
                if terminated.get("exitCode") and minor >= _FAILURE_OUTRANKS_COMPLETION_SINCE_MINOR:
                    failure = reason
            elif container.get("ready") and state.get("running") is not None:
                has_running = True
                ready += 1
        if reason == "Completed" and has_running:
            reason = "Running" if meta.is_condition_true(pod, "Ready") else failure or "NotReady"
        elif reason == "Completed" and failure:
            reason = failure

    if meta.is_being_deleted(pod):
        if status.get("reason") == "NodeLost":
            reason = "Unknown"
        elif status.get("phase") not in ("Succeeded", "Failed") or minor < _TERMINAL_WHILE_DELETED_SINCE_MINOR:
            reason = "Terminating"
    return PodText(f"{ready}/{total}", reason, restarts, last_restart)


def _terminated_text(terminated: k8s.ContainerStateTerminated) -> str:
    if terminated.get("reason"):
        return str(terminated["reason"])
    if terminated.get("signal"):
        return f"Signal:{terminated['signal']}"
    return f"ExitCode:{terminated.get('exitCode') or 0}"


def _last_finished(container: k8s.ContainerStatus) -> float:
    finished = get_in(container, "lastState", "terminated", "finishedAt")
    try:
        return timestamps.parse_time(finished) if finished else 0.0
    except ValueError:
        return 0.0
