"""Pure: which changes are worth a mark on the time line: faults, crashes, elections, evictions and rollouts.

A planned stop is no crash. One of kubette's operations gets a single mark, and the stops that it causes get none.
"""

from collections.abc import Callable, Mapping
from typing import Any

Thing = dict[str, Any]
FAULT = "fault"
CRASH = "crash"
PLANNED = "planned"
HEALED = "healed"
ELECTION = "election"
EVICTION = "eviction"
ROLLOUT = "rollout"
Said = tuple[str, str] | None


def of(key: str, before: Thing | None, after: Thing | None, things: Mapping[str, Thing]) -> Thing | None:
    """Return the mark for a change, if it deserves one. `things` are as they were before the change."""
    kind = key.partition("/")[0]
    if "operation/" in things and kind in ("machine", "process", "node"):
        return None
    judge = _JUDGES.get(kind)
    said = judge(before or {}, after or {}, things) if judge else None
    if said is None:
        return None
    mark = {"kind": said[0], "text": said[1]}
    if after and said[0] == EVICTION:  # The pod will be gone, and the page follows a drain by these.
        mark |= {"node": after["node"], "workload": after["workload"]}
    return mark


def _operation(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    return (PLANNED, f"planned: kubette {after['command']}") if after else None


def _fault(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if before and after:
        return None
    if after:
        return FAULT, after["command"].removeprefix("kubette chaos ")
    return HEALED, f"healed: {before['command'].removeprefix('kubette chaos ')}"


def _machine(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if before and after and before["state"] != after["state"] and after["state"] in ("off", "paused", "running"):
        return HEALED if after["state"] == "running" else FAULT, f"{after['name']} is {after['state']}"
    return None


def _process(before: Thing, after: Thing, things: Mapping[str, Thing]) -> Said:
    if (
        before.get("state") == "running"
        and after.get("state") == "dead"
        and things[f"machine/{after['machine']}"]["state"] == "running"
    ):
        name = f"{after['name']} on {after['machine']}"
        return (CRASH, f"{name} {after['ended']}") if after.get("hasCrashed") else (PLANNED, f"{name} was stopped")
    return None


def _member(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if (
        before
        and after.get("role") == "leader"
        and (before["role"] not in ("leader", "silent") or before["term"] != after["term"])
    ):
        return ELECTION, f"{after['name']} leads etcd in term {after['term']}"
    return None


def _lease(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if after.get("holder") and after.get("isElection", True) and before.get("holder") != after["holder"]:
        return ELECTION, f"{after['name']} on {after['machine']} leads"
    return None


def _node(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if before and after and before["ready"] != after["ready"]:
        return (
            (HEALED, f"node {after['name']} is Ready")
            if after["ready"]
            else (FAULT, f"node {after['name']} is NotReady")
        )
    if before and after and before["cordoned"] != after["cordoned"]:
        return PLANNED, f"node {after['name']} is {'cordoned' if after['cordoned'] else 'uncordoned'}"
    return None


def _pod(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if after.get("evicted") and not before.get("evicted"):
        return EVICTION, f"{after['name']} is evicted from {after['node']} ({after['evicted']})"
    return None


def _workload(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if not after:
        return None
    name = f"{after['kind']}/{after['name']}"
    if before.get("template") != after["template"]:
        return ROLLOUT, f"{name} rolls out {', '.join(after['images'])}"
    if before["wanted"] != after["wanted"]:
        return ROLLOUT, f"{name} is scaled from {before['wanted']} to {after['wanted']}"
    return None


_JUDGES: dict[str, Callable[[Thing, Thing, Mapping[str, Thing]], Said]] = {
    "operation": _operation,
    "fault": _fault,
    "machine": _machine,
    "process": _process,
    "member": _member,
    "lease": _lease,
    "node": _node,
    "pod": _pod,
    **dict.fromkeys(("deployment", "statefulset", "daemonset"), _workload),
}
