"""Pure: says of each cordoned node how far its drain has got, what holds it, and where the replacements go.

The page knows the outcome only of a drain that it has run itself. Of any other, it says what the pods show.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from kubette.api import drains
from kubette.api.drains import Cause
from kubette.tools.ui import counts
from kubette.tools.ui.things import Budget, DaemonSet, Eviction, Node, Pod, Run, Thing, Things, record

# The stages, in the order in which the page shows their cards.
STUCK, UNDER_WAY, CORDONED, DRAINED = range(4)
_NEEDS_FORCE = "kubectl evicts no pod of the node without --force."
_ORPHAN = Cause("an orphan", "Its DaemonSet no longer exists.", "Delete the pod.")


@record
class Left:
    """A pod that is still on the node. `note` names what holds it."""

    pod: str
    note: str


@record
class Obstacle:
    subject: str
    text: str
    change: str


@record
class Drain(Thing):
    """The card of the node with this name. `run` is the key of the page's drain while that runs."""

    kind = "drain"

    stage: int
    title: str
    began: float
    run: str
    error: str
    total: int
    evicted: int
    held: int
    left: Sequence[Left]
    obstacles: Sequence[Obstacle]
    replacements: Sequence[str]
    replaced: int


class _Hold(NamedTuple):
    """Why a pod stays. kubectl gives up at a fatal hold. A passing one ends when a new pod has started."""

    note: str
    cause: Cause
    is_fatal: bool = False
    is_passing: bool = False
    is_by_budget: bool = False


def of(things: Things, now: float) -> Iterator[Drain]:
    runs = {run.node: run for run in things.all(Run) if run.node}  # The latest one of each node counts.
    running = {name for name, run in runs.items() if run.code is None}
    nodes = [node for node in things.all(Node) if node.cordoned or node.name in running]
    if not nodes:
        return
    cluster = _Cluster(things, now + things.lead_s)
    for node in nodes:
        card = cluster.card(node, runs.get(node.name))
        if card.total or node.name in runs:
            yield card


