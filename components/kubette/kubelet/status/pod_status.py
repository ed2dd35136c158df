"""Pure: computes a pod's status from its spec and the runtime's state (kubelet_pods' generateAPIPodStatus).

Nothing here asks or stores anything: the previous status, the waiting reasons of the last sync and the probes' results
are given.
"""

from typing import cast

from kubette.api import changes, pod_resources, qos
from kubette.apimachinery import k8s, timestamps
from kubette.kubelet.cri.runtime_state import ContainerState, PodRuntime
from kubette.kubelet.decisions import deadline, eviction, pod_actions, resize
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.status import container_statuses
from kubette.kubelet.status.container_statuses import Group, Inputs
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

# The kubelet reports these conditions only for some pods, or for some time.
PASSING_CONDITIONS = frozenset({"PodResizePending", "PodResizeInProgress", "AllContainersRestarting"})
OWN_CONDITIONS = PASSING_CONDITIONS | {
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    "PodScheduled",
}
TERMINATION_BY_KUBELET = "TerminationByKubelet"

Status = k8s.PodStatus


def compute_status(pod: k8s.Pod, runtime: PodRuntime, inputs: Inputs) -> Status:
    """Compute the pod's complete status. Unchanged conditions keep their transition time."""
    old: Status = pod.get("status") or {}
    status: Status = {}
    for group in Group:
        if group is Group.REGULAR or pod["spec"].get(group.value.replace("Statuses", "s")):
            status[group.value] = container_statuses.container_statuses(pod, group, runtime, inputs)
    status["phase"] = phase(pod, status, runtime, is_terminal=inputs.is_terminal)
    if pod_spec.is_finished(old):
        # How a pod ended stays true, whatever is left of its containers.
        status["phase"] = old["phase"]
    if status["phase"] == old.get("phase"):
        status |= _kept(old, "reason", "message")
    if inputs.terminated_reason and _is_failed_by_kubelet(status, inputs):
        status["phase"] = "Failed"
        status["reason"], status["message"] = inputs.terminated_reason
    status |= _kept(old, "resize", "nominatedNodeName", "resourceClaimStatuses", "extendedResourceClaimStatus")
    if inputs.is_generation_tracked and pod["metadata"].get("generation"):
        status["observedGeneration"] = pod["metadata"]["generation"]
    status["qosClass"] = old.get("qosClass") or qos.qos_class(pod)
    status["startTime"] = old.get("startTime") or timestamps.format_time(inputs.now)
    if inputs.shows_pod_resources:
        _pod_resources(pod, status, inputs)
    _addresses(pod, runtime, inputs, old, status)
    status["conditions"] = conditions(pod, runtime, status, old.get("conditions") or [], inputs)
    if inputs.is_terminal:
        _end(pod, status)
    container_statuses.limit_messages(status)
    return status


def _is_failed_by_kubelet(status: Status, inputs: Inputs) -> bool:
    """Return whether a pod that the kubelet ends has failed, and shows the kubelet's reason.

    After an eviction, a preemption or a shutdown, the exit codes decide until 1.37. If all are 0, the pod has
    succeeded, although its work may be unfinished. A rejected pod and one that is past its deadline always fail.
    """
    assert inputs.terminated_reason is not None, "the kubelet has a reason to end the pod"
    if not inputs.is_terminal and not pod_spec.is_finished(status):
        return False
    if changes.DISRUPTED_POD_FAILS.is_in(inputs.release[1]):
        return True
    may_succeed = inputs.is_disruption or inputs.terminated_reason[0] == eviction.EVICTED
    return not (may_succeed and status["phase"] == "Succeeded")


def _kept(old: Status, *fields: str) -> Status:
    return cast(Status, {name: old.get(name) for name in fields if old.get(name)})


