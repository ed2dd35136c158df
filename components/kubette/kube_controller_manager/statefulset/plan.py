"""Pure: what to do next about one StatefulSet (stateful_set_control.go).

A sync has three parts: the pods that the set should have, from the lowest ordinal; the pods that it should not have,
from the highest; and the rolling update. With OrderedReady, the first pod that is not available ends the sync. With
Parallel, only an error does. A name is never reused before its pod object is gone, so a pod on a lost node is waited
for and not replaced. With the strategy Recreate, all outdated pods must be gone before the first part.
"""

import itertools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from kubette.api import changes
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager import objects, pods
from kubette.kube_controller_manager.expectations import slow_start_batches
from kubette.kube_controller_manager.objects import spec, status
from kubette.kube_controller_manager.statefulset import pods_of
from kubette.stdx.mappings import get_in

_PROGRESSING = "Progressing"


class Create(NamedTuple):
    """Create the pod of an ordinal, from the update revision or from the current one."""

    ordinal: int
    is_updated: bool


@dataclass(frozen=True, slots=True)
class Delete:
    pod: k8s.Pod


@dataclass(frozen=True, slots=True)
class Repair:
    """Correct a pod's identity and the owners of its claims, and create the claims that a pending pod lacks."""

    pod: k8s.Pod


Step = Create | Delete | Repair


@dataclass(slots=True, init=False)
class Plan:
    """The steps of one stage run at the same time. If one of them fails, the later stages do not run."""

    stages: list[list[Step]]
    status: k8s.StatefulSetStatus | None
    check_after_s: float | None

    def __init__(
        self,
        create: Sequence[tuple[int, bool]] = (),
        delete: Sequence[k8s.Pod] = (),
        status: k8s.StatefulSetStatus | None = None,
        check_after_s: float | None = None,
    ) -> None:
        """Create a plan whose first stage has the given creations and deletions."""
        first: list[Step] = [Create(*one) for one in create]
        first += map(Delete, delete)
        self.stages = [first] if first else []
        self.status = status
        self.check_after_s = check_after_s

    @property
    def create(self) -> list[Create]:
        return [step for step in itertools.chain(*self.stages) if isinstance(step, Create)]

    @property
    def delete(self) -> list[k8s.Pod]:
        return [step.pod for step in itertools.chain(*self.stages) if isinstance(step, Delete)]


@dataclass(frozen=True, slots=True)
class _Members:
    """A set and its pods at one moment."""

    stateful_set: k8s.StatefulSet
    by_ordinal: dict[int, k8s.Pod]
    now: float
    minor: int

    @property
    def wanted(self) -> range:
        return pods_of.ordinals(self.stateful_set)

    def condemned(self) -> list[k8s.Pod]:
        """Return the pods outside the wanted range, the highest ordinal first."""
        numbers = sorted(self.by_ordinal, reverse=True)
        return [self.by_ordinal[number] for number in numbers if number not in self.wanted]

    def is_available(self, pod: k8s.Pod | None) -> bool:
        if pod is None or not pods_of.is_healthy(pod):
            return False
        return pods.is_available(pod, _min_ready_s(self.stateful_set), self.now)


def template_data(stateful_set: k8s.StatefulSet) -> dict[str, object]:
    """Return the data of a ControllerRevision, which is a patch that replaces the template."""
    return {"spec": {"template": {**objects.copy(spec(stateful_set)["template"]), "$patch": "replace"}}}


def is_rolling(stateful_set: k8s.StatefulSet) -> bool:
    return get_in(spec(stateful_set), "updateStrategy", "type", default="RollingUpdate") == "RollingUpdate"


def recreates(stateful_set: k8s.StatefulSet) -> bool:
    return get_in(spec(stateful_set), "updateStrategy", "type") == "Recreate"


def _rolling_update(stateful_set: k8s.StatefulSet) -> k8s.RollingUpdateStatefulSetStrategy | None:
    return get_in(spec(stateful_set), "updateStrategy", "rollingUpdate")


def _min_ready_s(stateful_set: k8s.StatefulSet) -> int:
    return spec(stateful_set).get("minReadySeconds") or 0


def partition(stateful_set: k8s.StatefulSet) -> int:
    return (_rolling_update(stateful_set) or {}).get("partition") or 0


def max_unavailable(stateful_set: k8s.StatefulSet, minor: int = NEWEST_MINOR) -> int:
    """Return `maxUnavailable` as a number of pods. A percentage is rounded down, but never to zero."""
    value = (_rolling_update(stateful_set) or {}).get("maxUnavailable", 1)
    return max(1, objects.scaled(value, len(_counted_ordinals(stateful_set, minor)), round_up=False))


