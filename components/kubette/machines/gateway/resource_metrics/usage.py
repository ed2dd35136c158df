"""Pure: what a node and its containers use, from two summaries of its kubelet."""

from typing import NamedTuple

from kubette.apimachinery import quantity, timestamps
from kubette.apimachinery.objects import Object
from kubette.apimachinery.quantity import Quantity
from kubette.component_base.cli.flags import format_duration

STAMP_ERROR_S = 2.0  # the possible error between two timestamps in whole seconds


class Reading(NamedTuple):
    """A response from /stats/summary with its monotonic arrival time. `lead_s` is the cluster clock's lead then."""

    at: float
    summary: Object
    lead_s: float = 0.0


class Usage(NamedTuple):
    """A NodeMetrics, and PodMetrics by namespace and name, each without its metadata."""

    node: Object | None
    pods: dict[tuple[str, str], Object]


def between(first: Reading, last: Reading) -> Usage:
    """Return the usage between two readings. A pod is left out until all its containers are in both."""
    window_s = last.at - first.at
    node = last.summary["node"]
    has_true_stamps = first.lead_s == last.lead_s  # CPU time does not follow the cluster's clock.
    used = _used(first.summary["node"], node, window_s, has_true_stamps)
    if used is None:
        return Usage(None, {})
    when = {"timestamp": node["cpu"]["time"], "window": format_duration(round(window_s, 3))}
    before = {
        (pod["podRef"]["uid"], one["name"]): one
        for pod in first.summary.get("pods") or ()
        for one in pod.get("containers") or ()
    }
    pods = {}
    for pod in last.summary.get("pods") or ():
        ref = pod["podRef"]
        found = {
            one["name"]: _used(before.get((ref["uid"], one["name"]), {}), one, window_s, has_true_stamps)
            for one in pod.get("containers") or ()
        }
        if found and all(found.values()):
            pods[ref["namespace"], ref["name"]] = {
                **when,
                "containers": [{"name": name, "usage": found[name]} for name in sorted(found)],
            }
    return Usage({**when, "usage": used}, pods)


def _used(first: Object, last: Object, window_s: float, has_true_stamps: bool) -> dict[str, str] | None:
    try:
        spent = last["cpu"]["usageCoreNanoSeconds"] - first["cpu"]["usageCoreNanoSeconds"]
        told_s = timestamps.parse_time(last["cpu"]["time"]) - timestamps.parse_time(first["cpu"]["time"])
        memory = last["memory"]["workingSetBytes"]
    except KeyError:  # every field of a summary is optional
        return None
    if spent < 0:  # It has restarted.
        return None
    # Upstream's kubelet returns measurements that are some seconds old.
    seconds = told_s if has_true_stamps and told_s > 0 and abs(told_s - window_s) > STAMP_ERROR_S else window_s
    return {"cpu": str(Quantity(int(spent / seconds))), "memory": str(quantity.of(memory, quantity.BINARY_SI))}