def rejected_status(pod: k8s.Pod, reason: str, message: str, inputs: Inputs) -> Status:
    """Return the status of a pod that the node does not admit. It has no conditions, not even PodScheduled."""
    status: Status = {
        **_kept(pod.get("status") or {}, "qosClass", "startTime"),
        "phase": "Failed",
        "reason": reason,
        "message": f"Pod was rejected: {message}",
    }
    status.setdefault("startTime", timestamps.format_time(inputs.now))
    if inputs.is_generation_tracked and pod["metadata"].get("generation"):
        status["observedGeneration"] = pod["metadata"]["generation"]
    return status


def with_sandbox(status: Status, now: float) -> Status:
    """Return the status with PodReadyToStartContainers true."""
    ready: k8s.PodCondition = {"status": "True", "lastTransitionTime": timestamps.format_time(now)}
    conditions = [condition.copy() for condition in status.get("conditions") or ()]
    for condition in conditions:
        if condition["type"] == "PodReadyToStartContainers":
            condition.update(ready)
            condition.pop("reason", None)
            condition.pop("message", None)
    return {**status, "conditions": conditions}


def _pod_resources(pod: k8s.Pod, status: Status, inputs: Inputs) -> None:
    """Add the pod's own resources to the status, or else the sum of its containers'."""
    if allocated := pod_resources.total(pod["spec"], "requests"):
        status["allocatedResources"] = {name: str(amount) for name, amount in allocated.items()}
    actuated = inputs.actuated or pod
    # A running pod shows the limits of its cgroup, and has none where one container is unlimited.
    limits = (
        resize.pod_limits(actuated) if status["phase"] == "Running" else pod_resources.total(actuated["spec"], "limits")
    )
    status["resources"] = {}
    for side in ("limits", "requests"):
        if amounts := limits if side == "limits" else pod_resources.total(actuated["spec"], side):
            status["resources"][side] = {name: str(amount) for name, amount in amounts.items()}


def _end(pod: k8s.Pod, status: Status) -> None:
    """Finalize a pod's status (the status manager's TerminatePod). Its conditions still show how far it got."""
    container_statuses.end_statuses(pod, status)
    if not pod_spec.is_static(pod) and not pod_spec.is_finished(status):
        status["phase"] = "Failed"


def _addresses(pod: k8s.Pod, runtime: PodRuntime, inputs: Inputs, old: Status, status: Status) -> None:
    if inputs.host_ips:
        status["hostIP"] = inputs.host_ips[0]
        if inputs.release >= (1, 29):
            status["hostIPs"] = [{"ip": ip} for ip in inputs.host_ips]
    sandbox = runtime.ready_sandbox
    ips: tuple[str, ...] = ip_family.in_order_of(sandbox.ips, inputs.host_ips) if sandbox else ()
    if pod_spec.host_network(pod):
        ips = inputs.host_ips
    elif not ips:
        # The address stays shown after the end of the pod, as upstream does.
        ips = tuple(entry["ip"] for entry in old.get("podIPs") or [])
    if ips:
        status["podIP"] = ips[0]
        status["podIPs"] = [{"ip": ip} for ip in ips]


def phase(pod: k8s.Pod, status: Status, runtime: PodRuntime, *, is_terminal: bool) -> str:
    """Compute the pod's phase, as upstream's getPhase does."""
    shown = {s["name"]: s for s in [*(status.get("initContainerStatuses") or []), *status["containerStatuses"]]}
    pending = pending_sidecars = running = waiting = unknown = 0
    for spec in pod_spec.init_containers(pod):
        known = shown.get(spec["name"])
        if pod_spec.is_sidecar(spec):
            if known is None:
                unknown += 1
            elif known["state"].get("running"):
                running += 1
                pending_sidecars += not known.get("started")
            elif not _last_end(known):
                waiting += 1
                pending_sidecars += 1
            continue
        end = _last_end(known)
        if end is None:
            pending += 1
        elif end["exitCode"] != 0 and not _runs_again(pod, spec, end):
            return "Failed"
    stopped = succeeded = over = 0
    for spec in pod_spec.containers(pod):
        known = shown.get(spec["name"])
        end = _last_end(known)
        if known is None:
            unknown += 1
        elif known["state"].get("running"):
            running += 1
        elif end is None:
            waiting += 1
        else:
            stopped += 1
            succeeded += end["exitCode"] == 0 and "terminated" in known["state"]
            over += not _runs_again(pod, spec, end)
    if pending or waiting or (pending_sidecars and not _has_run(pod, runtime)) or unknown:
        return "Pending"
    if running:
        return "Running"
    if not stopped:
        return "Pending"
    if stopped != over and (not is_terminal or pod_spec.is_static(pod)):
        return "Running"
    return "Succeeded" if stopped == succeeded else "Failed"


