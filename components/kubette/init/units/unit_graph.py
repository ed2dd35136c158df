"""Pure: which jobs a request means, and in what order (systemd's transactions).

`plan` turns "start kubelet.service" into a `Transaction`: one job per unit, pulled in along Requires/Wants/BindsTo
(start) or against them (stop), with conflicting units stopped; and for each job the jobs it must wait for, from
After/Before. Requirement and order are independent, as in systemd: `Requires` without `After` starts both at once.
Order among jobs: a start waits for the starts and stops ordered before it; stops run in reverse order. A cycle is
broken by dropping jobs that are only wanted; a cycle of required jobs is refused.

Names are walked in sorted or declared order, never in a set's order, so that one request always gives one plan.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from kubette.init.unit_files.service_spec import UnitSpec

START = "start"
STOP = "stop"
RESTART = "restart"
RELOAD = "reload"
ISOLATE = "isolate"  # a request only: its jobs are starts and stops

REQUIREMENTS = ("Requires", "Requisite", "BindsTo")
# A unit stops when a unit that it names in one of these settings stops.
STOP_FOLLOWS = (*REQUIREMENTS, "PartOf")


class TransactionError(Exception):
    """The request is refused: systemd's D-Bus error name and the text systemctl prints after the unit's name."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = "org.freedesktop.systemd1." + name
        self.message = message


@dataclass(slots=True)
class Transaction:
    """Holds each unit's job, the units whose jobs come first (`waits`), and those that must succeed (`needs`)."""

    anchor: str
    jobs: dict[str, str] = field(default_factory=dict)
    waits: dict[str, tuple[str, ...]] = field(default_factory=dict)
    needs: dict[str, tuple[str, ...]] = field(default_factory=dict)
    messages: list[str] = field(default_factory=list)

    def describe(self) -> str:
        """Return one readable line for each job."""
        lines = [
            f"{job} {name}" + (f" after {' '.join(self.waits[name])}" if self.waits.get(name) else "")
            for name, job in self.jobs.items()
        ]
        return "\n".join(lines)


@dataclass(frozen=True, slots=True)
class Graph:
    """The units that are loaded. `load` finds one by name: its spec, or None when there is no such unit."""

    load: Callable[[str], UnitSpec | None]
    loaded: Callable[[], Mapping[str, UnitSpec]]
    # This gives the name and the text of the error for a unit that `load` does not return.
    refusal: Callable[[str], tuple[str, str]] = lambda name: ("NoSuchUnit", f"Unit {name} not found.")

    def before_it(self, name: str) -> set[str]:
        """Return the units ordered before `name`: those in its After=, and those that name it in Before=."""
        spec = self.load(name)
        found = set(spec.of("After")) if spec else set()
        found.update(other for other, other_spec in self.loaded().items() if name in other_spec.of("Before"))
        return found

    def that_name(self, name: str, keys: Iterable[str]) -> list[str]:
        """Return the loaded units that refer to `name` in one of the settings, sorted."""
        naming = []
        for other, spec in self.loaded().items():
            if any(name in spec.of(key) for key in keys):
                naming.append(other)
        return sorted(naming)


def plan(graph: Graph, anchor: str, job: str, active: Callable[[str], bool]) -> Transaction:
    """Plan the jobs of one request. `active` says whether a unit is up or starting. Raises TransactionError."""
    transaction = Transaction(anchor)
    if job in (START, RESTART, ISOLATE):
        spec = graph.load(anchor)
        if spec is None:
            raise TransactionError("NoSuchUnit", f"Unit {anchor} not found.")
    if job == STOP:
        _pull_stop(graph, transaction, anchor, active)
    elif job == RELOAD:
        transaction.jobs[anchor] = RELOAD
    elif job == ISOLATE:
        _pull_isolate(graph, transaction, anchor, active)
    else:
        _pull_start(graph, transaction, anchor, job, active)
        if job == RESTART:
            for follower in graph.that_name(anchor, STOP_FOLLOWS):
                if active(follower):
                    transaction.jobs.setdefault(follower, RESTART)
    _order(graph, transaction)
    return transaction


def plan_shutdown(graph: Graph, active: Iterable[str]) -> Transaction:
    """Stop everything that is up, in reverse order; cycles are dropped rather than refused."""
    transaction = Transaction("shutdown.target")
    transaction.jobs = dict.fromkeys(sorted(active), STOP)
    transaction.waits = _waits(graph, transaction.jobs)
    while (cycle := _find_cycle(transaction.jobs, transaction.waits)) is not None:
        head = cycle[0]
        transaction.waits[head] = tuple(name for name in transaction.waits[head] if name not in cycle)
    return transaction


