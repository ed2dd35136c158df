"""Pure: lists what is wrong with a cluster now, as sentences. They name symptoms, and leave causes to the doctor."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kubette.tools.ui import counts
from kubette.tools.ui.things import (
    Absent,
    Api,
    Balancer,
    Expired,
    Fault,
    Machine,
    Member,
    Node,
    Pod,
    Process,
    Stale,
    Things,
    Trial,
    Workload,
)

FAILING = "failing"  # Something that users need does not work.
DEGRADED = "degraded"
BUSY = "busy"  # Nothing is known to be wrong, but not everything works yet.
# A healthy cluster shows some symptoms for a moment, such as during an election. They count when they last this long.
BRIEF_S = 3.0
LASTING_S = 8.0
RECENT_CRASH_S = 60.0
NAMED_MAX = 3
_OF_APPLICATIONS = ("deployment", "statefulset", "daemonset", "service", "pod")
_VITAL_NEEDS = {
    "writes": "A trial write to the API fails",
    "pod traffic": "Traffic from pods fails",
    "name lookups": "Name lookups fail",
    "Services": "Connections to Services fail",
}
# The cluster repairs these by itself, and their effects show while they last.
_PASSING_FAULTS = ("kill", "restart")


class Problem(NamedTuple):
    """One symptom. Its `id` stays the same while it lasts, and `about` is the key of a thing that shows more."""

    id: str
    level: str
    text: str
    about: str = ""
    patience_s: float = 0.0
    tried_at: float | None = None

    @property
    def is_of_application(self) -> bool:
        return self.about.partition("/")[0] in _OF_APPLICATIONS


def find(things: Things, now: float) -> list[Problem]:
    """Return the problems, beginning with those of the lowest layer, because they cause the others."""
    machines = things.all(Machine)
    if machines and all(machine.state == "off" for machine in machines):
        return [Problem("stopped", FAILING, "All machines are off.")]
    api = things.one(Api) or Api()
    found = [*_machines(things), *_etcd(things), *_api(api), *_processes(things, now), *_faults(things)]
    if api.trouble:  # The objects are then as they were last seen.
        return found
    trial = things.one(Trial) or Trial(began=0.0)
    cluster_now = now + things.lead_s
    found += [*_leaders(things, trial), *_nodes(things), *_failed_trials(things, trial)]
    found += [*_workloads(things, cluster_now), *_balancers(things), *_pods(things, cluster_now)]
    return [*found, *_findings(trial)]


def _machines(things: Things) -> Iterator[Problem]:
    for machine in things.all(Machine):
        if machine.state != "running":
            yield Problem(machine.key, DEGRADED, f"The machine {machine.name} is {machine.state}.", machine.key)


def _etcd(things: Things) -> Iterator[Problem]:
    members = things.all(Member)
    if members and not counts.quorum(members).holds:
        yield Problem("quorum", FAILING, "etcd has no quorum.", patience_s=BRIEF_S)
        return
    for member in members:
        if member.role in ("silent", "no leader"):
            state = "is silent" if member.role == "silent" else "has no leader"
            yield Problem(
                member.key, DEGRADED, f"etcd on {member.name} {state}.", f"process/{member.name}/etcd", BRIEF_S
            )


def _api(api: Api) -> Iterator[Problem]:
    if api.trouble:
        yield Problem("api", FAILING, "The API is unavailable.", patience_s=BRIEF_S)
    elif api.unready:
        yield Problem("api", FAILING, "The API server is not ready.", patience_s=BRIEF_S)


def _processes(things: Things, now: float) -> Iterator[Problem]:
    for process in things.all(Process):
        machine = things.one(Machine, process.machine)
        # A DaemonSet says whether its pod is wanted, and a user may have removed it.
        is_wanted = process.name != "kube-proxy" or not process.pod
        name = f"{process.name} on {process.machine}"
        if machine is None or machine.state != "running" or not is_wanted:
            continue
        if process.state == "dead":
            ending = process.ended if process.has_crashed else "does not run"
            yield Problem(process.key, DEGRADED, f"{name} {ending}.", process.key, BRIEF_S)
        elif now - process.crashed_at < RECENT_CRASH_S and process.crashes > 1:
            yield Problem(process.key, DEGRADED, f"{name} keeps crashing.", process.key)


def _faults(things: Things) -> Iterator[Problem]:
    for fault in things.all(Fault):
        if fault.fault not in _PASSING_FAULTS and not fault.has_lapsed:
            yield Problem(
                fault.key, DEGRADED, f'The fault "{fault.command.removeprefix("kubette chaos ")}" is in force.'
            )


def _leaders(things: Things, trial: Trial) -> Iterator[Problem]:
    for lease in things.all(Expired):
        # A component that was told to hold no elections leaves its old lease behind. The doctor reads such flags.
        is_unused = trial.is_healthy and trial.began > lease.since + RECENT_CRASH_S
        if not is_unused:
            yield Problem(lease.key, FAILING, f"No {lease.name} leads, because its lease has expired.", "", LASTING_S)


def _nodes(things: Things) -> Iterator[Problem]:
    nodes = things.all(Node)
    unready = sorted(node.name for node in nodes if not node.ready)
    late = sorted({each.name for each in things.all(Stale) if each.is_late}.difference(unready))
    level = FAILING if len(unready) + len(late) == len(nodes) else DEGRADED
    if unready:
        text = _sentence("node", unready, "is NotReady", "are NotReady")
        yield Problem("unready", level, text, f"node/{unready[0]}", LASTING_S)
    if late:
        text = _sentence("node", late, "has not reported lately", "have not reported lately")
        yield Problem("late", level, text, f"node/{late[0]}", BRIEF_S)


def _workloads(things: Things, cluster_now: float) -> Iterator[Problem]:
    pods_of = counts.by_workload(things)
    for workload in things.all(Workload):
        key = workload.key
        pods = pods_of.get(key, [])
        ready = counts.tally(things, key, pods).ready
        if ready >= workload.wanted:
            continue
        name = f"The {workload.kind} {workload.path}"
        active = [pod for pod in pods if not pod.has_ended]
        is_hopeful = not any(pod.health == "failing" or things.one(Absent, pod.path) for pod in active)
        if is_hopeful and any(pod.due_at > cluster_now for pod in pods):
            if not ready:
                yield Problem(key, BUSY, f"{name} has no ready pod yet.", key, BRIEF_S)
        else:
            text = f"{name} has {ready} of {workload.wanted} pods ready."
            yield Problem(key, DEGRADED if ready else FAILING, text, key, LASTING_S if ready else BRIEF_S)


def _balancers(things: Things) -> Iterator[Problem]:
    usable = {node.name for node in things.all(Node) if node.is_balanced}
    for balancer in things.all(Balancer):
        if usable and usable.isdisjoint(balancer.nodes):
            text = f"The load balancer of the service {balancer.name} has no node to send its clients to."
            yield Problem(balancer.key, FAILING, text, f"service/{balancer.name}", BRIEF_S)


def _pods(things: Things, cluster_now: float) -> Iterator[Problem]:
    booted_at = {machine.node: machine.started_at + things.lead_s for machine in things.all(Machine)}
    troubled = defaultdict(list)
    for pod in things.all(Pod):
        name = pod.path
        if pod.has_ended and pod.owner:  # Its owner has replaced it, or has given up.
            continue
        if things.one(Absent, name):
            troubled["is said to run, and has no process", "are said to run, and have no process"].append(name)
        elif pod.health == "failing":
            has_no_room = pod.status == "Unschedulable"
            troubled[("fits on no node", "fit on no node") if has_no_room else ("fails", "fail")].append(name)
        elif 0 < pod.due_at < cluster_now and pod.status != "SchedulingGated":
            state = "not ready" if pod.status in ("Running", "NotReady") else f"still {pod.status}"
            troubled[f"is {state}", f"are {state}"].append(name)
        elif pod.crashed_at > max(cluster_now - RECENT_CRASH_S, booted_at.get(pod.node, 0.0)):
            troubled["has just crashed", "have just crashed"].append(name)
    for (one, several), names in troubled.items():
        yield Problem(several, DEGRADED, _sentence("pod", names, one, several), f"pod/{names[0]}", BRIEF_S)


def _failed_trials(things: Things, trial: Trial) -> Iterator[Problem]:
    """A node that is NotReady gets no traffic. So a failure there does no more harm than the loss of that node."""
    unready = {node.name for node in things.all(Node) if not node.ready}
    lost = {machine.name for machine in things.all(Machine) if machine.node in unready}
    for need, machines in trial.failed.items():
        place = f" on {_listed(machines)}" if machines else ""
        text = _VITAL_NEEDS.get(need, f"The doctor's trial of {need} fails")
        is_only_on_lost = bool(machines) and lost.issuperset(machines)
        level = FAILING if need in _VITAL_NEEDS and not is_only_on_lost else DEGRADED
        yield Problem(
            f"trial/{need}", level if need in trial.confirmed else BUSY, f"{text}{place}.", tried_at=trial.began
        )


def _findings(trial: Trial) -> Iterator[Problem]:
    """An error alone raises no alarm. It may be about something that nobody needs yet, such as a new Service."""
    if trial.error:
        yield Problem("trial", BUSY, f"The doctor could not try it: {trial.error}", tried_at=trial.began)
    elif trial.errors and not trial.failed:
        errors = "an error" if trial.errors == 1 else f"{trial.errors} errors"
        yield Problem("trial", BUSY, f"The doctor has found {errors}.", tried_at=trial.began)


def _sentence(noun: str, names: list[str], one: str, several: str) -> str:
    if len(names) == 1:
        return f"The {noun} {names[0]} {one}."
    if len(names) <= NAMED_MAX and noun == "node":  # The names of pods are too long for a line.
        return f"The {noun}s {_listed(names)} {several}."
    return f"{len(names):,} {noun}s {several}."


def _listed(names: Sequence[str]) -> str:
    if len(names) > NAMED_MAX:
        return f"{len(names)} machines"
    *first, last = sorted(names)
    return f"{', '.join(first)} and {last}" if first else last
