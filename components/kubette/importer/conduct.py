"""Pure: reads from a pod's status how its containers behave. `now` is the time at which the input was taken.

A status is only one moment. A crashing container may just be running, and a healthy one may just be starting. Where
the two cannot be told apart, trouble is assumed, because a drain that wrongly ends does more harm than one that hangs.
"""

from kubette.api import pod_containers
from kubette.api.copies.record import Conduct, Trouble
from kubette.apimachinery import k8s, meta, timestamps
from kubette.stdx.mappings import get_in

_YOUNG_S = 120.0  # A pod may take this long to start, besides the initial delays of its probes.
_START_SPREAD_S = 10.0  # One pod may start this much slower than its siblings, which is a usual period of a probe.
_LOOP_RUN_S_MAX = 600.0  # The kubelet forgets a container's back-off after a longer run.
# A status lags behind its container, and a dump takes a while. One restart is weaker evidence than several.
_LAG_AFTER_ONE_RESTART_S = 10.0
_LAG_S = 30.0
_ON_THE_WAY = ("ContainerCreating", "PodInitializing")
_NODE_WAS_LOST = ("Unknown", "ContainerStatusUnknown")


def moment(text: str | None) -> float:
    return timestamps.parse_time(text) if text else 0.0


def is_finished(pod: k8s.Pod) -> bool:
    return get_in(pod, "status", "phase") in ("Succeeded", "Failed")


def has_begun(pod: k8s.Pod) -> bool:
    return bool(get_in(pod, "status", "containerStatuses"))


def is_young(pod: k8s.Pod, now: float) -> bool:
    return now - moment(get_in(pod, "status", "startTime")) < _YOUNG_S + probe_delay_s(pod)


def probe_delay_s(pod: k8s.Pod) -> int:
    delays = [0]
    for container in pod_containers.without_ephemeral(pod["spec"]):
        delays.append(get_in(container, "readinessProbe", "initialDelaySeconds", default=0))
        delays.append(get_in(container, "startupProbe", "initialDelaySeconds", default=0))
    return max(delays)


def of_live_pod(pod: k8s.Pod, now: float) -> Conduct:
    """Return the conduct of a pod that has begun and has not finished."""
    troubles = {}
    shown = {one["name"]: one for one in _statuses(pod)}
    for container in pod_containers.without_ephemeral(pod["spec"]):
        if container["name"] in shown and (trouble := _trouble(pod, container, shown[container["name"]], now)):
            troubles[container["name"]] = trouble
    conduct: Conduct = {"troubles": troubles} if troubles else {}
    if open_gates := [gate for gate in gates(pod) if meta.is_condition_true(pod, gate)]:
        conduct["openGates"] = open_gates
    return conduct


def of_finished_pod(pod: k8s.Pod) -> Conduct:
    """Return the conduct of a Job's pod that has ended: its containers run as long, and end in the same way."""
    troubles = {}
    for shown in _statuses(pod):
        if end := shown["state"].get("terminated"):
            troubles[shown["name"]] = _ending(end)
    sidecars = [one["name"] for one in pod["spec"].get("initContainers") or () if one.get("restartPolicy")]
    return {"troubles": {name: one for name, one in troubles.items() if name not in sidecars}}


def gates(pod: k8s.Pod) -> list[str]:
    return [gate["conditionType"] for gate in pod["spec"].get("readinessGates") or ()]


def is_healthy(pod: k8s.Pod, conduct: Conduct) -> bool:
    """Return whether a pod is ready, or would be if its node could still be reached."""
    has_open_gates = conduct.get("openGates", []) == gates(pod)
    is_ready = all(one.get("ready") for one in pod["status"]["containerStatuses"])
    return is_ready and has_open_gates and not conduct.get("troubles")


def start_s(pod: k8s.Pod) -> float:
    """Return how long a healthy pod took to become ready."""
    ready = meta.condition(pod, "Ready") or {}
    return moment(ready.get("lastTransitionTime")) - moment(pod["status"].get("startTime"))


def has_flapped(pod: k8s.Pod) -> bool:
    """Return whether a pod's readiness has changed since its start, so that `start_s` tells nothing."""
    return start_s(pod) > _YOUNG_S + probe_delay_s(pod)