def _pull_stop(graph: Graph, transaction: Transaction, name: str, active: Callable[[str], bool]) -> None:
    if name in transaction.jobs:
        return
    transaction.jobs[name] = STOP
    for follower in graph.that_name(name, STOP_FOLLOWS):
        if active(follower):
            _pull_stop(graph, transaction, follower, active)


def _pull_isolate(graph: Graph, transaction: Transaction, anchor: str, active: Callable[[str], bool]) -> None:
    """Start all that the anchor would start on an empty machine, and stop the rest.

    Scopes stay, and with them containers.
    """
    if not graph.loaded()[anchor].allow_isolate:
        raise TransactionError("NoIsolation", "Operation refused, unit may not be isolated.")
    _pull_start(graph, transaction, anchor, START, lambda _: False)
    for name, spec in sorted(graph.loaded().items()):
        if active(name) and not spec.ignore_on_isolate and not name.endswith((".scope", ".slice")):
            transaction.jobs.setdefault(name, STOP)


def _pull_start(graph: Graph, transaction: Transaction, anchor: str, job: str, active: Callable[[str], bool]) -> None:
    """Add the start jobs breadth first, so that the plan lists the anchor, its dependencies, and then theirs."""
    pending = [(anchor, job, "")]
    while pending:
        name, wanted, required_by = pending.pop(0)
        spec = graph.load(name)
        if spec is None:
            if required_by:
                raise TransactionError(*graph.refusal(name))
            continue
        if transaction.jobs.get(name) == STOP:
            raise TransactionError(
                "TransactionJobsConflicting",
                f"Transaction for {anchor}/{job} is destructive ({name} has 'stop' job queued).",
            )
        if required_by:
            transaction.needs[required_by] = tuple(dict.fromkeys((*transaction.needs.get(required_by, ()), name)))
        if name in transaction.jobs or (active(name) and name != anchor):
            continue
        transaction.jobs[name] = wanted
        for key in ("Requires", "BindsTo"):  # Requisite= starts nothing. The job checks it when it runs.
            pending.extend((other, START, name) for other in spec.of(key))
        pending.extend((other, START, "") for key in ("Wants", "Upholds") for other in spec.of(key))
        for other in dict.fromkeys((*spec.of("Conflicts"), *graph.that_name(name, ("Conflicts",)))):
            # Every unit conflicts with shutdown.target, but a unit that is not up needs no stop job.
            if active(other) and other not in transaction.jobs:
                _pull_stop(graph, transaction, other, active)


def _waits(graph: Graph, jobs: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    waits: dict[str, set[str]] = {name: set() for name in jobs}
    for name, job in jobs.items():
        for other in graph.before_it(name):
            if other not in jobs or other == name:
                continue
            if job == STOP and jobs[other] == STOP:
                waits[other].add(name)  # reverse order when going down
            elif jobs[other] == STOP or job != STOP:
                waits[name].add(other)
            else:
                waits[other].add(name)  # a stop goes before a start, whichever is ordered first
    return {name: tuple(sorted(others)) for name, others in waits.items()}


def _find_cycle(jobs: Mapping[str, str], waits: Mapping[str, tuple[str, ...]]) -> list[str] | None:
    """Return the names in one ordering cycle, or None."""
    done: set[str] = set()

    def visit(name: str, path: list[str]) -> list[str] | None:
        if name in path:
            return path[path.index(name) :]
        if name in done:
            return None
        for other in waits.get(name, ()):
            if other in jobs:
                found = visit(other, [*path, name])
                if found:
                    return found
        done.add(name)
        return None

    for name in jobs:
        found = visit(name, [])
        if found:
            return found
    return None


def _order(graph: Graph, transaction: Transaction) -> None:
    """Fill in `waits`; break cycles by deleting jobs nothing requires (the last one mentioned goes first)."""
    while True:
        transaction.waits = _waits(graph, transaction.jobs)
        cycle = _find_cycle(transaction.jobs, transaction.waits)
        if cycle is None:
            return
        required = _required(transaction)
        droppable = [name for name in transaction.jobs if name in cycle and name not in required]
        if not droppable:
            raise TransactionError(
                "TransactionOrderIsCyclic",
                f"Transaction order is cyclic. See system logs for details. ({' → '.join([*cycle, cycle[0]])})",
            )
        victim = droppable[-1]
        transaction.messages.append(f"{cycle[0]}: Found ordering cycle on {cycle[-1]}/start")
        transaction.messages.append(
            f"{cycle[0]}: Job {victim}/start deleted to break ordering cycle starting with {cycle[0]}/start"
        )
        del transaction.jobs[victim]


def _required(transaction: Transaction) -> set[str]:
    """Return the anchor and all that it needs, directly or not."""
    found = {transaction.anchor}
    pending = [transaction.anchor]
    while pending:
        for other in transaction.needs.get(pending.pop(), ()):
            if other not in found:
                found.add(other)
                pending.append(other)
    return found
