"""Pure: which changes are worth a mark on the time line: faults, crashes, elections, evictions and rollouts.

A planned stop is no crash. One of kubette's operations gets a single mark, and the stops that it causes get none.
"""

from kubette.tools.ui.things import (
    Fault,
    Lease,
    Machine,
    Member,
    Node,
    Operation,
    Pod,
    Process,
    Thing,
    Things,
    Workload,
    record,
)

FAULT = "fault"
CRASH = "crash"
PLANNED = "planned"
HEALED = "healed"
ELECTION = "election"
EVICTION = "eviction"
ROLLOUT = "rollout"
Said = tuple[str, str] | None


@record
class Mark:
    id: int
    time: float
    about: str
    kind: str
    text: str


def of(before: Thing | None, after: Thing | None, things: Things) -> Said:
    """Return the kind and the text of a change's mark, if it deserves one. `things` are as before the change."""
    if isinstance(after, Machine | Process | Node) and things.one(Operation):
        return None
    match before, after:
        case _, Operation() as new:
            return PLANNED, f"planned: kubette {new.command}"
        case None, Fault() as fault:
            return FAULT, fault.command.removeprefix("kubette chaos ")
        case Fault() as fault, None:
            return HEALED, f"healed: {fault.command.removeprefix('kubette chaos ')}"
        case Machine() as old_machine, Machine() as machine:
            return _machine(old_machine, machine)
        case Process(state="running"), Process(state="dead") as process:
            return _death(process, things)
        case Member() as old_member, Member(role="leader") as member:
            return _leader(old_member, member)
        case Node() as old_node, Node() as node:
            return _node(old_node, node)
        case _, Lease(is_election=True) as lease if lease.holder:
            is_new = not isinstance(before, Lease) or before.holder != lease.holder
            return (ELECTION, f"{lease.name} on {lease.machine} leads") if is_new else None
        case None | Pod(evicted=""), Pod() as pod if pod.evicted:
            return EVICTION, f"{pod.name} is evicted from {pod.node} ({pod.evicted})"
        case _, Workload() as workload:
            return _workload(before, workload)
    return None


def _machine(before: Machine, after: Machine) -> Said:
    if before.state != after.state and after.state in ("off", "paused", "running"):
        return HEALED if after.state == "running" else FAULT, f"{after.name} is {after.state}"
    return None


def _death(process: Process, things: Things) -> Said:
    machine = things.one(Machine, process.machine)
    if machine is None or machine.state != "running":
        return None
    name = f"{process.name} on {process.machine}"
    return (CRASH, f"{name} {process.ended}") if process.has_crashed else (PLANNED, f"{name} was stopped")


def _leader(before: Member, after: Member) -> Said:
    if before.role not in ("leader", "silent") or before.term != after.term:
        return ELECTION, f"{after.name} leads etcd in term {after.term}"
    return None


def _node(before: Node, after: Node) -> Said:
    if before.ready != after.ready:
        return (HEALED, f"node {after.name} is Ready") if after.ready else (FAULT, f"node {after.name} is NotReady")
    if before.cordoned != after.cordoned:
        return PLANNED, f"node {after.name} is {'cordoned' if after.cordoned else 'uncordoned'}"
    return None


def _workload(before: Thing | None, after: Workload) -> Said:
    place = "" if after.namespace == "default" else f" in {after.namespace}"
    name = f"{after.kind}/{after.name}{place}"
    if not isinstance(before, Workload) or before.template != after.template:
        return ROLLOUT, f"{name} rolls out {', '.join(after.images)}"
    if before.wanted != after.wanted:
        return ROLLOUT, f"{name} is scaled from {before.wanted} to {after.wanted}"
    return None
