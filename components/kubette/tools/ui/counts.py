"""Pure: works out every count that the page shows, so that its scripts only print them.

The counts follow from the things of one moment. So they are not kept in the history, and always agree with the picture.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from kubette.tools.ui.things import Absent, Machine, Member, Node, Pod, Stale, Thing, Things, Workload, record

REASONS_MAX = 20  # of one kind of trouble
NAMED_MAX = 12  # pods of one reason
# Each of these is followed by the other, for ever.
_SAME_TROUBLE = {
    "ErrImagePull": "ImagePullBackOff",
    "Error": "CrashLoopBackOff",
    "Init:ErrImagePull": "Init:ImagePullBackOff",
    "Init:Error": "Init:CrashLoopBackOff",
}


@record
class Census(Thing):
    kind = "census"

    nodes: int
    ready_pods: int


@record
class Quorum(Thing):
    """Of etcd's `voters`, so many are `voting`: they lead, or follow a leader."""

    kind = "quorum"

    voting: int
    voters: int
    holds: bool


@record
class Tally(Thing):
    """The pods of the workload with this key. `absent` are those that only the API takes for ready."""

    kind = "tally"

    ready: int
    absent: int


@record
class Share:
    name: str
    requested: int
    allocatable: int


@record
class Occupancy(Thing):
    """A node's state, and what its pods have requested. `worst` is the health of its worst pod, if that is not well."""

    kind = "occupancy"

    health: str
    word: str
    group: str
    pods: int
    shares: Sequence[Share]
    percent: int  # of its scarcest resource
    worst: str


@record
class State:
    health: str
    word: str
    nodes: int


@record
class Group(Thing):
    """The nodes of one zone or pool that have no machine."""

    kind = "group"

    is_zone: bool
    nodes: int
    pods: int
    states: Sequence[State]


@record
class Reason:
    """The pods of one workload that have the same message. `pods` has the keys of the first ones."""

    workload: str
    message: str
    count: int
    pods: Sequence[str]


@record
class Trouble(Thing):
    """The pods that have the status which is its name. `unlisted` is the number of those beyond its `reasons`."""

    kind = "trouble"

    health: str
    count: int
    reasons: Sequence[Reason]
    unlisted: int


def of(things: Things) -> Iterator[Thing]:
    pods = things.all(Pod)
    nodes = things.all(Node)
    yield Census(nodes=len(nodes), ready_pods=sum(map(things.serves, pods)))
    yield quorum(things.all(Member))
    pods_of = by_workload(things)
    for workload in things.all(Workload):
        yield tally(things, workload.key, pods_of.get(workload.key, ()))
    pods_on = by_node(things)
    occupancies = {node.name: _occupancy(things, node, pods_on.get(node.name, ())) for node in nodes}
    yield from occupancies.values()
    with_machines = {machine.node for machine in things.all(Machine)}
    zones = {node.zone for node in nodes}
    yield from _groups((each for name, each in occupancies.items() if name not in with_machines), zones)
    yield from _troubles(things)


def by_workload(things: Things) -> dict[str, list[Pod]]:
    found = defaultdict(list)
    for pod in things.all(Pod):
        found[things.workload_of(pod)].append(pod)
    return found


def by_node(things: Things) -> dict[str, list[Pod]]:
    found = defaultdict(list)
    for pod in things.all(Pod):
        found[pod.node].append(pod)
    return found


def quorum(members: Collection[Member]) -> Quorum:
    """Count the voters as etcd does, because a user may have added or removed one by hand."""
    voting = [member for member in members if member.role in ("leader", "follower")]
    best_informed = max(voting or members, key=lambda member: member.commit, default=None)
    voters = (best_informed and best_informed.voters) or sum(member.role != "learner" for member in members)
    has_leader = any(member.role == "leader" for member in voting)
    return Quorum(voting=len(voting), voters=voters, holds=has_leader and len(voting) > voters / 2)


def tally(things: Things, workload: str, pods: Collection[Pod]) -> Tally:
    """Count the pods themselves. A workload's status lags behind them, and stands still without its controller."""
    ready = sum(map(things.serves, pods))
    said_to_be_ready = sum(pod.is_ready and not pod.is_deleted for pod in pods)
    return Tally(name=workload, ready=ready, absent=said_to_be_ready - ready)


def _occupancy(things: Things, node: Node, pods: Collection[Pod]) -> Occupancy:
    active = [pod for pod in pods if not pod.has_ended]
    requested = {"cpu": 0, "memory": 0, "pods": len(active)}
    for pod in active:
        for name, amount in pod.requests.items():
            requested[name] = requested.get(name, 0) + amount
    shares = [
        Share(name=name, requested=amount, allocatable=node.allocatable[name])
        for name, amount in requested.items()
        if node.allocatable.get(name)
    ]
    healths = {pod.health for pod in active}
    health, word = _state(things, node)
    return Occupancy(
        name=node.name,
        health=health,
        word=word,
        group=node.zone or node.pool or "other nodes",
        pods=len(pods),
        shares=shares,
        percent=round(100 * max((share.requested / share.allocatable for share in shares), default=0)),
        worst=next((each for each in ("failing", "waiting") if each in healths), ""),
    )


def _state(things: Things, node: Node) -> tuple[str, str]:
    if not node.ready:
        return "failing", "NotReady"
    if things.one(Stale, node.name):
        return "stale", "unconfirmed"
    return ("paused", "Cordoned") if node.cordoned else ("ok", "Ready")


def _groups(occupancies: Iterable[Occupancy], zones: Collection[str]) -> Iterator[Group]:
    members = defaultdict(list)
    for occupancy in occupancies:
        members[occupancy.group].append(occupancy)
    for name, nodes in members.items():
        numbers = Counter((node.health, node.word) for node in nodes)
        states = [State(health=health, word=word, nodes=number) for (health, word), number in sorted(numbers.items())]
        pods = sum(node.pods for node in nodes)
        yield Group(name=name, is_zone=name in zones, nodes=len(nodes), pods=pods, states=states)


def _troubles(things: Things) -> Iterator[Trouble]:
    troubled = defaultdict(list)
    for pod in things.all(Pod):
        if trouble := _trouble_of(things, pod):
            troubled[trouble].append(pod)
    for (health, word), pods in troubled.items():
        reasons = _reasons(things, pods)
        unlisted = sum(reason.count for reason in reasons[REASONS_MAX:])
        yield Trouble(name=word, health=health, count=len(pods), reasons=reasons[:REASONS_MAX], unlisted=unlisted)


def _trouble_of(things: Things, pod: Pod) -> tuple[str, str] | None:
    if things.one(Absent, pod.path):
        return "failing", "Running, but no process"
    if pod.health == "failing":
        return "failing", pod.status if pod.has_ended else _SAME_TROUBLE.get(pod.status, pod.status)
    is_unready = pod.health == "waiting" and pod.status in ("Running", "NotReady")
    return ("waiting", "Running, but not Ready") if is_unready else None


def _reasons(things: Things, pods: Iterable[Pod]) -> list[Reason]:
    alike = defaultdict(list)
    for pod in sorted(pods, key=lambda pod: pod.path):
        # A back-off's message names its pod and its delay, so the first pod's stands for the others.
        alike[things.workload_of(pod) or pod.key, "" if pod.name in pod.message else pod.message].append(pod)
    return [_reason(workload, some) for (workload, _), some in alike.items()]


def _reason(workload: str, pods: Sequence[Pod]) -> Reason:
    keys = [pod.key for pod in pods[:NAMED_MAX]]
    return Reason(workload=workload, message=pods[0].message, count=len(pods), pods=keys)