def _counted_ordinals(stateful_set: k8s.StatefulSet, minor: int) -> range:
    """Return the ordinals to which `maxUnavailable` applies."""
    wanted = pods_of.ordinals(stateful_set)
    return wanted[partition(stateful_set) :] if changes.MAX_UNAVAILABLE_FOLLOWS_PARTITION.is_in(minor) else wanted


def plan_set(
    stateful_set: k8s.StatefulSet,
    owned: Sequence[k8s.Pod],
    current: str,
    update: str,
    now: float,
    room: int | None = None,
    minor: int = NEWEST_MINOR,
) -> Plan:
    """Plan one sync of a StatefulSet. `current` and `update` are the names of the two revisions.

    `room` is how many pods an update may leave unavailable, or None if the feature MaxUnavailableStatefulSet is off.
    """
    by_ordinal = {pods_of.ordinal(pod): pod for pod in owned if pods_of.is_member(stateful_set, pod)}
    members = _Members(stateful_set, by_ordinal, now, minor)
    found = _status(members, current, update)
    plan = Plan(status=found)
    plan.check_after_s = pods.next_available_in_s(owned, _min_ready_s(stateful_set), now)
    if meta.is_being_deleted(stateful_set):
        return plan
    if recreates(stateful_set):
        outdated = [pod for _, pod in sorted(by_ordinal.items()) if pods_of.revision_of(pod) != update]
        if outdated:
            _add_batches(plan, [None if meta.is_being_deleted(pod) else Delete(pod) for pod in outdated])
            _set_progressing(found, "True", "RecreateInProgress", "Deleting old revision pods", now)
            return plan
        if found["currentRevision"] != update:
            _set_progressing(found, "True", "RecreateInProgress", "Waiting for new-revision pods to be created", now)
    if spec(stateful_set).get("podManagementPolicy") == "Parallel":
        _scale_in_parallel(plan, members, current == update)
    elif not _scale_in_order(plan, members, current == update):
        return plan
    if is_rolling(stateful_set):
        is_parallel = spec(stateful_set).get("podManagementPolicy") == "Parallel"
        if room is None:
            outdated = _next_outdated(members, update)
        elif is_parallel and changes.PARALLEL_ROLLING_UPDATE.is_in(minor):
            outdated = _outdated_in_parallel(members, update, room)
            # This count can decide the revision of the replacements, and an unscheduled pod is gone at once.
            found["currentReplicas"] -= sum(pods_of.revision_of(pod) == current for pod in outdated)
        else:
            outdated = _outdated_within(members, update, room)
        # A finished pod is being deleted by an earlier stage.
        plan.stages += [[Delete(pod)] for pod in outdated if not pods.is_terminal(pod)]
    return plan


def _step_for(members: _Members, number: int, has_one_revision: bool) -> Step | None:
    pod = members.by_ordinal.get(number)
    if pod is None:
        return Create(number, has_one_revision or _gets_update_revision(members.stateful_set, number))
    if not pods.is_terminal(pod):
        return Repair(pod)
    return None if meta.is_being_deleted(pod) else Delete(pod)


def _gets_update_revision(stateful_set: k8s.StatefulSet, number: int) -> bool:
    """Return whether a new pod gets the update revision.

    The partition decides that. A set without `rollingUpdate` uses the number of its current replicas instead.
    """
    position = number - pods_of.start_ordinal(stateful_set)
    if _rolling_update(stateful_set) is not None:
        return position >= partition(stateful_set)
    if is_rolling(stateful_set):
        return position >= (status(stateful_set).get("currentReplicas") or 0)
    return True


def _scale_in_order(plan: Plan, members: _Members, has_one_revision: bool) -> bool:
    """Plan at most one creation or deletion. Return whether the set has exactly its pods, all of them available."""
    for number in members.wanted:
        step = _step_for(members, number, has_one_revision)
        is_available = members.is_available(members.by_ordinal.get(number))
        is_waited_for = isinstance(step, Repair) and not is_available and pods.phase(step.pod) != "Pending"
        if step is not None and not is_waited_for:
            plan.stages.append([step])
        if not is_available:
            return False
    condemned = members.condemned()
    if not condemned:
        return True
    # The claims come first, because they may have to be deleted with their pods.
    plan.stages += [[Repair(pod)] for pod in condemned]
    highest = condemned[0]
    unavailable = [pod for pod in condemned if not members.is_available(pod)]
    # An unavailable pod may only be deleted when no pod below it is unavailable.
    may_go = members.is_available(highest) or unavailable[-1] is highest
    if may_go and not meta.is_being_deleted(highest):
        plan.stages.append([Delete(highest)])
    return False