def _runs_again(pod: k8s.Pod, container: k8s.Container, end: k8s.ContainerStateTerminated) -> bool:
    return end.get("reason") == container_statuses.RESTARTING_ALL or pod_spec.container_wants_restart(
        pod, container, end["exitCode"]
    )


def _last_end(known: k8s.ContainerStatus | None) -> k8s.ContainerStateTerminated | None:
    """Return how a container last ended, or None if it runs or never ran."""
    if known is None or known["state"].get("running"):
        return None
    return known["state"].get("terminated") or get_in(known, "lastState", "terminated")


def _has_run(pod: k8s.Pod, runtime: PodRuntime) -> bool:
    """Return whether a regular container has run in this sandbox. Sidecars then cannot make the pod Pending."""
    names = {c["name"] for c in pod_spec.containers(pod)}
    sandbox = runtime.sandboxes[0].id if runtime.sandboxes else ""
    return any(
        c.name in names and c.sandbox_id == sandbox and c.state in (ContainerState.RUNNING, ContainerState.EXITED)
        for c in runtime.containers
    )


def conditions(
    pod: k8s.Pod, runtime: PodRuntime, status: Status, old: list[k8s.PodCondition], inputs: Inputs
) -> list[k8s.PodCondition]:
    """Compute the kubelet's conditions, and keep those of other components (readiness gates, DisruptionTarget)."""
    own: list[k8s.PodCondition] = []
    if inputs.release >= (1, 29):
        problem = pod_actions.sandbox_problem(pod, runtime)
        own.append({"type": "PodReadyToStartContainers", "status": "False" if problem else "True"})
        if problem and inputs.release >= (1, 37):
            own[-1] |= {"reason": "PodSandboxNotReady", "message": problem}
    initialized = _initialized(pod, status)
    was_initialized = any(c["type"] == "Initialized" and c.get("status") == "True" for c in old)
    if initialized["status"] == "False" and was_initialized and inputs.release >= (1, 36):
        initialized = {"status": "True"}
    own.append({"type": "Initialized", **initialized})
    containers_ready = _containers_ready(pod, status)
    if inputs.terminated_reason == deadline.EXCEEDED:
        # The phase waits until the containers have stopped, but the pod stops getting traffic at once.
        containers_ready = {"status": "False", "reason": "PodFailed"}
    own.append({"type": "Ready", **_ready(pod, old, containers_ready)})
    own.append({"type": "ContainersReady", **containers_ready})
    own.append({"type": "PodScheduled", "status": "True"})
    if inputs.release >= (1, 36) and pod_spec.could_restart_all(pod):
        own.append({"type": "AllContainersRestarting", **_restarting_all(pod, runtime, status)})
    if inputs.resize:
        kind, reason, message = inputs.resize
        own.append({"type": kind, "status": "True", "reason": reason, "message": message})
    if progress := inputs.resize_progress:
        failure: k8s.PodCondition = {"reason": "Error", "message": progress.error} if progress.error else {}
        own.append(
            {"type": "PodResizeInProgress", "status": "True", **failure, "observedGeneration": progress.generation}
        )
    is_over = inputs.is_terminal or pod_spec.is_finished(status)
    if is_over and inputs.is_disruption and inputs.terminated_reason:
        message = inputs.disruption_message or inputs.terminated_reason[1]
        own.append({"type": "DisruptionTarget", "status": "True", "reason": TERMINATION_BY_KUBELET, "message": message})
    by_type = {c["type"]: c for c in old}
    generation = pod["metadata"].get("generation") if inputs.is_generation_tracked else None
    for condition in own:
        before = by_type.get(condition["type"])
        unchanged = before is not None and before.get("status") == condition["status"]
        condition["lastProbeTime"] = None
        since = (before or {}).get("lastTransitionTime") if unchanged else timestamps.format_time(inputs.now)
        condition["lastTransitionTime"] = cast(str, since)  # An unset time is sent as null, as Go sends it.
        if generation:
            condition.setdefault("observedGeneration", generation)
        else:
            condition.pop("observedGeneration", None)
    names = OWN_CONDITIONS | {c["type"] for c in own}
    return own + [c for c in old if c["type"] not in names]


