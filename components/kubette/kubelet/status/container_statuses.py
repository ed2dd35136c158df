"""Pure: computes the statuses of a pod's containers (kubelet_pods' convertToAPIContainerStatuses)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import cast

from kubette.apimachinery import k8s, timestamps
from kubette.kubelet.cri.runtime_state import Container, ContainerState, PodRuntime
from kubette.kubelet.decisions import pod_actions
from kubette.kubelet.decisions.resize import Progress
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

Status = k8s.ContainerStatus

CONTAINER_CREATING = "ContainerCreating"
POD_INITIALIZING = "PodInitializing"
RUNTIME_PREFIX = "containerd://"
MESSAGES_MAX = 12 * 1024  # characters of all termination messages of a pod
EXIT_SHOWN_S = 10.0  # Upstream shows an exit until the next sync, which comes no sooner than this.
RESTARTING_ALL = "RestartingAllContainers"
_REMOVED = "The container is removed because RestartAllContainers in place"
_NOT_LOCATED = "The container could not be located when the pod was terminated"
_NOT_LOCATED_USED_TO_RUN = (
    "The container could not be located when the pod was deleted.  The container used to be Running"
)
_INITIALIZED_BEFORE = (
    "Unable to get init container status from container runtime and pod has been initialized, treat it "
    "as exited normally"
)


class Group(StrEnum):
    """Names one group of a pod's containers by its field in the status."""

    INIT = "initContainerStatuses"
    REGULAR = "containerStatuses"
    EPHEMERAL = "ephemeralContainerStatuses"

    def entries(self, status: k8s.PodStatus) -> list[Status]:
        return status[self.value] if status.get(self.value) else []


def all_of(status: k8s.PodStatus) -> list[Status]:
    """Return the statuses of the init, regular and ephemeral containers."""
    return [entry for group in Group for entry in group.entries(status)]


@dataclass(frozen=True, slots=True)
class Inputs:
    """Holds what the status depends on besides the pod and the runtime."""

    now: float
    release: tuple[int, int]
    is_generation_tracked: bool = True
    shows_stop_signal: bool = False
    host_ips: tuple[str, ...] = ()
    # container name -> reason, message of the last failed start
    waiting: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    ready: Mapping[str, bool] = field(default_factory=dict)  # container id -> readiness (absent: no probe)
    started: Mapping[str, bool] = field(default_factory=dict)  # container id -> startup (absent: no probe)
    is_terminal: bool = False  # all containers are stopped for good
    terminated_reason: tuple[str, str] | None = None  # why the kubelet ended the pod: Evicted, DeadlineExceeded
    is_disruption: bool = False  # whether the kubelet ended it because of the node
    resize: tuple[str, str, str] | None = None  # the condition of a resize that waits, its reason and message
    resize_progress: Progress | None = None  # a resize that is allocated, but not yet carried out
    # the pod with the resources that its running containers have, if these are not the allocated ones
    actuated: k8s.Pod | None = None
    disruption_message: str = ""  # of the DisruptionTarget condition, if it differs from the pod's message
    has_recursive_read_only: bool = True  # whether the runtime can make such mounts
    shows_pod_resources: bool = False


def unknown_end(message: str = _NOT_LOCATED) -> k8s.ContainerStateTerminated:
    """Return the terminated state for a container whose real outcome is unknown."""
    times = cast(k8s.ContainerStateTerminated, {"startedAt": None, "finishedAt": None})
    return {"exitCode": 137, "reason": "ContainerStatusUnknown", "message": message, **times}


def container_statuses(pod: k8s.Pod, group: Group, runtime: PodRuntime, inputs: Inputs) -> list[Status]:
    """Return a status for each container. Init containers keep their order, and the others are sorted by name."""
    specs: list[k8s.Container] = get_in(pod, "spec", group.value.replace("Statuses", "s")) or []
    shown = {s["name"]: s for s in get_in(pod, "status", group.value) or []}
    answer = []
    for spec in specs:
        attempts = runtime.attempts(spec["name"])
        old = shown.get(spec["name"])
        if attempts:
            status = _from_runtime(attempts, old or cast(Status, {}), inputs)
        else:
            status = _without_runtime(pod, spec, group, old, runtime)
        has_completed = bool(attempts) and get_in(status, "state", "terminated", "exitCode") == 0
        if not (group is Group.INIT and has_completed):
            _apply_waiting(pod, spec, status, runtime, inputs)
        if group is not Group.EPHEMERAL:
            _ready_and_started(spec, status, attempts, inputs, init=group is Group.INIT)
        if inputs.release >= (1, 31) and (mounts := _volume_mounts(spec, inputs)):
            status["volumeMounts"] = mounts
        if inputs.release >= (1, 33) and attempts:
            _resources(spec, status, inputs.actuated)
        answer.append(status)
    return answer if group is Group.INIT else sorted(answer, key=lambda status: status["name"])


