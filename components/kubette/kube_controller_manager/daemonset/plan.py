"""Pure: which nodes get a pod, which pods are deleted, and the status (daemon_controller.go, update.go)."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects, pods, revisions
from kubette.kube_controller_manager.daemonset.nodes import is_updated, node_of, should_run
from kubette.kube_controller_manager.objects import spec, status
from kubette.stdx.mappings import get_in

BURST_REPLICAS = 250


@dataclass(slots=True)
class Plan:
    create: list[str] = field(default_factory=list)  # node names
    delete: list[k8s.Pod] = field(default_factory=list)
    # The pods in `delete` that have ended by themselves.
    failed: list[k8s.Pod] = field(default_factory=list)
    succeeded: list[k8s.Pod] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _NodeInUpdate:
    """The pods of one node that are not being deleted."""

    name: str
    is_desired: bool
    new: list[k8s.Pod]
    old: list[k8s.Pod]


def by_node(owned: Sequence[k8s.Pod]) -> dict[str, list[k8s.Pod]]:
    """Group pods by node, the oldest bound pod first. A finished pod that is being deleted occupies no node."""
    found: dict[str, list[k8s.Pod]] = {}
    for pod in sorted(owned, key=_seniority):
        is_gone = pods.is_terminal(pod) and meta.is_being_deleted(pod)
        if node_of(pod) and not is_gone:
            found.setdefault(node_of(pod), []).append(pod)
    return found


def _seniority(pod: k8s.Pod) -> tuple[bool, str, str]:
    return not spec(pod).get("nodeName"), meta.creation_timestamp(pod), meta.name(pod)


def _staying(here: Sequence[k8s.Pod]) -> list[k8s.Pod]:
    return [pod for pod in here if not meta.is_being_deleted(pod)]


def _is_available(daemon_set: k8s.DaemonSet, pod: k8s.Pod, now: float) -> bool:
    return pods.is_available(pod, spec(daemon_set).get("minReadySeconds") or 0, now)


def template_data(daemon_set: k8s.DaemonSet) -> dict[str, object]:
    """Return the data of a ControllerRevision, which is a patch that replaces the template."""
    return {"spec": {"template": {**objects.copy(spec(daemon_set)["template"]), "$patch": "replace"}}}


def plan_manage(
    daemon_set: k8s.DaemonSet,
    nodes: Sequence[k8s.Node],
    owned: Sequence[k8s.Pod],
    revision_hash: str = "",
    now: float = 0.0,
) -> Plan:
    """Plan one pod on each node that should have one, and none elsewhere. Only a surge uses the hash and the time."""
    plan = Plan()
    on_nodes = by_node(owned)
    may_surge = max_surge(daemon_set, nodes) > 0
    for node in nodes:
        run, keep = should_run(daemon_set, node)
        here = on_nodes.pop(meta.name(node), [])
        if not keep:
            plan.delete += _staying(here)
            continue
        _delete_ended(plan, _staying(here))
        running = [pod for pod in here if pods.is_active(pod)]
        # Without a surge, the next pod waits until the one before it is gone.
        is_occupied = bool(running if may_surge else here)
        if run and not is_occupied:
            plan.create.append(meta.name(node))
        plan.delete += _beyond_surge(daemon_set, running, revision_hash, now) if may_surge else running[1:]
    # Pods of a node that does not exist are left to the pod garbage collector, unless they were never bound.
    for left in on_nodes.values():
        plan.delete += [pod for pod in _staying(left) if not spec(pod).get("nodeName")]
    return plan


def _delete_ended(plan: Plan, here: Sequence[k8s.Pod]) -> None:
    plan.failed += [pod for pod in here if pods.phase(pod) == "Failed"]
    plan.succeeded += [pod for pod in here if pods.phase(pod) == "Succeeded"]
    plan.delete += [pod for pod in here if pods.is_terminal(pod)]


def _beyond_surge(
    daemon_set: k8s.DaemonSet, running: Sequence[k8s.Pod], revision_hash: str, now: float
) -> list[k8s.Pod]:
    """Return a node's excess pods. One new pod stays, and one ready old pod until the new one is available."""
    new = [pod for pod in running if meta.labels(pod).get(revisions.HASH_LABEL) == revision_hash]
    old = [pod for pod in running if meta.labels(pod).get(revisions.HASH_LABEL) != revision_hash]
    doomed = [*new[1:], *old[1:]]
    if new and old and (not pods.is_ready(old[0]) or _is_available(daemon_set, new[0], now)):
        doomed.append(old[0])
    return doomed


def _is_rolling(daemon_set: k8s.DaemonSet) -> bool:
    return get_in(spec(daemon_set), "updateStrategy", "type", default="RollingUpdate") == "RollingUpdate"


def _rolling(daemon_set: k8s.DaemonSet) -> k8s.RollingUpdateDaemonSet:
    if not _is_rolling(daemon_set):
        return {}
    return get_in(spec(daemon_set), "updateStrategy", "rollingUpdate") or {}


def max_surge(daemon_set: k8s.DaemonSet, nodes: Sequence[k8s.Node]) -> int:
    return objects.scaled(_rolling(daemon_set).get("maxSurge", 0), len(nodes))