def _scale_in_parallel(plan: Plan, members: _Members, has_one_revision: bool) -> None:
    condemned = members.condemned()
    for_wanted = [_step_for(members, number, has_one_revision) for number in members.wanted]
    deletes_first = changes.CONDEMNED_PODS_GO_FIRST.is_in(members.minor)
    if not deletes_first:
        _add_batches(plan, for_wanted)
    _add_batches(plan, [Repair(pod) for pod in condemned])
    _add_batches(plan, [None if meta.is_being_deleted(pod) else Delete(pod) for pod in condemned])
    if deletes_first:
        _add_batches(plan, for_wanted)


def _add_batches(plan: Plan, steps: Sequence[Step | None]) -> None:
    """Add slow-start batches. A pod without a step still takes a slot, which decides what an error holds back."""
    done = 0
    for size in slow_start_batches(len(steps)):
        plan.stages.append([step for step in steps[done : done + size] if step is not None])
        done += size


def _updatable(members: _Members) -> list[k8s.Pod | None]:
    """Return the pods from the highest ordinal down to the partition, with None for one that is missing."""
    numbers = members.wanted[partition(members.stateful_set) :]
    return [members.by_ordinal.get(number) for number in reversed(numbers)]


def _is_outdated(pod: k8s.Pod, update: str) -> bool:
    return pods_of.revision_of(pod) != update and not meta.is_being_deleted(pod)


def _next_outdated(members: _Members, update: str) -> list[k8s.Pod]:
    for pod in _updatable(members):
        if pod is not None and _is_outdated(pod, update):
            return [pod]
        if not members.is_available(pod):
            break
    return []


def _outdated_within(members: _Members, update: str, room: int) -> list[k8s.Pod]:
    return _all_outdated(members, update)[: _room_left(members, room)]


def _outdated_in_parallel(members: _Members, update: str, room: int) -> list[k8s.Pod]:
    """Return the outdated pods to replace now.

    Replacing an unavailable pod does not count against `room`, so a broken revision cannot block its own repair.
    """
    outdated = _all_outdated(members, update)
    broken = [pod for pod in outdated if not members.is_available(pod)]
    if _rolling_update(members.stateful_set) is None:
        # Such a set gives the new revision only to its highest ordinals. A lower pod would be replaced without end.
        broken = list(itertools.takewhile(lambda pod: not members.is_available(pod), outdated))
    working = [pod for pod in outdated if members.is_available(pod)]
    return broken + working[: _room_left(members, room)]


def _all_outdated(members: _Members, update: str) -> list[k8s.Pod]:
    return [pod for pod in _updatable(members) if pod is not None and _is_outdated(pod, update)]


def _room_left(members: _Members, room: int) -> int:
    counted = _counted_ordinals(members.stateful_set, members.minor)
    unavailable = sum(not members.is_available(members.by_ordinal.get(number)) for number in counted)
    return max(0, room - unavailable)


def _status(members: _Members, current: str, update: str) -> k8s.StatefulSetStatus:
    stateful_set = members.stateful_set
    all_pods = list(members.by_ordinal.values())
    ready = [pod for pod in all_pods if pods.phase(pod) == "Running" and pods.is_ready(pod)]
    revisions = [pods_of.revision_of(pod) for pod in all_pods if not meta.is_being_deleted(pod)]
    found: k8s.StatefulSetStatus = {
        "observedGeneration": meta.generation(stateful_set),
        "replicas": len(all_pods),
        "readyReplicas": len(ready),
        "availableReplicas": sum(pods.is_available(pod, _min_ready_s(stateful_set), members.now) for pod in ready),
        "currentReplicas": revisions.count(current),
        "updatedReplicas": revisions.count(update),
        "currentRevision": current,
        "updateRevision": update,
        "collisionCount": status(stateful_set).get("collisionCount") or 0,
    }
    if status(stateful_set).get("conditions"):
        found["conditions"] = status(stateful_set)["conditions"]
    is_complete = len(all_pods) == len(ready) == found["updatedReplicas"] == len(members.wanted)
    if is_complete and (is_rolling(stateful_set) or changes.COMPLETES_ON_DELETE.is_in(members.minor)):
        found["currentReplicas"] = found["updatedReplicas"]
        found["currentRevision"] = update
        was_recreating = current != update or objects.find_condition(found.get("conditions", []), _PROGRESSING)
        if recreates(stateful_set) and was_recreating:
            _set_progressing(found, "False", "RecreateCompleted", "All pods recreated successfully", members.now)
    return found


def _set_progressing(found: k8s.StatefulSetStatus, value: str, reason: str, message: str, now: float) -> None:
    condition: k8s.StatefulSetCondition = {
        "type": _PROGRESSING,
        "status": value,
        "lastTransitionTime": timestamps.format_time(now),
        "reason": reason,
        "message": message,
    }
    found["conditions"] = objects.replace_condition(found.get("conditions", []), condition)
