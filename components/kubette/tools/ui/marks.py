"""Pure: which changes are worth a mark on the time line: faults, elections, evictions and rollouts."""

from collections.abc import Callable, Mapping
from typing import Any

Thing = dict[str, Any]
FAULT = "fault"
HEALED = "healed"
ELECTION = "election"
EVICTION = "eviction"
ROLLOUT = "rollout"
Said = tuple[str, str] | None


def of(key: str, before: Thing | None, after: Thing | None, things: Mapping[str, Thing]) -> Thing | None:
    """Return the mark for a change, if it deserves one. `things` are as they were before the change."""
    judge = _JUDGES.get(key.partition("/")[0])
    said = judge(before or {}, after or {}, things) if judge else None
    return {"kind": said[0], "text": said[1]} if said else None


def _fault(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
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
        return FAULT, f"{after['name']} on {after['machine']} {after['ended']}"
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
    if after.get("holder") and before.get("holder") != after["holder"]:
        return ELECTION, f"{after['name']} on {after['machine']} leads"
    return None


def _node(before: Thing, after: Thing, _: Mapping[str, Thing]) -> Said:
    if before and after and before["ready"] != after["ready"]:
        return (
            (HEALED, f"node {after['name']} is Ready")
            if after["ready"]
            else (FAULT, f"node {after['name']} is NotReady")
        )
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
    "fault": _fault,
    "machine": _machine,
    "process": _process,
    "member": _member,
    "lease": _lease,
    "node": _node,
    "pod": _pod,
    **dict.fromkeys(("deployment", "statefulset", "daemonset"), _workload),
}