def _terminated(container: Container) -> k8s.ContainerState:
    reason = container.reason or ("Completed" if container.exit_code == 0 else "Error")
    state: k8s.ContainerStateTerminated = {"exitCode": container.exit_code, "reason": reason}
    if container.message:
        state["message"] = container.message
    state["startedAt"] = timestamps.format_time(container.started_at)  # 1970 if it never started, as upstream shows it
    state["finishedAt"] = cast(str, timestamps.format_time(container.finished_at) if container.finished_at else None)
    state["containerID"] = RUNTIME_PREFIX + container.id
    return {"terminated": state}


def _state(container: Container, old: Status) -> k8s.ContainerState:
    if container.state is ContainerState.RUNNING:
        return {"running": {"startedAt": timestamps.format_time(container.started_at)}}
    if container.state is ContainerState.EXITED:
        return _terminated(container)
    if container.state is ContainerState.UNKNOWN and get_in(old, "state", "running"):
        return {"terminated": unknown_end()}
    return {"waiting": {}}


def _last_state(attempts: list[Container], old: Status, release: tuple[int, int]) -> k8s.ContainerState:
    if len(attempts) > 1:
        return _state(attempts[1], old)
    if old.get("containerID") == RUNTIME_PREFIX + attempts[0].id:
        return old.get("lastState") or {}
    # The runtime has lost the previous attempt. Only since 1.36 does the status keep what it reported about it.
    if release < (1, 36):
        return {}
    return old["state"] if get_in(old, "state", "terminated") else old.get("lastState") or {}


def _restart_count(latest: Container, old: Status, release: tuple[int, int]) -> int:
    reported = old.get("restartCount", 0)
    if latest.state is ContainerState.UNKNOWN and get_in(old, "state", "running"):
        return reported + 1
    if release < (1, 36):
        return latest.restart_count
    # The runtime counts from 0 again when a container was removed together with its logs.
    if latest.state is ContainerState.RUNNING and get_in(old, "state", "terminated"):
        return max(latest.restart_count, reported + 1)
    return max(latest.restart_count, reported)


def _from_runtime(attempts: list[Container], old: Status, inputs: Inputs) -> Status:
    latest = attempts[0]
    status: Status = {
        "name": latest.name,
        "state": _state(latest, old),
        "lastState": _last_state(attempts, old, inputs.release),
        "ready": False,
        "restartCount": _restart_count(latest, old, inputs.release),
        "image": latest.image,
        "imageID": latest.image_id,
        "containerID": RUNTIME_PREFIX + latest.id,
    }
    if latest.uid is not None and inputs.release >= (1, 33):
        status["user"] = {
            "linux": {"uid": latest.uid, "gid": latest.gid or 0, "supplementalGroups": list(latest.groups)}
        }
    if inputs.shows_stop_signal and latest.stop_signal:
        status["stopSignal"] = latest.stop_signal
    return status


def _without_runtime(
    pod: k8s.Pod, spec: k8s.Container, group: Group, old: Status | None, runtime: PodRuntime
) -> Status:
    """Return the status of a container that the runtime does not know yet, or no longer knows."""
    old_state = (old or {}).get("state") or {}
    old_last = (old or {}).get("lastState") or {}
    is_removed = _was_restarting_all(pod) and old is not None and "waiting" not in old_state
    if old is not None and old_state.get("terminated") and not is_removed:
        # It ended and was garbage-collected: what we reported stays true.
        return old.copy()
    status: Status = {
        "name": spec["name"],
        "state": {"waiting": {"reason": POD_INITIALIZING if pod_spec.init_containers(pod) else CONTAINER_CREATING}},
        "lastState": old_last,
        "ready": False,
        "restartCount": (old or {}).get("restartCount", 0),
        "image": spec.get("image", ""),
        "imageID": "",
    }
    regular = {c["name"] for c in pod_spec.containers(pod)}
    if is_removed:
        status["state"] = {"waiting": {"reason": RESTARTING_ALL, "message": _REMOVED}}
        status["lastState"] = {"terminated": unknown_end(_REMOVED) | {"reason": RESTARTING_ALL}}
        status["restartCount"] += 1
    elif group is Group.INIT and not pod_spec.is_sidecar(spec) and any(c.name in regular for c in runtime.containers):
        status["state"] = {"terminated": unknown_end(_INITIALIZED_BEFORE) | {"exitCode": 0, "reason": "Completed"}}
    elif old_state.get("running") and not old_last.get("terminated"):
        # The container ran and has vanished, after a reboot or the loss of the runtime's store. That counts as one
        # exit.
        status["lastState"] = {"terminated": unknown_end(_NOT_LOCATED_USED_TO_RUN)}
        status["restartCount"] += not pod_spec.is_deleted(pod)
    return status