def max_unavailable(daemon_set: k8s.DaemonSet, desired: int) -> int:
    """Return the limit. It is at least one unless the set surges, or no pod would ever be replaced."""
    value = objects.scaled(_rolling(daemon_set).get("maxUnavailable", 1), desired)
    surge = objects.scaled(_rolling(daemon_set).get("maxSurge", 0), desired)
    return 1 if desired > 0 and value == 0 and surge == 0 else value


def plan_update(
    daemon_set: k8s.DaemonSet, nodes: Sequence[k8s.Node], owned: Sequence[k8s.Pod], revision_hash: str, now: float
) -> Plan:
    """Plan the next step of a rolling update."""
    if not _is_rolling(daemon_set):
        return Plan()
    desired = [node for node in nodes if should_run(daemon_set, node)[0]]
    desired_names = {meta.name(node) for node in desired}
    on_nodes = by_node(owned)
    states = []
    for name in sorted(desired_names | on_nodes.keys()):
        here = _staying(on_nodes.get(name, []))
        new = [pod for pod in here if is_updated(pod, daemon_set, revision_hash)]
        old = [pod for pod in here if not is_updated(pod, daemon_set, revision_hash)]
        states.append(_NodeInUpdate(name, name in desired_names, new, old))
    surge = max_surge(daemon_set, desired)
    if surge > 0:
        return _plan_surge(daemon_set, states, surge, now)
    return _plan_replacement(daemon_set, states, max_unavailable(daemon_set, len(desired)), now)


def _plan_replacement(daemon_set: k8s.DaemonSet, states: Sequence[_NodeInUpdate], room: int, now: float) -> Plan:
    """Delete every old pod that is not available, and as many of the others as there is room for."""
    plan = Plan()
    candidates = []
    for node in states:
        here = [*node.new, *node.old]
        if len(here) != 1:
            room -= 1
        elif _is_available(daemon_set, here[0], now):
            candidates += node.old
        else:
            room -= 1
            plan.delete += node.old
    plan.delete += candidates[: max(0, room)]
    return plan


def _plan_surge(daemon_set: k8s.DaemonSet, states: Sequence[_NodeInUpdate], room: int, now: float) -> Plan:
    """Start a new pod beside an old one, and delete the old one when the new one is available."""
    plan = Plan()
    candidates = []
    retiring = []  # available old pods on nodes that get no new one
    available = 0
    for node in states:
        if len(node.new) > 1 or len(node.old) > 1:
            room -= 1
            continue
        serves = any(_is_available(daemon_set, pod, now) for pod in node.old or node.new)
        available += serves
        if not node.old:
            continue
        if node.new and not _is_available(daemon_set, node.new[0], now):
            room -= 1
        elif node.new or not (serves or node.is_desired):
            plan.delete += node.old
        elif not serves:
            plan.create.append(node.name)
        elif node.is_desired:
            candidates.append(node.name)
        else:
            retiring += node.old
    spare = available - sum(node.is_desired for node in states)
    plan.delete += retiring[: max(0, spare)]
    plan.create += candidates[: max(0, room)]
    return plan


def surplus_history(
    daemon_set: k8s.DaemonSet, old: Sequence[k8s.ControllerRevision], owned: Sequence[k8s.Pod]
) -> list[k8s.ControllerRevision]:
    """Return the old revisions to delete. Those that pods still use count against the limit, but they stay."""
    live = {meta.labels(pod).get(revisions.HASH_LABEL) for pod in owned}
    unused = [revision for revision in revisions.oldest_first(old) if revisions.hash_of(revision) not in live]
    return unused[: max(0, len(old) - revisions.history_limit(daemon_set))]


def new_status(
    daemon_set: k8s.DaemonSet, nodes: Sequence[k8s.Node], owned: Sequence[k8s.Pod], revision_hash: str, now: float
) -> k8s.DaemonSetStatus:
    on_nodes = by_node(owned)
    desired = 0
    misscheduled = 0
    scheduled = []
    for node in nodes:
        here = on_nodes.get(meta.name(node), [])
        if should_run(daemon_set, node)[0]:
            desired += 1
            scheduled += here[:1]  # During a surge the oldest pod stands for its node.
        elif here:
            misscheduled += 1
    available = sum(_is_available(daemon_set, pod, now) for pod in scheduled)
    found: k8s.DaemonSetStatus = {
        "desiredNumberScheduled": desired,
        "currentNumberScheduled": len(scheduled),
        "numberMisscheduled": misscheduled,
        "numberReady": sum(pods.is_ready(pod) for pod in scheduled),
        "updatedNumberScheduled": sum(is_updated(pod, daemon_set, revision_hash) for pod in scheduled),
        "numberAvailable": available,
        "numberUnavailable": desired - available,
        "observedGeneration": meta.generation(daemon_set),
    }
    for kept in ("collisionCount", "conditions"):
        if status(daemon_set).get(kept) is not None:
            found[kept] = status(daemon_set)[kept]
    return found


def same_status(daemon_set: k8s.DaemonSet, found: k8s.DaemonSetStatus) -> bool:
    old = status(daemon_set)
    return all((old.get(k) or 0) == v for k, v in found.items() if isinstance(v, int))