def may_be_starting(pod: k8s.Pod, conduct: Conduct, now: float, usual_s: float) -> bool:
    """Return whether a pod has only such troubles as every pod has at first. Its siblings have needed `usual_s`."""
    has_failed = any("waiting" in one or "exitCode" in one for one in conduct.get("troubles", {}).values())
    is_in_time = now - moment(pod["status"].get("startTime")) <= usual_s + _START_SPREAD_S
    return is_in_time and is_young(pod, now) and not has_failed


def is_being_created(pod: k8s.Pod, conduct: Conduct) -> bool:
    """Return whether a pod's containers have yet to start, and nothing has gone wrong so far."""
    is_waiting = any("waiting" in one["state"] for one in _statuses(pod))
    return is_waiting and not conduct.get("troubles")


def _statuses(pod: k8s.Pod) -> list[k8s.ContainerStatus]:
    found = [*(pod["status"].get("initContainerStatuses") or ()), *(pod["status"].get("containerStatuses") or ())]
    return [one for one in found if one.get("state")]


def _trouble(pod: k8s.Pod, container: k8s.Container, shown: k8s.ContainerStatus, now: float) -> Trouble:
    is_init = container in (pod["spec"].get("initContainers") or ()) and not container.get("restartPolicy")
    if crash := _last_crash(pod, shown, is_init, now):
        return _ending(crash) | _failed_probe(container, shown)
    if waiting := shown["state"].get("waiting"):
        return _waiting(pod, waiting, now)
    if "running" not in shown["state"]:
        return {}
    return {"hangs": True} if is_init else _failed_probe(container, shown)


def _last_crash(
    pod: k8s.Pod, shown: k8s.ContainerStatus, is_init: bool, now: float
) -> k8s.ContainerStateTerminated | None:
    """Return the last end of a container that is in a crash loop."""
    state = shown["state"]
    end = state.get("terminated") or get_in(shown, "lastState", "terminated")
    if not end or end.get("reason") in _NODE_WAS_LOST or _run_s(end) > _LOOP_RUN_S_MAX:
        return None
    policy = pod["spec"].get("restartPolicy", "Always")
    is_done = policy == "Never" or (not end.get("exitCode") and (is_init or policy == "OnFailure"))
    if is_done:
        return None
    if running := state.get("running"):
        has_looped = shown.get("restartCount", 0) > 1
        expected_s = _run_s(end) + _LAG_S if has_looped else _LAG_AFTER_ONE_RESTART_S
        return end if now - moment(running.get("startedAt")) <= expected_s else None
    reason = get_in(state, "waiting", "reason", default="CrashLoopBackOff")
    return end if reason in ("CrashLoopBackOff", "RunContainerError") else None


def _run_s(end: k8s.ContainerStateTerminated) -> float:
    started = moment(end.get("startedAt"))
    # A container that could not be started shows 1970.
    return max(0.0, moment(end.get("finishedAt")) - started) if started > 0 else 0.0


def _ending(end: k8s.ContainerStateTerminated) -> Trouble:
    return {"runsFor": _run_s(end), "exitCode": end.get("exitCode", 0), "exitReason": end.get("reason", "")}


def _failed_probe(container: k8s.Container, shown: k8s.ContainerStatus) -> Trouble:
    if shown.get("ready"):
        return {}
    if container.get("startupProbe") and not shown.get("started"):
        return {"failedProbe": "startup"}
    return {"failedProbe": "readiness"} if container.get("readinessProbe") else {}


def _waiting(pod: k8s.Pod, waiting: k8s.ContainerStateWaiting, now: float) -> Trouble:
    reason = waiting.get("reason") or _ON_THE_WAY[0]
    if reason in _ON_THE_WAY and (any(map(_was_tried, _statuses(pod))) or is_young(pod, now)):
        return {}
    return {"waiting": [reason, waiting.get("message", "")]}


def _was_tried(shown: k8s.ContainerStatus) -> bool:
    """Return whether the kubelet has got as far as this container, so that the pod has its sandbox and volumes."""
    waiting = shown["state"].get("waiting")
    return waiting is None or bool(shown.get("lastState")) or waiting.get("reason", _ON_THE_WAY[0]) not in _ON_THE_WAY