def _was_restarting_all(pod: k8s.Pod) -> bool:
    conditions = get_in(pod, "status", "conditions") or ()
    return any(c["type"] == "AllContainersRestarting" and c.get("status") == "True" for c in conditions)


def still_shown_s(container: Container, now: float) -> float:
    """Return how much longer the status shows the container's exit before it says CrashLoopBackOff."""
    age_s = now - container.finished_at
    return EXIT_SHOWN_S - age_s if 0 <= age_s < EXIT_SHOWN_S else 0.0


def _apply_waiting(pod: k8s.Pod, spec: k8s.Container, status: Status, runtime: PodRuntime, inputs: Inputs) -> None:
    """Mark a container that could not start as waiting, with the reason. Its last termination moves to lastState."""
    waiting = inputs.waiting.get(spec["name"])
    if waiting is None or inputs.is_terminal or not pod_actions.should_be_restarted(pod, spec, runtime):
        return
    reason, message = waiting
    latest = runtime.latest(spec["name"])
    if reason == "CrashLoopBackOff" and latest is not None and still_shown_s(latest, inputs.now):
        return
    if status["state"].get("terminated"):
        status["lastState"] = status["state"]
    status["state"] = {"waiting": {"reason": reason, "message": message} if message else {"reason": reason}}


def _ready_and_started(
    spec: k8s.Container, status: Status, attempts: list[Container], inputs: Inputs, *, init: bool
) -> None:
    running = bool(status["state"].get("running"))
    container_id = attempts[0].id if attempts else ""
    started = running and inputs.started.get(container_id, not spec.get("startupProbe"))
    status["started"] = started
    if init and not pod_spec.is_sidecar(spec):
        terminated = status["state"].get("terminated")
        status["ready"] = bool(terminated and terminated["exitCode"] == 0)
    else:
        status["ready"] = started and inputs.ready.get(container_id, not spec.get("readinessProbe"))


def _volume_mounts(spec: k8s.Container, inputs: Inputs) -> list[k8s.VolumeMountStatus]:
    mounts = []
    for mount in spec.get("volumeMounts") or []:
        entry: k8s.VolumeMountStatus = {"name": mount["name"], "mountPath": mount["mountPath"]}
        if mount.get("readOnly"):
            is_recursive = (
                mount.get("recursiveReadOnly") in ("Enabled", "IfPossible") and inputs.has_recursive_read_only
            )
            entry |= {"readOnly": True, "recursiveReadOnly": "Enabled" if is_recursive else "Disabled"}
        mounts.append(entry)
    return mounts


def _resources(spec: k8s.Container, status: Status, actuated: k8s.Pod | None) -> None:
    resources = spec.get("resources") or {}
    if resources.get("requests"):
        status["allocatedResources"] = resources["requests"]
    if actuated is not None and status["state"].get("running"):
        resources = (pod_spec.find_container(actuated, spec["name"]) or spec).get("resources") or {}
    status["resources"] = cast(k8s.ResourceRequirements, {k: v for k, v in resources.items() if v})


def limit_messages(status: k8s.PodStatus) -> None:
    """Truncate the termination messages, because the containers share one size limit per pod."""
    entries = all_of(status)
    for entry in entries:
        for state in (entry["state"], entry.get("lastState") or {}):
            end = state.get("terminated") or {}
            if len(end.get("message") or "") > MESSAGES_MAX // len(entries):
                state["terminated"] = end | {"message": end["message"][: MESSAGES_MAX // len(entries)]}


def end_statuses(pod: k8s.Pod, status: k8s.PodStatus) -> None:
    """Mark an ended pod's containers as failed if their end is unknown. Those never reached stay waiting."""
    regular = status["containerStatuses"]
    init = status.get(Group.INIT.value) or []
    for entry in (regular if _has_initialized(pod, regular, init) else []) + _begun(init):
        if not entry["state"].get("terminated"):
            entry["state"] = {"terminated": unknown_end()}
            entry["ready"] = entry["started"] = False


def _has_initialized(pod: k8s.Pod, regular: list[Status], init: list[Status]) -> bool:
    if not pod_spec.init_containers(pod):
        return True
    if any(get_in(s, "lastState", "terminated") or "waiting" not in s["state"] for s in regular):
        return True
    ends = [get_in(init[-1], name, "terminated") for name in ("lastState", "state")] if init else []
    return any(end and end["exitCode"] == 0 for end in ends)


def _begun(init: list[Status]) -> list[Status]:
    """Return the init containers up to the last one that has started, and at least the first."""
    for index in range(len(init) - 1, -1, -1):
        if "waiting" not in init[index]["state"] or get_in(init[index], "lastState", "terminated"):
            return init[: index + 1]
    return init[:1]
