"""Pure: lists what is wrong with a cluster now, as sentences. They name symptoms, and leave causes to the doctor."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from kubette.tools.ui.world import Thing

FAILING = "failing"  # Something that users need does not work.
DEGRADED = "degraded"
BUSY = "busy"  # Nothing is known to be wrong, but not everything works yet.
# A healthy cluster shows some symptoms for a moment, such as during an election. They count when they last this long.
BRIEF_S = 3.0
LASTING_S = 8.0
RECENT_CRASH_S = 60.0
NAMED_MAX = 3
WORKLOADS = ("deployment", "statefulset", "daemonset")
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

    @property
    def is_of_application(self) -> bool:
        return self.about.partition("/")[0] in (*WORKLOADS, "service", "pod")


class _View:
    """The things by kind, with the host's time and the cluster's."""

    def __init__(self, things: Mapping[str, Thing], now: float) -> None:
        self.things = things
        self.now = now
        self.lead_s: float = things.get("clock/", {}).get("lead", 0.0)
        self.all: defaultdict[str, dict[str, Thing]] = defaultdict(dict)
        for key, thing in things.items():
            self.all[thing["kind"]][key] = thing

    @property
    def cluster_now(self) -> float:
        return self.now + self.lead_s


def find(things: Mapping[str, Thing], now: float) -> list[Problem]:
    """Return the problems, beginning with those of the lowest layer, because they cause the others."""
    view = _View(things, now)
    machines = view.all["machine"].values()
    if machines and all(machine["state"] == "off" for machine in machines):
        return [Problem("stopped", FAILING, "All machines are off.")]
    found = [*_machines(view), *_etcd(view), *_api(view), *_processes(view), *_faults(view)]
    if things.get("api/", {}).get("trouble"):  # The objects are then as they were last seen.
        return found
    found += [*_leaders(view), *_nodes(view), *_failed_trials(view)]
    return [*found, *_workloads(view), *_balancers(view), *_pods(view), *_findings(view)]


def _machines(view: _View) -> Iterator[Problem]:
    for key, machine in view.all["machine"].items():
        if machine["state"] != "running":
            yield Problem(key, DEGRADED, f"The machine {machine['name']} is {machine['state']}.", key)


def _etcd(view: _View) -> Iterator[Problem]:
    members = list(view.all["member"].values())
    roles = [member["role"] for member in members]
    voting = roles.count("leader") + roles.count("follower")
    if members and ("leader" not in roles or voting <= (len(roles) - roles.count("learner")) / 2):
        yield Problem("quorum", FAILING, "etcd has no quorum.", patience_s=BRIEF_S)
        return
    for member in members:
        if member["role"] in ("silent", "no leader"):
            state = "is silent" if member["role"] == "silent" else "has no leader"
            text = f"etcd on {member['name']} {state}."
            yield Problem(f"member/{member['name']}", DEGRADED, text, f"process/{member['name']}/etcd", BRIEF_S)


def _api(view: _View) -> Iterator[Problem]:
    api = view.things.get("api/", {})
    if api.get("trouble"):
        yield Problem("api", FAILING, "The API is unavailable.", patience_s=BRIEF_S)
    elif api.get("unready"):
        yield Problem("api", FAILING, "The API server is not ready.", patience_s=BRIEF_S)


def _processes(view: _View) -> Iterator[Problem]:
    for key, process in view.all["process"].items():
        machine = view.things.get(f"machine/{process['machine']}", {})
        # A DaemonSet says whether its pod is wanted, and a user may have removed it.
        is_wanted = process["name"] != "kube-proxy" or not process["pod"]
        name = f"{process['name']} on {process['machine']}"
        if machine.get("state") != "running" or not is_wanted:
            continue
        if process["state"] == "dead":
            ending = process["ended"] if process["hasCrashed"] else "does not run"
            yield Problem(key, DEGRADED, f"{name} {ending}.", key, BRIEF_S)
        elif view.now - process["crashedAt"] < RECENT_CRASH_S and process["crashes"] > 1:
            yield Problem(key, DEGRADED, f"{name} keeps crashing.", key)


def _faults(view: _View) -> Iterator[Problem]:
    for key, fault in view.all["fault"].items():
        if fault["fault"] not in _PASSING_FAULTS and not fault["hasLapsed"]:
            yield Problem(key, DEGRADED, f'The fault "{fault["command"].removeprefix("kubette chaos ")}" is in force.')


def _leaders(view: _View) -> Iterator[Problem]:
    trial = view.things.get("trial/", {})
    for key, lease in view.all["expired"].items():
        # A component that was told to hold no elections leaves its old lease behind. The doctor reads such flags.
        is_unused = trial.get("isHealthy") and trial["began"] > lease["since"] + RECENT_CRASH_S
        if not is_unused:
            yield Problem(key, FAILING, f"No {lease['name']} leads, because its lease has expired.", "", LASTING_S)


def _nodes(view: _View) -> Iterator[Problem]:
    nodes = view.all["node"].values()
    unready = [node["name"] for node in nodes if not node["ready"]]
    late = [each["name"] for each in view.all["stale"].values() if each["isLate"] and each["name"] not in unready]
    level = FAILING if len(unready) + len(late) == len(nodes) else DEGRADED
    if unready:
        text = _sentence("node", unready, "is NotReady", "are NotReady")
        yield Problem("unready", level, text, f"node/{unready[0]}", LASTING_S)
    if late:
        text = _sentence("node", late, "has not reported lately", "have not reported lately")
        yield Problem("late", level, text, f"node/{late[0]}", BRIEF_S)


def _workloads(view: _View) -> Iterator[Problem]:
    pods_of = defaultdict(list)
    for pod in view.all["pod"].values():
        pods_of[pod["workload"]].append(pod)
    for kind in WORKLOADS:
        for key, workload in view.all[kind].items():
            pods = pods_of.get(key, [])
            absent = sum(f"absent/{pod['namespace']}/{pod['name']}" in view.things for pod in pods)
            # The pods' statuses are a moment ahead of their workload's.
            said_to_be_ready = max(workload["ready"], sum(pod["health"] == "ok" for pod in pods))
            ready = max(0, said_to_be_ready - absent)
            if ready >= workload["wanted"]:
                continue
            name = f"The {kind} {workload['namespace']}/{workload['name']}"
            is_hopeful = not any(pod["health"] == "failing" and not pod["hasEnded"] for pod in pods)
            if is_hopeful and any(pod["dueAt"] > view.cluster_now for pod in pods):
                if not ready:
                    yield Problem(key, BUSY, f"{name} has no ready pod yet.", key, BRIEF_S)
            else:
                text = f"{name} has {ready} of {workload['wanted']} pods ready."
                yield Problem(key, DEGRADED if ready else FAILING, text, key, LASTING_S if ready else BRIEF_S)


def _balancers(view: _View) -> Iterator[Problem]:
    usable = {node["name"] for node in view.all["node"].values() if node["isBalanced"]}
    for key, balancer in view.all["balancer"].items():
        if usable and usable.isdisjoint(balancer["nodes"]):
            text = f"The load balancer of the service {balancer['name']} has no node to send its clients to."
            yield Problem(key, FAILING, text, f"service/{balancer['name']}", BRIEF_S)


def _pods(view: _View) -> Iterator[Problem]:
    booted_at = {machine["node"]: machine["startedAt"] + view.lead_s for machine in view.all["machine"].values()}
    troubled = defaultdict(list)
    for key, pod in view.all["pod"].items():
        name = key.removeprefix("pod/")
        if pod["hasEnded"] and pod["owner"]:  # Its owner has replaced it, or has given up.
            continue
        if f"absent/{name}" in view.things:
            troubled["is said to run, and has no process", "are said to run, and have no process"].append(name)
        elif pod["health"] == "failing":
            has_no_room = pod["status"] == "Unschedulable"
            troubled[("fits on no node", "fit on no node") if has_no_room else ("fails", "fail")].append(name)
        elif 0 < pod["dueAt"] < view.cluster_now and pod["status"] != "SchedulingGated":
            state = "not ready" if pod["status"] == "Running" else f"still {pod['status']}"
            troubled[f"is {state}", f"are {state}"].append(name)
        elif pod["crashedAt"] > max(view.cluster_now - RECENT_CRASH_S, booted_at.get(pod["node"], 0.0)):
            troubled["has just crashed", "have just crashed"].append(name)
    for (one, several), names in troubled.items():
        yield Problem(several, DEGRADED, _sentence("pod", names, one, several), f"pod/{names[0]}", BRIEF_S)


def _failed_trials(view: _View) -> Iterator[Problem]:
    trial = view.things.get("trial/", {})
    for need, machines in trial.get("failed", {}).items():
        place = f" on {_listed(machines)}" if machines else ""
        text = _VITAL_NEEDS.get(need, f"The doctor's trial of {need} fails")
        level = FAILING if need in _VITAL_NEEDS else DEGRADED
        yield Problem(f"trial/{need}", level if need in trial["confirmed"] else BUSY, f"{text}{place}.")


def _findings(view: _View) -> Iterator[Problem]:
    """An error alone raises no alarm. It may be about something that nobody needs yet, such as a new Service."""
    trial = view.things.get("trial/", {})
    if trial.get("error"):
        yield Problem("trial", BUSY, f"The doctor could not try it: {trial['error']}")
    elif (errors := trial.get("errors")) and not trial["failed"]:
        yield Problem("trial", BUSY, f"The doctor has found {'an error' if errors == 1 else f'{errors} errors'}.")


def _sentence(noun: str, names: list[str], one: str, several: str) -> str:
    if len(names) == 1:
        return f"The {noun} {names[0]} {one}."
    if len(names) <= NAMED_MAX and noun == "node":  # The names of pods are too long for a line.
        return f"The {noun}s {_listed(names)} {several}."
    return f"{len(names):,} {noun}s {several}."


def _listed(names: list[str]) -> str:
    if len(names) > NAMED_MAX:
        return f"{len(names)} machines"
    *first, last = sorted(names)
    return f"{', '.join(first)} and {last}" if first else last
