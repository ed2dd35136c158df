"""Pure: finds programs in pods that crash, fail or wait, and quotes the cause from their logs."""

from collections.abc import Iterator, Sequence

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx import shell_quoting
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, log_causes, pod_states, reading
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.facts import CONTROL_PLANE, Facts, LogLine
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import OBJECTS, POD, needed_by, spoilt_by

_RECENT_S = 45.0  # Most clients try again within this time.
_WAITING_S = 30.0
_TRIAL_S = 300.0  # A container that has run for so long since its restart is well again.
_BACKING_OFF = ("CrashLoopBackOff", "RunContainerError", "StartError")
_UNSEEN_ENDS = ("Unknown", "ContainerStatusUnknown")


def _log(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus, runs_ago: int = 0) -> Sequence[LogLine]:
    return facts.logs.get((meta.uid(pod), status["name"], status.get("restartCount", 0) - runs_ago), ())


def _logs_command(pod: k8s.Pod, status: k8s.ContainerStatus, *more: str) -> str:
    flags = ["-c", status["name"], *more, *commands.in_namespace(meta.namespace(pod))]
    return shell_quoting.command("kubectl logs", meta.name(pod), flags=flags)


def _last_end(status: k8s.ContainerStatus) -> k8s.ContainerStateTerminated:
    return get_in(status, "state", "terminated") or get_in(status, "lastState", "terminated") or {}


def _ending(status: k8s.ContainerStatus) -> str:
    ended = _last_end(status)
    return f"{status['name']} ended with exit code {ended.get('exitCode') or 0} ({ended.get('reason', 'unknown')})"


def _lived_s(status: k8s.ContainerStatus) -> float:
    ended = _last_end(status)
    return reading.moment(ended.get("finishedAt")) - reading.moment(ended.get("startedAt"))


def _probe_error(facts: Facts, pod: k8s.Pod, kind: str) -> str:
    told = reading.event_messages(facts, pod, "Unhealthy")
    return next((log_causes.shortened(each) for each in told if each.lower().startswith(f"{kind} probe")), "")


