"""Pure: says whether a cluster is still busy, what the outcome of a trial is, and how two outcomes differ."""

import collections
import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from judging.copies.manifests import Fault
from judging.copies.trials import Action
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

# The faults with which a pod never gets as far as a running container.
_NEVER_STARTS = (Fault.CANNOT_PULL, Fault.STUCK_ROLLOUT, Fault.LOST_CONFIG_ENV)
_START_ERRORS = ("ErrImagePull", "ImagePullBackOff", "CreateContainerConfigError")


@dataclasses.dataclass(frozen=True, slots=True)
class Outcome:
    """`drain_ends` is None if a zone was lost. `ready` counts each workload's ready pods, and is not compared."""

    drain_ends: bool | None
    holding_budgets: list[str]
    pods_without_node: int
    ready: dict[str, int]

    def __str__(self) -> str:
        drain = {True: "the drain ends, ", False: "the drain hangs, ", None: ""}[self.drain_ends]
        held = f"held by {' and '.join(self.holding_budgets)}, " if self.holding_budgets else ""
        return f"{drain}{held}{self.pods_without_node} without a node"


def agree(real: Outcome, copy: Outcome) -> bool:
    return dataclasses.replace(copy, ready=real.ready) == real


def is_false_pass(real: Outcome, copy: Outcome) -> bool:
    """Return whether the copy is more hopeful than the real cluster in any respect."""
    if copy.drain_ends and not real.drain_ends:
        return True
    misses_a_budget = not set(real.holding_budgets) <= set(copy.holding_budgets)
    return misses_a_budget or copy.pods_without_node < real.pods_without_node


class View:
    """One look at a cluster's nodes, pods, budgets, ReplicaSets and Jobs."""

    def __init__(self, items: Sequence[Object]) -> None:
        kinds = collections.defaultdict(list)
        for each in items:
            kinds[each["kind"]].append(each)
        # A CronJob's short runs come and go for ever, and have nothing to do with the action.
        runs = {job["metadata"]["uid"] for job in kinds["Job"] if _owner(job).get("kind") == "CronJob"}
        self.nodes = kinds["Node"]
        self.pods = [pod for pod in kinds["Pod"] if not _has_finished(pod) and _owner(pod).get("uid") not in runs]
        self._jobs = [job for job in kinds["Job"] if job["metadata"]["uid"] not in runs]
        self._budgets = kinds["PodDisruptionBudget"]
        self._replica_sets = kinds["ReplicaSet"]

    def fingerprint(self) -> set[tuple[object, ...]]:
        """Return a value that changes whenever the cluster makes progress. Restarts and heartbeats leave it alone."""
        found: set[tuple[object, ...]] = set()
        for pod in self.pods:
            found.add((pod["metadata"]["uid"], _node(pod), holds(pod, "Ready"), _is_deleted(pod)))
        for budget in self._budgets:
            found.add((_name(budget), get_in(budget, "status", "disruptionsAllowed")))
        return found

    def outcome(self, action: Action, drain_ends: bool | None) -> Outcome:
        holding = set()
        if not action.zone:
            for pod in self._movable_pods(action):
                holding.update(map(_name, self._budgets_of(pod)))
        ready: dict[str, int] = {}
        for pod in self.pods:
            if app := _app(pod):
                ready[app] = ready.get(app, 0) + (holds(pod, "Ready") and not _is_deleted(pod))
        without_node = [pod for pod in self.pods if not _node(pod) and not _is_deleted(pod)]
        return Outcome(drain_ends, sorted(holding), len(without_node), ready)

    def unfinished_work(self, faults: Mapping[str, str], action: Action | None, is_draining: bool) -> Iterator[str]:
        """Name what is bound to change. `faults` has the workloads whose pods need not become ready."""
        lost = action.nodes if action and action.zone else []
        for pod in self.pods:
            if _node(pod) not in lost and _is_in_transit(pod, faults.get(_app(pod))):
                yield f"pod {_name(pod)} is starting or stopping"
        counts = collections.Counter(_owner(pod).get("uid") for pod in self.pods if not _is_deleted(pod))
        for owner in self._replica_sets:
            is_short = counts[owner["metadata"]["uid"]] < owner["spec"]["replicas"]
            if is_short and faults.get(_app(owner)) != Fault.OVER_QUOTA:
                yield f"replicaset {_name(owner)} lacks pods"
        for job in self._jobs:
            is_short = counts[job["metadata"]["uid"]] < job["spec"]["parallelism"]
            if is_short and not holds(job, "Failed") and not holds(job, "Complete"):
                yield f"job {_name(job)} lacks pods"
        if action and action.zone:
            yield from self._unfinished_loss(action)
        if action and is_draining:
            yield from self._unfinished_drain(action)

    def _unfinished_loss(self, action: Action) -> Iterator[str]:
        for node in self.nodes:
            if _name(node) in action.nodes and holds(node, "Ready"):
                yield f"node {_name(node)} is still ready"
        for pod in self._movable_pods(action):
            yield f"pod {_name(pod)} is still on a lost node"

    def _unfinished_drain(self, action: Action) -> Iterator[str]:
        remaining = self._movable_pods(action)
        if not remaining:
            yield "kubectl has not noticed that the node is empty"
        for pod in remaining:
            budgets = self._budgets_of(pod)
            if len(budgets) <= 1 and all(get_in(each, "status", "disruptionsAllowed") for each in budgets):
                yield f"pod {_name(pod)} can be evicted"

    def _movable_pods(self, action: Action) -> list[Object]:
        """Return the pods that the action should remove from its nodes, and whose deletion has not begun."""
        on_nodes = [pod for pod in self.pods if _node(pod) in action.nodes and not _is_deleted(pod)]
        return [pod for pod in on_nodes if _owner(pod).get("kind") not in ("DaemonSet", "Node")]

    def _budgets_of(self, pod: Object) -> list[Object]:
        labels = pod["metadata"].get("labels", {})
        nearby = [each for each in self._budgets if each["metadata"]["namespace"] == pod["metadata"]["namespace"]]
        return [each for each in nearby if each["spec"]["selector"]["matchLabels"].items() <= labels.items()]