def _completed(status: Status) -> k8s.PodCondition | None:
    if status["phase"] == "Succeeded":
        return {"status": "False", "reason": "PodCompleted"}
    if status["phase"] == "Failed":
        return {"status": "False", "reason": "PodFailed"}
    return None


def _restarting_all(pod: k8s.Pod, runtime: PodRuntime, status: Status) -> k8s.PodCondition:
    if completed := _completed(status):
        return completed
    if pod_actions.restarting_all(pod, runtime):
        return {
            "status": "True",
            "reason": "RestartAllContainersStarted",
            "message": "container exited with restart policy rule",
        }
    return {"status": "False"}


def _initialized(pod: k8s.Pod, status: Status) -> k8s.PodCondition:
    if status["phase"] == "Succeeded":
        return {"status": "True", "reason": "PodCompleted"}
    known = {s["name"]: s for s in status.get("initContainerStatuses") or []}
    if any(s["state"].get("running") or s["state"].get("terminated") for s in status["containerStatuses"]):
        return {"status": "True"}
    incomplete = []
    unknown = []
    for spec in pod_spec.init_containers(pod):
        entry = known.get(spec["name"])
        if entry is None:
            unknown.append(spec["name"])
        elif not (entry.get("started") if pod_spec.is_sidecar(spec) else entry["ready"]):
            incomplete.append(spec["name"])
    return _incomplete("ContainersNotInitialized", [("unknown", unknown), ("incomplete", incomplete)])


def _containers_ready(pod: k8s.Pod, status: Status) -> k8s.PodCondition:
    if completed := _completed(status):
        return completed
    known = {s["name"]: s for s in [*(status.get("initContainerStatuses") or []), *status["containerStatuses"]]}
    unready = []
    unknown = []
    for spec in pod_spec.long_running_containers(pod):
        entry = known.get(spec["name"])
        if entry is None:
            unknown.append(spec["name"])
        elif not entry["ready"]:
            unready.append(spec["name"])
    return _incomplete("ContainersNotReady", [("unknown", unknown), ("unready", unready)])


def _incomplete(reason: str, groups: list[tuple[str, list[str]]]) -> k8s.PodCondition:
    messages = [f"containers with {adjective} status: [{' '.join(names)}]" for adjective, names in groups if names]
    return {"status": "False", "reason": reason, "message": ", ".join(messages)} if messages else {"status": "True"}


def _ready(pod: k8s.Pod, old: list[k8s.PodCondition], containers_ready: k8s.PodCondition) -> k8s.PodCondition:
    if containers_ready["status"] != "True":
        return containers_ready
    messages = []
    for gate in pod["spec"].get("readinessGates") or []:
        kind = gate["conditionType"]
        condition = next((c for c in old if c["type"] == kind), None)
        if condition is None:
            messages.append(f'corresponding condition of pod readiness gate "{kind}" does not exist.')
        elif condition.get("status") != "True":
            messages.append(f'the status of pod readiness gate "{kind}" is not "True", but {condition.get("status")}')
    return (
        {"status": "False", "reason": "ReadinessGatesNotReady", "message": ", ".join(messages)}
        if messages
        else {"status": "True"}
    )