class _Cluster:
    def __init__(self, things: Things, cluster_now: float) -> None:
        self._things = things
        self._now = cluster_now
        self._pods_on = counts.by_node(things)
        self._pods_of = counts.by_workload(things)
        self._budgets_in = defaultdict(list)
        for budget in things.all(Budget):
            self._budgets_in[budget.namespace].append(budget)
        self._evictions_from = defaultdict(list)
        for eviction in things.all(Eviction):
            self._evictions_from[eviction.node].append(eviction)

    def card(self, node: Node, run: Run | None) -> Drain:
        pods = [pod for pod in self._pods_on.get(node.name, ()) if self._is_evicted_by_kubectl(pod)]
        # An eviction marks its pod before it deletes it, and a rollback can bring the pod back.
        staying = {pod.uid for pod in pods if not pod.is_deleted}
        evictions = [each for each in self._evictions_from[node.name] if each.name not in staying]
        evicted = {each.name for each in evictions}
        # Evictions show that whoever drains the node has given --force, which the page never does.
        is_forced = bool(evictions) and run is None
        holds = {pod.key: hold for pod in pods if (hold := self._hold(node, pod, is_forced))}
        stage, title = _stage(node.name, run, bool(pods), bool(evictions), holds.values())
        replacements = self._replacements(node, evictions)
        is_failed = run is not None and bool(run.code) and not run.stopped_by and bool(pods)
        return Drain(
            name=node.name,
            stage=stage,
            title=title,
            began=min((each.seen_at for each in evictions), default=0.0),
            run=run.key if run and run.code is None else "",
            error=_error(run.output) if run and is_failed else "",
            total=len(evicted | {pod.uid for pod in pods}),
            evicted=len(evicted),
            held=sum(hold.is_by_budget for hold in holds.values()),
            left=[Left(pod=pod.key, note=holds[pod.key].note if pod.key in holds else "") for pod in pods],
            obstacles=self._obstacles(pods, holds),
            replacements=[pod.key for pod in replacements],
            replaced=sum(map(self._things.serves, replacements)),
        )

    def _is_evicted_by_kubectl(self, pod: Pod) -> bool:
        return not pod.is_mirror and not (pod.daemon_set and self._things.one(DaemonSet, pod.daemon_set))

    def _hold(self, node: Node, pod: Pod, is_forced: bool) -> _Hold | None:
        if not is_forced and not pod.has_ended and (pod.daemon_set or not pod.owner):
            cause = _ORPHAN if pod.daemon_set else drains.BARE
            return _Hold("has no controller", Cause(cause.label, f"{cause.text} {_NEEDS_FORCE}", cause.change), True)
        if pod.is_deleted and not node.ready:
            return _Hold("stays Terminating", drains.ON_LOST_NODE)
        if pod.is_deleted and pod.due_at < self._now:
            return _Hold("stays Terminating", drains.of_terminating(pod.name))
        if pod.is_deleted or pod.is_pending or pod.has_ended:  # The API asks no budget for these.
            return None
        budgets = [each for each in self._budgets_in[pod.namespace] if each.status.selector.matches(pod.labels)]
        if len(budgets) > 1:
            return _Hold("has several budgets", drains.of_budgets(sorted(each.name for each in budgets)), True)
        if budgets and budgets[0].status.holds(pod.is_ready):
            return self._held_by(budgets[0], pod)
        return None

    def _held_by(self, budget: Budget, pod: Pod) -> _Hold:
        note = f"held by the budget {budget.name}"
        relatives = self._pods_of[self._things.workload_of(pod)] if pod.owner else [pod]
        unready = [each for each in relatives if not (each.is_ready or each.is_deleted or each.has_ended)]
        troubled = [each for each in unready if each.health == "failing" or each.due_at < self._now]
        is_replacing = bool(unready) or any(each.is_deleted and each.due_at > self._now for each in relatives)
        if is_replacing and not troubled and not budget.status.failure:
            text = f"{drains.shortage(budget.status)} A replacement is on its way."
            return _Hold(note, Cause(drains.BUDGET, text, ""), is_passing=True, is_by_budget=True)
        trouble = _trouble(max(troubled, key=lambda each: each.created)) if troubled else None
        return _Hold(note, drains.of_budget(budget.status, trouble), is_by_budget=True)

    def _obstacles(self, pods: Sequence[Pod], holds: Mapping[str, _Hold]) -> list[Obstacle]:
        """Return each cause once for its workload, beginning with those at which kubectl gives up."""
        found = {}
        for pod in pods:
            if hold := holds.get(pod.key):
                subject = self._things.workload_of(pod) or pod.key
                found[Obstacle(subject=subject, text=hold.cause.text, change=hold.cause.change)] = hold
        return sorted(found, key=lambda each: (not found[each].is_fatal, found[each].is_passing, each.subject))

    def _replacements(self, node: Node, evictions: Sequence[Eviction]) -> list[Pod]:
        """Nothing ties a new pod to the one that it replaces. So take, for each eviction, its workload's next pod."""
        times_of = defaultdict(list)
        for eviction in evictions:
            if eviction.workload:
                times_of[eviction.workload].append(eviction.began)
        found = []
        for workload, times in times_of.items():
            first = min(times)
            elsewhere = [pod for pod in self._pods_of.get(workload, ()) if pod.node != node.name]
            new = [pod for pod in elsewhere if pod.created >= first and not pod.is_deleted]
            found += sorted(new, key=lambda pod: (pod.created, pod.name))[: len(times)]
        return found


def _trouble(pod: Pod) -> Cause:
    if pod.status == "Unschedulable":
        return drains.of_unscheduled(pod.message, is_tied=False)
    return drains.of_unready("a probe does not pass" if pod.status == "Running" else pod.status)


def _stage(node: str, run: Run | None, has_pods: bool, has_begun: bool, holds: Collection[_Hold]) -> tuple[int, str]:
    is_stuck = any(not hold.is_passing for hold in holds)
    if run and run.code is None:
        return STUCK if is_stuck else UNDER_WAY, f"{node} is being drained"
    if not has_pods:
        return DRAINED, f"{node} is drained"
    if run and run.stopped_by:
        return STUCK, f"The drain of {node} was stopped"
    if run and run.code:
        return STUCK, f"The drain of {node} has failed"
    title = f"{node} is {'partly drained' if has_begun else 'cordoned'}"
    if any(hold.is_fatal for hold in holds):
        return STUCK, f"{title}, and a drain fails"
    return STUCK if is_stuck else UNDER_WAY if has_begun else CORDONED, title


def _error(output: str) -> str:
    """Return kubectl's complaint. It ends with a list of pods and nodes, which repeats that."""
    lines = output.strip().splitlines()
    said = next((line for line in lines if line.lower().startswith("error:")), lines[-1] if lines else "")
    return said.removesuffix(", continuing command...")
