"""Pure: what to do about one pod, given its spec and what the runtime has (kuberuntime's computePodActions).

The order of a pod's life: a sandbox, then its init containers one after the other (restartable ones, the sidecars, are
only waited for until they have started), then all containers. A sandbox that died takes everything with it: init
containers run again. Only containers of the present sandbox count as initialisation done.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from kubette.api import pod_containers
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.kubelet.cri.runtime_state import Container, ContainerState, PodRuntime
from kubette.kubelet.decisions.probe_state import Result
from kubette.kubelet.decisions.resize import Change
from kubette.kubelet.pods import pod_spec

_UNKNOWN = 'in "unknown" state, try killing it before restart'

_OTHER_NETWORK = "network namespace mode changed and sandbox needs to be recreated"


@dataclass(frozen=True, slots=True)
class Kill:
    """A running container to kill, with the reason for its event."""

    container: Container
    message: str
    reason: str = ""


@dataclass(slots=True)
class PodActions:
    """Lists the actions in their order: kill, create the sandbox, start ephemeral, init and regular containers."""

    kill_pod: bool = False
    restart_all: str = ""  # the container whose exit restarts all containers in the same sandbox
    create_sandbox: bool = False
    sandbox_id: str = ""
    attempt: int = 0
    kill: list[Kill] = field(default_factory=list)
    start_ephemeral: list[str] = field(default_factory=list)
    start_init: list[str] = field(default_factory=list)
    start: list[str] = field(default_factory=list)

    def is_empty(self) -> bool:
        return self == PodActions(sandbox_id=self.sandbox_id, attempt=self.attempt)

    def killed(self, runtime: PodRuntime) -> set[str]:
        """Return the names of the running containers that these actions stop."""
        # These two stop every container, and list none.
        if self.kill_pod or self.restart_all:
            return {container.name for container in runtime.running()}
        return {kill.container.name for kill in self.kill}

    def resize(self, runtime: PodRuntime, changes: Iterable[Change]) -> None:
        """Plan a restart of the containers whose new resources require one."""
        if self.kill_pod or self.restart_all:
            return
        dying = {kill.container.name for kill in self.kill}
        for change in changes:
            latest = runtime.latest(change.container)
            if latest is None or latest.state is not ContainerState.RUNNING:
                continue
            if not change.restarts or change.container in dying:
                continue
            self.kill.append(Kill(latest, f"Container {change.container} resize requires restart"))
            starting = self.start_init if change.is_init else self.start
            starting.append(change.container)


@dataclass(frozen=True, slots=True)
class ProbeResults:
    """The present results of the probes, by container id; a container without an entry has no failed probe."""

    liveness: Mapping[str, Result] = field(default_factory=dict)
    startup: Mapping[str, Result] = field(default_factory=dict)


def sandbox_problem(pod: k8s.Pod, runtime: PodRuntime) -> str:
    """Return why the pod needs a new sandbox, or an empty string if it does not."""
    if not runtime.sandboxes:
        return "no pod sandbox exists"
    latest = runtime.sandboxes[0]
    # Several ready sandboxes are what an interrupted sync leaves. Then none of them can be trusted.
    if sum(s.ready for s in runtime.sandboxes) > 1:
        return "multiple pod sandboxes are ready and need to be reconciled"
    if not latest.ready:
        return "pod sandbox is not ready"
    if latest.host_network != pod_spec.host_network(pod):
        return _OTHER_NETWORK
    # A sandbox without an address has lost its network, or never got one.
    if not pod_spec.host_network(pod) and not latest.ips:
        return "pod sandbox has no IP address"
    return ""


def sandbox_changed(pod: k8s.Pod, runtime: PodRuntime) -> tuple[bool, int, str]:
    """Return whether a new sandbox is needed, its attempt number, and the ID of the current sandbox."""
    if not runtime.sandboxes:
        return True, 0, ""
    latest = runtime.sandboxes[0]
    if problem := sandbox_problem(pod, runtime):
        return True, latest.attempt + 1, "" if problem == _OTHER_NETWORK else latest.id
    return False, latest.attempt, latest.id


def should_be_restarted(pod: k8s.Pod, container: k8s.Container, runtime: PodRuntime) -> bool:
    """Return whether to start the container, given its current state (upstream's ShouldContainerBeRestarted)."""
    if pod_spec.is_deleted(pod):
        return False
    latest = runtime.latest(container["name"])
    if latest is None or latest.state in (ContainerState.UNKNOWN, ContainerState.CREATED):
        return True
    if latest.state is ContainerState.RUNNING:
        return False
    return pod_spec.is_sidecar(container) or pod_spec.container_wants_restart(pod, container, latest.exit_code)


def compute_pod_actions(
    pod: k8s.Pod, runtime: PodRuntime, probes: ProbeResults, minor: int = NEWEST_MINOR
) -> PodActions:
    """Compute all the actions for one sync of the pod. `minor` is the kubelet's release."""
    changed, attempt, sandbox_id = sandbox_changed(pod, runtime)
    actions = PodActions(kill_pod=changed, create_sandbox=changed, sandbox_id=sandbox_id, attempt=attempt)
    if not changed and (name := restarting_all(pod, runtime)):
        actions.restart_all = name
        return actions
    if changed:
        _plan_new_sandbox(pod, runtime, actions)
        return actions
    # An ephemeral container starts once and never again. It does not wait for init, which it may be there to debug.
    for container in pod_spec.ephemeral_containers(pod):
        if runtime.latest(container["name"]) is None:
            actions.start_ephemeral.append(container["name"])
    if not _plan_init(pod, runtime, probes, minor, actions) or actions.kill_pod:
        return actions
    _plan_containers(pod, runtime, probes, minor, actions)
    return actions


def restarting_all(pod: k8s.Pod, runtime: PodRuntime) -> str:
    """Return the name of the container whose exit code restarts all containers, or an empty string."""
    if pod_spec.is_deleted(pod) or not pod_spec.could_restart_all(pod):
        return ""
    for container in pod_spec.all_containers(pod):
        latest = runtime.latest(container["name"])
        if (
            latest is not None
            and latest.state is ContainerState.EXITED
            and pod_containers.restart_action(container, latest.exit_code) == pod_spec.RESTART_ALL
        ):
            return str(container["name"])
    return ""


def stopped_before(pod: k8s.Pod, name: str) -> set[str]:
    """Return the containers that must stop first. Only a sidecar has any: the regular ones and later sidecars."""
    sidecars = [c["name"] for c in pod_spec.init_containers(pod) if pod_spec.is_sidecar(c)]
    if name not in sidecars:
        return set()
    return {c["name"] for c in pod_spec.containers(pod)} | set(sidecars[sidecars.index(name) + 1 :])


def _plan_new_sandbox(pod: k8s.Pod, runtime: PodRuntime, actions: PodActions) -> None:
    if actions.attempt != 0 and runtime.containers and pod_spec.restart_policy(pod) == "Never":
        # The pod has run and may not restart, so it gets no other sandbox. Its containers' own policies do not count.
        actions.create_sandbox = False
        return
    to_start = []
    for container in pod_spec.containers(pod):
        latest = runtime.latest(container["name"])
        has_succeeded = latest is not None and latest.state is ContainerState.EXITED and latest.exit_code == 0
        if not (has_succeeded and _restart_policy(pod, container) == "OnFailure"):
            to_start.append(container["name"])
    if not to_start:
        actions.create_sandbox = False
        return
    # A new sandbox begins with the first init container, even if all of them have run in the old one.
    if init := pod_spec.init_containers(pod):
        actions.start_init = [init[0]["name"]]
    else:
        actions.start = to_start


def _plan_init(pod: k8s.Pod, runtime: PodRuntime, probes: ProbeResults, minor: int, actions: PodActions) -> bool:
    """Plan init containers; returns whether initialisation is over (sidecars are looked after even then)."""
    # Only what has run in the present sandbox counts. The runtime lists the newest attempt first.
    latest_in_sandbox: dict[str, Container] = {}
    for each in runtime.containers:
        if not actions.sandbox_id or each.sandbox_id in ("", actions.sandbox_id):
            latest_in_sandbox.setdefault(each.name, each)
    init = pod_spec.init_containers(pod)
    current = _current_init(pod, latest_in_sandbox)
    # A sidecar that has been passed restarts beside what follows it.
    for sidecar in filter(pod_spec.is_sidecar, init[:current]):
        _plan_sidecar(sidecar, latest_in_sandbox.get(sidecar["name"]), probes, minor, actions)
    if current == len(init):
        return True
    container = init[current]
    latest = latest_in_sandbox.get(container["name"])
    if pod_spec.is_sidecar(container):
        is_done = _plan_sidecar(container, latest, probes, minor, actions)
    else:
        is_done = _plan_init_container(pod, container, latest, actions)
    if is_done and current + 1 < len(init):
        actions.start_init.append(init[current + 1]["name"])
        return False
    return is_done


def _current_init(pod: k8s.Pod, latest_by_name: Mapping[str, Container]) -> int:
    """Return the index of the init container that the pod has reached, or their number if it is past them all.

    The last one that the runtime knows counts, because earlier ones may have been removed. A regular container proves
    that all have run only while it is alive. So if all of them have exited, they wait for the last sidecar again.
    """
    init = pod_spec.init_containers(pod)
    for container in pod_spec.containers(pod):
        latest = latest_by_name.get(container["name"])
        if latest is not None and latest.state in (ContainerState.CREATED, ContainerState.RUNNING):
            return len(init)
    return max((index for index, container in enumerate(init) if container["name"] in latest_by_name), default=0)


def _plan_init_container(pod: k8s.Pod, container: k8s.Container, latest: Container | None, actions: PodActions) -> bool:
    """Plan an init container that is not a sidecar, and return whether it has succeeded."""
    if latest is None or latest.state is ContainerState.CREATED:
        may_start = True
    elif latest.state is ContainerState.RUNNING:
        return False
    elif latest.state is ContainerState.UNKNOWN:
        may_start = _restart_policy(pod, container) != "Never"
        if may_start:
            actions.kill.append(Kill(latest, f"Init container is {_UNKNOWN}"))
    elif latest.exit_code == 0:
        return True
    else:
        may_start = pod_spec.container_wants_restart(pod, container, latest.exit_code)
    if may_start:
        actions.start_init.append(container["name"])
    else:
        # An init container that has failed for good fails the whole pod.
        actions.kill_pod = True
        actions.start_init.clear()
    return False


def _plan_sidecar(
    container: k8s.Container, latest: Container | None, probes: ProbeResults, minor: int, actions: PodActions
) -> bool:
    """Plan one sidecar; returns whether it has started, so that what follows it may go on."""
    name = container["name"]
    if latest is None or latest.state is not ContainerState.RUNNING:
        if latest is not None and latest.state is ContainerState.UNKNOWN:
            actions.kill.append(Kill(latest, f"Init container is {_UNKNOWN}"))
        actions.start_init.append(name)
        return False
    startup = probes.startup.get(latest.id, Result.UNKNOWN) if container.get("startupProbe") else Result.SUCCESS
    if startup is Result.UNKNOWN:
        # Not even a new image replaces a sidecar whose startup probe is undecided.
        return False
    if kill := _reason_to_kill("Init container", container, latest, probes, minor):
        actions.kill.append(Kill(latest, *kill))
        actions.start_init.append(name)
    return startup is Result.SUCCESS


def _reason_to_kill(
    title: str, container: k8s.Container, latest: Container, probes: ProbeResults, minor: int
) -> tuple[str, str] | None:
    name = container["name"]
    if latest.spec_hash and latest.spec_hash != pod_spec.container_hash(container, minor):
        return f"{title} {name} definition changed", ""
    if probes.liveness.get(latest.id) is Result.FAILURE:
        return f"{title} {name} failed liveness probe", "LivenessProbe"
    if probes.startup.get(latest.id) is Result.FAILURE:
        return f"{title} {name} failed startup probe", "StartupProbe"
    return None


def _restart_policy(pod: k8s.Pod, container: k8s.Container) -> str:
    return container.get("restartPolicy") or pod_spec.restart_policy(pod)


def _plan_containers(pod: k8s.Pod, runtime: PodRuntime, probes: ProbeResults, minor: int, actions: PodActions) -> None:
    kept = 0
    for container in pod_spec.containers(pod):
        name = container["name"]
        latest = runtime.latest(name)
        if latest is None or latest.state is not ContainerState.RUNNING:
            if should_be_restarted(pod, container, runtime):
                actions.start.append(name)
                # It may still run, and a pod must never have the same container twice.
                if latest is not None and latest.state is ContainerState.UNKNOWN:
                    actions.kill.append(Kill(latest, f"Container is {_UNKNOWN}"))
            continue
        why = _reason_to_kill("Container", container, latest, probes, minor)
        if why is None:
            kept += 1
            continue
        changed = why[1] == ""  # Only a failed probe has a reason.
        # Restart rules need an exit code, which a running container does not have.
        if changed or _restart_policy(pod, container) != "Never":
            actions.start.append(name)
            actions.kill.append(Kill(latest, f"{why[0]}, will be restarted", why[1]))
        else:
            actions.kill.append(Kill(latest, why[0], why[1]))
    if kept == 0 and not actions.start:
        # Nothing is left to run, so the sidecars and the sandbox are stopped too.
        actions.kill_pod = True
        actions.start_init.clear()