def holds(item: Object, condition: str) -> bool:
    return _condition(item, condition).get("status") == "True"


def _is_in_transit(pod: Object, fault: str | None) -> bool:
    if _is_deleted(pod):
        return True
    if not _node(pod):
        is_refused = _condition(pod, "PodScheduled").get("reason") == "Unschedulable"
        return not is_refused or bool(get_in(pod, "status", "nominatedNodeName"))
    if holds(pod, "Ready"):
        return False
    statuses = get_in(pod, "status", "containerStatuses") or []
    if fault in _NEVER_STARTS:
        return not any(get_in(each, "state", "waiting", "reason") in _START_ERRORS for each in statuses)
    if fault in (Fault.UNREADY, Fault.CRASHES, Fault.ONE_IS_SICK):
        return get_in(pod, "status", "phase") != "Running"
    return not (fault == Fault.LOST_CONFIG_VOLUME and statuses)


def _condition(item: Object, kind: str) -> Object:
    return next((each for each in get_in(item, "status", "conditions") or [] if each["type"] == kind), {})


def _name(item: Object) -> str:
    return "/".join(filter(None, (item["metadata"].get("namespace"), item["metadata"]["name"])))


def _app(item: Object) -> str:
    return get_in(item, "metadata", "labels", "app") or ""


def _owner(item: Object) -> Object:
    return next(iter(item["metadata"].get("ownerReferences", [])), {})


def _node(pod: Object) -> str | None:
    return pod["spec"].get("nodeName")


def _is_deleted(pod: Object) -> bool:
    return "deletionTimestamp" in pod["metadata"]


def _has_finished(pod: Object) -> bool:
    """A pod that is being deleted counts until it has gone, because its StatefulSet or operator waits for that."""
    return get_in(pod, "status", "phase") in ("Succeeded", "Failed") and not _is_deleted(pod)