def _killing_probe(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> log_causes.Cause | None:
    """Describe the probe that has ended the last run. Events are throttled, so their times cannot tell that."""
    if _has_ended_before_boot(facts, pod, status):
        return None
    container = pod_states.container_of(pod, status)
    killings = "\n".join(reading.event_messages(facts, pod, "Killing"))
    for kind, probe in (("startup", container.get("startupProbe")), ("liveness", container.get("livenessProbe"))):
        if not probe or f"Container {status['name']} failed {kind} probe" not in killings:
            continue
        retries_s = probe.get("periodSeconds", 10) * (probe.get("failureThreshold", 3) - 1)
        if _lived_s(status) + 1 >= probe.get("initialDelaySeconds", 0) + retries_s:
            why = f"the kubelet stopped it after {_lived_s(status):.0f} s: {_probe_error(facts, pod, kind)}"
            advice = "check the probe's port and path, and raise its failureThreshold if the program needs more time"
            return log_causes.Cause(why, f"{advice}: {pod_states.describe(pod)}")
    return None


def _why_ended(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> log_causes.Cause:
    ended = _last_end(status)
    container = pod_states.container_of(pod, status)
    message = " ".join((ended.get("message") or "").split())
    flags = [] if get_in(status, "state", "terminated") else ["--previous"]
    command = _logs_command(pod, status, *flags)
    if ended.get("reason") in _UNSEEN_ENDS:
        return log_causes.Cause("its end was not observed, as happens when its node restarts", pod_states.describe(pod))
    if ended.get("reason") == "OOMKilled":
        limit = get_in(container, "resources", "limits", "memory") or "not set"
        return log_causes.Cause(f"it was killed for lack of memory; its limit is {limit}", pod_states.describe(pod))
    if ended.get("reason") == "StartError" and message:
        return log_causes.Cause(f"the runtime cannot start it: {message}", pod_states.describe(pod))
    if cause := _killing_probe(facts, pod, status):
        return cause
    has_hook = get_in(container, "lifecycle", "postStart")
    if has_hook and reading.event_messages(facts, pod, "FailedPostStartHook"):
        advice = "the journal of its node's kubelet has the hook's output"
        return log_causes.Cause("an event says that its postStart hook has failed", advice)
    if not ended.get("exitCode"):
        why = "it has ended without an error, but its restart policy expects it to keep running"
        return log_causes.Cause(why, f"give it a command that keeps running, or use a Job: {command}")
    log = _log(facts, pod, status, runs_ago=1 if "running" in status.get("state", {}) else 0)
    # The first rounds of a crash loop are so quick that the kubelet may have removed that log already.
    listed = (each for machine in facts.powered for each in machine.containers if each.pod == meta.name(pod))
    later = next((each.log for each in listed if each.name == status["name"]), ())
    line = log_causes.telling_line(log) or log_causes.shortened(message or log_causes.most_telling(later))
    return _with_quote(facts, pod, line, log_causes.Cause("its program has failed", command))


def _with_quote(facts: Facts, pod: k8s.Pod, line: str, known: log_causes.Cause) -> log_causes.Cause:
    """Add a line of the log to what is known, together with what the cluster's objects show about it."""
    if not line:
        return known
    cause = log_causes.in_cluster(facts, pod, line) or known
    return log_causes.Cause(f"{cause.why}; its log says: {line}", cause.advice)


def _has_ended_before_boot(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> bool:
    """Return whether the last run may have been ended by a reboot, which says nothing about its program."""
    ended = _last_end(status)
    machine = facts.machine_of(pod["spec"].get("nodeName", ""))
    booted = facts.now - machine.uptime_s if machine else 0.0
    return ended.get("reason") in _UNSEEN_ENDS or 0 < reading.moment(ended.get("finishedAt")) < booted


def _is_looping(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> bool:
    """Return whether a container is in a crash loop. It shows its back-off only for a part of each round."""
    state = status.get("state") or {}
    restarts = status.get("restartCount", 0)
    ended = _last_end(status)
    if _has_ended_before_boot(facts, pod, status):
        return False
    if "waiting" in state:
        return state["waiting"].get("reason") in _BACKING_OFF
    if not restarts or pod["spec"].get("restartPolicy") == "Never":
        return False
    has_backed_off = bool(reading.event_messages(facts, pod, "BackOff"))
    if "terminated" in state:
        must_run = pod["spec"].get("restartPolicy") == "Always" and not _is_init(pod, status)
        return bool(ended.get("exitCode")) or (must_run and has_backed_off)
    is_young = _running_s(facts, status) <= _lived_s(status) + 1 < _RECENT_S
    return restarts > 1 and is_young and has_backed_off


def _running_s(facts: Facts, status: k8s.ContainerStatus) -> float:
    started = get_in(status, "state", "running", "startedAt")
    return facts.now - reading.moment(started) if started else 0.0


def _is_init(pod: k8s.Pod, status: k8s.ContainerStatus) -> bool:
    """Return whether the container must finish before the others start. A sidecar need not."""
    own = [each for each in pod["spec"].get("initContainers") or () if each["name"] == status["name"]]
    return any(each.get("restartPolicy") != "Always" for each in own)


@POD.error("pod-crash-loop", "a container exits after each start", pod_states.containers)
def crash_loop(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> Iterator[Seen]:
    # The control plane's pods are diagnosed from their machine's files, which show more.
    is_control_plane = facts.style == "kubeadm" and meta.labels(pod).get("component") in CONTROL_PLANE
    if _is_looping(facts, pod, status) and not is_control_plane:
        reason = get_in(status, "state", "waiting", "reason") or "Restarting"
        what = f"{reason}: {_ending(status)}; it was started {status.get('restartCount', 0) + 1} times"
        cause = _why_ended(facts, pod, status)
        explains = spoilt_by(meta.labels(pod).get("k8s-app", ""))
        yield Seen(pod_states.where(pod), what, cause.why, cause.advice, needs=needed_by(pod), explains=explains)


@POD.warning("pod-not-ready", "a pod's readiness probe fails", pod_states.reported)
def not_ready(facts: Facts, pod: k8s.Pod) -> Iterator[Seen]:
    ready = reading.condition(pod, "Ready")
    waits = any(get_in(status, "state", "waiting") for status in reading.container_statuses(pod))
    if get_in(pod, "status", "phase") != "Running" or ready.get("status") != "False" or waits:
        return
    told = _probe_error(facts, pod, "readiness") or _probe_error(facts, pod, "startup")
    why = "no Service sends it requests until that probe succeeds"
    if ready.get("reason") == "ReadinessGatesNotReady":
        told = ready.get("message", "")
        why = "its containers are ready, but no controller has set the condition of its readiness gate"
    elif meta.is_condition_true(pod, "ContainersReady"):
        return  # Its probes succeed, so that event is old.
    elif facts.copy and not told:
        told = ready.get("message", "")  # Nothing probes the pod here, and a dump has no events.
    statuses = reading.container_statuses(pod)
    if told and not any(_is_looping(facts, pod, each) or _recent_killing(facts, pod, each) for each in statuses):
        what = f"Running, not Ready: {told}"
        yield Seen(pod_states.where(pod), what, why, pod_states.describe(pod), names_cause=False, needs=needed_by(pod))


def _recent_killing(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> log_causes.Cause | None:
    """Return the probe that has killed a container, until that has lived twice as long as the last time."""
    is_young = _running_s(facts, status) <= min(2 * _lived_s(status), _TRIAL_S)
    return _killing_probe(facts, pod, status) if is_young and meta.namespace(pod) != "kube-system" else None


@POD.warning("pod-liveness-failing", "a pod is killed by its liveness or startup probe", pod_states.containers)
def restarting(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> Iterator[Seen]:
    if not _is_looping(facts, pod, status) and (cause := _recent_killing(facts, pod, status)):
        yield Seen(pod_states.where(pod), f"{_ending(status)}, and was restarted", cause.why, cause.advice)


@POD.warning("pod-init-waiting", "an init container does not finish", pod_states.containers)
def _init_waiting(facts: Facts, pod: k8s.Pod, status: k8s.ContainerStatus) -> Iterator[Seen]:
    if _is_init(pod, status) and _running_s(facts, status) > _WAITING_S:
        what = f"Init: {status['name']} has been running for {_running_s(facts, status):.0f} s"
        known = log_causes.Cause("the other containers start when it has finished", _logs_command(pod, status))
        cause = _with_quote(facts, pod, log_causes.telling_line(_log(facts, pod, status)), known)
        yield Seen(pod_states.where(pod), what, cause.why, cause.advice)


def _why_failed(facts: Facts, pod: k8s.Pod) -> log_causes.Cause:
    if reason := pod["status"].get("reason"):
        return log_causes.Cause(f"{reason}: {pod['status'].get('message', '').strip()}", pod_states.describe(pod))
    for status in reading.container_statuses(pod):
        if get_in(status, "state", "terminated", "exitCode"):
            cause = _why_ended(facts, pod, status)
            return log_causes.Cause(f"{_ending(status)}: {cause.why}", cause.advice)
    return log_causes.Cause("its status gives no reason", pod_states.describe(pod))


def _failed_pods(facts: Facts) -> list[k8s.Pod]:
    """Return the failed pods, the oldest first."""
    failed = [pod for pod in facts.all(resources.PODS) if get_in(pod, "status", "phase") == "Failed"]
    return sorted((pod for pod in failed if not meta.is_being_deleted(pod)), key=meta.creation_timestamp)


@OBJECTS.warning("job-failed", "a Job has failed")
def _job_failed(facts: Facts) -> Iterator[Seen]:
    """Report failed Jobs. Of a CronJob's, only the last one that has finished counts."""
    jobs = sorted(facts.all(resources.JOBS), key=meta.creation_timestamp)
    finished = [job for job in jobs if meta.is_condition_true(job, "Failed") or meta.is_condition_true(job, "Complete")]
    pods = {pod_states.owner_uid(pod): pod for pod in _failed_pods(facts)}
    for job in {pod_states.owner_uid(job): job for job in finished}.values():
        if not meta.is_condition_true(job, "Failed"):
            continue
        failure = reading.condition(job, "Failed")
        name = ref("job", job)
        cause = log_causes.Cause("none of its failed pods is left", name.describe())
        if pod := pods.get(meta.uid(job)):
            cause = _why_failed(facts, pod)
        yield Seen(str(name), f"{failure.get('reason')}: {failure.get('message')}", cause.why, cause.advice)


@OBJECTS.note("pod-failed", "a pod has failed or was evicted")
def _pod_failed(facts: Facts) -> Iterator[Seen]:
    """Mention the newest failed pod of each owner. It stays in the API long after its cause has gone."""
    for owner, pod in {pod_states.owner_uid(pod): pod for pod in _failed_pods(facts)}.items():
        job = next((job for job in facts.all(resources.JOBS) if meta.uid(job) == owner), None)
        if not get_in(job, "status", "conditions"):
            cause = _why_failed(facts, pod)
            yield Seen(pod_states.where(pod), f"it has failed: {cause.why}", cause.why, cause.advice)
